package migrate

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/migratetest"
	"meridian/store/storetest/memdir"
)

// tornRun kills a migration after the given number of rows. It then appends garbage to the output, like unsynced data
// after a crash. The garbage is longer than all remaining rows together. It returns the configuration for resuming.
func tornRun(t *testing.T, dir string, input []byte, rows int64) Config {
	t.Helper()
	killed := errors.New("killed")
	cfg := testConfig(t, dir, input, &migratetest.Mirror{Size: 10, Before: func(call int64) error {
		if call > rows/10 {
			return killed
		}
		return nil
	}})
	cfg.Parallel = 1
	last, err := Run(t.Context(), cfg)
	if !errors.Is(err, killed) || last.Rows != rows {
		t.Fatalf("Run returned %+v, %v; want the error %v and Rows = %v", last, err, killed, rows)
	}
	out, err := os.OpenFile(filepath.Join(dir, "out"), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = out.WriteString(strings.Repeat("torn\n", 100_000))
	if err := errors.Join(err, out.Close()); err != nil {
		t.Fatal(err)
	}
	return testConfig(t, dir, input, &migratetest.Mirror{Size: 10})
}

// A resumed run truncates the output to its last checkpoint, so no garbage remains after the final row.
func TestResumedRunTruncatesTornOutput(t *testing.T) {
	input := testInput(300)
	want, _ := referenceRun(t, input)
	for _, rows := range []int64{10, 290} {
		dir := memdir.New(t)
		cfg := tornRun(t, dir, input, rows)
		if last, err := Run(t.Context(), cfg); err != nil || last.Output != int64(len(want)) {
			t.Fatalf("torn behind row %d: %+v, %v; want Output = %v and no error", rows, last, err, int64(len(want)))
		}
		if got, err := os.ReadFile(filepath.Join(dir, "out")); err != nil || !bytes.Equal(got, want) {
			t.Errorf("torn behind row %d: the output has %d bytes, not %d, %v", rows, len(got), len(want), err)
		}
	}
}

// A migration cannot resume because its input has changed. It must modify neither the journal nor the partly written
// output.
func TestRejectedResumeChangesNoFile(t *testing.T) {
	input := testInput(300)
	lines := bytes.SplitAfter(input, []byte("\n"))
	changed := slices.Clone(lines)
	changed[55] = []byte(`{"id":55,"ciphertext":"QUFB"}` + "\n")
	for what, now := range map[string][][]byte{
		"a changed row": changed,
		"a row less":    slices.Delete(slices.Clone(lines), 20, 21),
		"a short input": lines[:100],
		"no input":      nil,
	} {
		dir := memdir.New(t)
		cfg := tornRun(t, dir, input, 140)
		before := migratetest.ReadFiles(t, dir)
		cfg.Store = testConfig(t, dir, bytes.Join(now, nil), nil).Store
		if _, err := Run(t.Context(), cfg); !errors.Is(err, journal.ErrInputChanged) {
			t.Errorf("%s: Run returned %v; want journal.ErrInputChanged", what, err)
		}
		after := migratetest.ReadFiles(t, dir)
		for _, name := range []string{"out", "journal"} {
			if after[name] != before[name] {
				t.Errorf("%s: %s has %d bytes, not %d", what, name, len(after[name]), len(before[name]))
			}
		}
	}
}
