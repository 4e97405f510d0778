package migrate

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/migratetest"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/runfile"
	"meridian/store/storetest/memdir"
)

// testInput returns JSON Lines with rows of every kind. The fake migratetest.Mirror fails a row whose blob starts with
// "x", leaves it unchanged if the blob starts with "k", and migrates the others. A few lines are not JSON.
func testInput(rows int) []byte {
	var b bytes.Buffer
	for i := range rows {
		blob := fmt.Sprintf("blob %d", i)
		switch i % 10 {
		case 3:
			blob = "x" + blob
		case 6:
			blob = "k" + blob
		}
		if i%97 == 5 {
			b.WriteString("broken\n")
			continue
		}
		fmt.Fprintf(&b, `{"id":%d,"ciphertext":"%s","n":[%d]}`+"\n", i, base64.StdEncoding.EncodeToString([]byte(blob)), i)
	}
	return b.Bytes()
}

// jsonLines is the format of most inputs here.
func jsonLines(input io.Reader) (rowfile.Format, error) {
	return rowfile.NewJSONLines(input, rowfile.DefaultColumns), nil
}

// testConfig configures a migration run that reads the given input, and writes to the file "out" in dir.
func testConfig(t *testing.T, dir string, input []byte, method Method) Config {
	t.Helper()
	return Config{
		Parallel: 4, Header: testHeader, Journal: filepath.Join(dir, "journal"), Method: method, CheckpointInterval: time.Nanosecond,
		Store: NewFiles(bytes.NewReader(input), filepath.Join(dir, "out"), jsonLines),
	}
}

// referenceRun returns the output and last checkpoint of a run that is never interrupted.
func referenceRun(t *testing.T, input []byte) (output []byte, last journal.Checkpoint) {
	t.Helper()
	dir := memdir.New(t)
	last, err := Run(t.Context(), testConfig(t, dir, input, &migratetest.Mirror{Size: 7}))
	if err != nil || !last.Done {
		t.Fatalf("Run returned %+v, %v; want Done = true and no error", last, err)
	}
	output, err = os.ReadFile(filepath.Join(dir, "out"))
	if err != nil {
		t.Fatal(err)
	}
	return output, last
}

// Every row is written once, in input order. It is counted as moved (re-encrypted), as kept (it needed no change) or as
// failed.
func TestRun(t *testing.T) {
	input := testInput(1000)
	output, last := referenceRun(t, input)
	if c := last.Counts; last.Rows != 1000 || c.Moved+c.Kept+c.Failed != 1000 {
		t.Errorf("got %d rows with the counts %+v, want 1000 rows that are each counted once", last.Rows, c)
	}
	if last.Counts.Kept == 0 {
		t.Error("no row was kept, want some")
	}
	if last.Input != int64(len(input)) {
		t.Errorf("read %d bytes of input, want %d", last.Input, len(input))
	}
	lines := strings.Split(strings.TrimSuffix(string(output), "\n"), "\n")
	if len(lines) != 1000 {
		t.Fatalf("got %d rows; want 1000", len(lines))
	}
	for i, line := range lines {
		if line != "broken" && (!strings.HasPrefix(line, fmt.Sprintf(`{"id":%d,`, i)) || !strings.Contains(line, `"status":"`)) {
			t.Errorf("row %d is %s; want a JSON object that starts with its id and has a status", i, line)
		}
	}
	if len(output) != int(last.Output) {
		t.Errorf("the output has %d bytes, want the checkpoint's %d", len(output), last.Output)
	}
}

// A run that is killed repeatedly, leaving torn files, produces the same output as an uninterrupted run.
func TestKilledRunResumes(t *testing.T) {
	t.Parallel()
	input := testInput(400)
	want, _ := referenceRun(t, input)
	for seed := range uint64(migratetest.Seeds(30)) {
		random := rand.New(rand.NewPCG(seed, 1))
		dir := memdir.New(t)
		runWithKills(t, random, dir, 12, 25, func(method *migratetest.Mirror) Config {
			method.Size = 1 + random.IntN(9)
			cfg := testConfig(t, dir, input, method)
			cfg.Parallel = 1 + random.IntN(4)
			return cfg
		})
		got, err := os.ReadFile(filepath.Join(dir, "out"))
		if err != nil || !bytes.Equal(got, want) {
			t.Fatalf("seed %d: the output differs from that of an undisturbed run (%d bytes, not %d), %v", seed, len(got), len(want), err)
		}
	}
}

// runWithKills restarts a migration run over 400 rows until it is done, and returns its last checkpoint. Each run may
// be killed at a random batch, after which the files in dir are damaged as in a crash. The parameter kills limits the
// number of kills, and the parameter calls is the highest batch number at which a kill can happen.
func runWithKills(
	t *testing.T, random *rand.Rand, dir string, kills int, calls int64, config func(*migratetest.Mirror) Config,
) journal.Checkpoint {
	t.Helper()
	for starts := 0; ; starts++ {
		killed := errors.New("killed")
		limit := 1 + random.Int64N(calls)
		last, err := Run(t.Context(), config(&migratetest.Mirror{Before: func(call int64) error {
			if call >= limit && starts < kills {
				return killed
			}
			return nil
		}}))
		if err == nil {
			if !last.Done || last.Rows != 400 {
				t.Fatalf("%s: Run returned %+v; want Done = true and Rows = 400", dir, last)
			}
			return last
		}
		if !errors.Is(err, killed) {
			t.Fatalf("%s, start %d: Run returned %v; want the error %v", dir, starts, err, killed)
		}
		tearFiles(t, random, dir)
	}
}

// tearFiles leaves the files as a kill might: the journal's last line may be torn, and the output may extend past the
// checkpoint.
func tearFiles(t *testing.T, random *rand.Rand, dir string) {
	t.Helper()
	path := filepath.Join(dir, "journal")
	journalPath, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	header := bytes.IndexByte(journalPath, '\n') + 1
	if err := os.Truncate(path, int64(header+random.IntN(len(journalPath)-header+1))); err != nil {
		t.Fatal(err)
	}
	out, err := os.OpenFile(filepath.Join(dir, "out"), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = out.WriteString(strings.Repeat("torn\n", random.IntN(100)))
	if err := errors.Join(err, out.Close()); err != nil {
		t.Fatal(err)
	}
}

// A cancelled run finishes the batches in flight, and can be resumed. Starting a finished run again moves nothing,
// and reports an error if the input has changed.
func TestStoppedRunResumes(t *testing.T) {
	input := testInput(300)
	want, _ := referenceRun(t, input)
	dir := memdir.New(t)
	ctx, cancel := context.WithCancel(t.Context())
	method := &migratetest.Mirror{Size: 5, Before: func(call int64) error {
		if call == 10 {
			cancel()
		}
		return nil
	}}
	cfg := testConfig(t, dir, input, method)
	last, err := Run(ctx, cfg)
	if !errors.Is(err, ErrStopped) || last.Done || last.Rows == 0 {
		t.Fatalf("Run returned %+v, %v; want ErrStopped after some but not all rows", last, err)
	}
	cfg.Store = testConfig(t, dir, input, method).Store
	if last, err = Run(t.Context(), cfg); err != nil || !last.Done {
		t.Fatalf("Run returned %+v, %v; want Done = true and no error", last, err)
	}
	// The finished run is started again, with the same input and with changed ones.
	calls := method.Calls.Load()
	reportedStarts := 0
	cfg.AlreadyDone = func(h journal.History) { reportedStarts += len(h.Starts) }
	for name, c := range map[string]struct {
		input []byte
		want  error
	}{
		"the same": {input, nil},
		"other":    {bytes.Replace(input, []byte(`"id":`), []byte(`"ID":`), 1), journal.ErrInputChanged},
		"cut":      {testInput(299), journal.ErrInputChanged},
		"longer":   {testInput(301), journal.ErrInputChanged},
		"none":     {nil, journal.ErrInputChanged},
	} {
		cfg.Store = testConfig(t, dir, c.input, method).Store
		again, err := Run(t.Context(), cfg)
		if !errors.Is(err, c.want) || again != last {
			t.Errorf("input %q: got %+v, %v; want %+v, %v", name, again, err, last, c.want)
		}
		if got := method.Calls.Load(); got != calls {
			t.Errorf("input %q: %d more batches were moved, want none", name, got-calls)
		}
	}
	// The callback AlreadyDone is called only for the unchanged input. The history that it gets lists two starts of the
	// run: the first one, and the resumption.
	if reportedStarts != 2 {
		t.Errorf("AlreadyDone was given %d starts, want 2", reportedStarts)
	}
	if got, err := os.ReadFile(filepath.Join(dir, "out")); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the output differs, %v", err)
	}
}

// A run refuses to resume if its input, settings, output or journal has changed, and writes nothing to the output.
func TestRunRefusesToResumeAfterAChange(t *testing.T) {
	input := testInput(300)
	// begin starts a run that fails after 14 batches of 10 rows, and returns the configuration to resume it.
	begin := func(dir string) Config {
		broken := errors.New("broken")
		cfg := testConfig(t, dir, input, &migratetest.Mirror{Size: 10, Before: func(call int64) error {
			if call == 15 {
				return broken
			}
			return nil
		}})
		cfg.Parallel = 1
		if last, err := Run(t.Context(), cfg); !errors.Is(err, broken) || last.Rows != 140 {
			t.Fatalf("Run returned %+v, %v; want the error %v and Rows = 140", last, err, broken)
		}
		cfg.Method = &migratetest.Mirror{Size: 10}
		return cfg
	}
	lines := bytes.SplitAfter(input, []byte("\n"))
	changed := slices.Clone(lines)
	changed[55] = []byte(`{"id":55,"ciphertext":"QUFB"}` + "\n")
	reads := func(lines [][]byte) func(*Config, string) {
		return func(c *Config, dir string) { c.Store = testConfig(t, dir, bytes.Join(lines, nil), nil).Store }
	}
	for what, c := range map[string]struct {
		edit func(c *Config, dir string)
		err  error
		text string
	}{
		"a changed row":   {reads(changed), journal.ErrInputChanged, "rows 51 to 60"},
		"a row less":      {reads(slices.Delete(slices.Clone(lines), 20, 21)), journal.ErrInputChanged, "rows 21 to 30"},
		"a short input":   {reads(lines[:100]), journal.ErrInputChanged, "it has 100 rows, but 140 were already moved"},
		"another run":     {func(c *Config, _ string) { c.Header.To = "c" }, journal.ErrOtherRun, "destination region"},
		"a short output":  {func(_ *Config, dir string) { _ = os.Truncate(filepath.Join(dir, "out"), 10) }, ErrOutputChanged, "the journal records"},
		"without journal": {func(c *Config, _ string) { _ = os.Remove(c.Journal) }, os.ErrExist, ""},
	} {
		dir := memdir.New(t)
		cfg := begin(dir)
		cfg.Store = testConfig(t, dir, input, nil).Store
		c.edit(&cfg, dir)
		before, err := os.ReadFile(filepath.Join(dir, "out"))
		if err != nil {
			t.Fatal(err)
		}
		_, err = Run(t.Context(), cfg)
		if err == nil || c.err != nil && !errors.Is(err, c.err) || !strings.Contains(err.Error(), c.text) {
			t.Errorf("%s: Run returned %v; want the error %v with %q",
				what, err, c.err, c.text)
		}
		if after, err := os.ReadFile(filepath.Join(dir, "out")); err != nil || !bytes.HasPrefix(before, after) {
			t.Errorf("%s: the output was changed, %v", what, err)
		}
	}
}

// A killed run over a CSV file resumes without repeating the header. If the CSV has no ciphertext column, the run
// creates no output.
func TestKilledRunOfCSV(t *testing.T) {
	t.Parallel()
	var input bytes.Buffer
	input.WriteString("id,ciphertext,note\r\n")
	for i := range 100 {
		fmt.Fprintf(&input, "%d,%s,\"a, b\nc\"\r\n", i, base64.StdEncoding.EncodeToString(fmt.Append(nil, "blob ", i)))
	}
	config := func(dir string, input []byte, method Method) Config {
		cfg := testConfig(t, dir, nil, method)
		cfg.Store = NewFiles(bytes.NewReader(input), filepath.Join(dir, "out"), func(input io.Reader) (rowfile.Format, error) {
			return rowfile.NewCSV(input, ',', rowfile.DefaultColumns)
		})
		return cfg
	}
	undisturbed := memdir.New(t)
	whole := config(undisturbed, input.Bytes(), &migratetest.Mirror{Size: 7})
	if last, err := Run(t.Context(), whole); err != nil || last.Counts.Moved != 100 {
		t.Fatalf("Run returned %+v, %v; want Counts.Moved = 100 and no error", last, err)
	}
	want, err := os.ReadFile(filepath.Join(undisturbed, "out"))
	if err != nil || !bytes.HasPrefix(want, []byte("id,ciphertext,note,from,status\r\n0,")) ||
		bytes.Count(want, []byte("\"a, b\nc\",a/k/v,moved\r\n")) != 100 {
		t.Fatalf("the output is %s, %v; want the header with from and status, and 100 moved rows with their notes",
			want, err)
	}
	for seed := range uint64(migratetest.Seeds(20)) {
		random := rand.New(rand.NewPCG(seed, 2))
		dir := memdir.New(t)
		for starts := 0; ; starts++ {
			killed, limit := errors.New("killed"), 1+random.Int64N(10)
			cfg := config(dir, input.Bytes(), &migratetest.Mirror{Size: 1 + random.IntN(5), Before: func(call int64) error {
				if call >= limit && starts < 8 {
					return killed
				}
				return nil
			}})
			_, err := Run(t.Context(), cfg)
			if err == nil {
				break
			}
			if !errors.Is(err, killed) {
				t.Fatalf("Run returned %v; want the error %v", err, killed)
			}
			tearFiles(t, random, dir)
		}
		if got, err := os.ReadFile(filepath.Join(dir, "out")); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("seed %d: %d bytes, not %d, %v", seed, len(got), len(want), err)
		}
	}
	dir := memdir.New(t)
	cfg := config(dir, []byte("id,blob\n"), &migratetest.Mirror{Size: 1})
	if _, err := Run(t.Context(), cfg); !errors.Is(err, rowfile.ErrHeader) {
		t.Errorf("without a column of ciphertexts: %v; want rowfile.ErrHeader", err)
	}
	if _, err := os.Stat(filepath.Join(dir, "out")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a run that was refused made its output: %v", err)
	}
}

// A run stops once more than MaxFailures rows have failed. Zero means no limit.
func TestTooManyFailures(t *testing.T) {
	input := []byte(strings.Repeat("broken\n", 30))
	for most, want := range map[int64]error{29: ErrTooManyFailures, 30: nil, 0: nil} {
		cfg := testConfig(t, memdir.New(t), input, &migratetest.Mirror{Size: 1})
		cfg.MaxFailures = most
		if last, err := Run(t.Context(), cfg); !errors.Is(err, want) || last.Counts.Failed != 30 {
			t.Errorf("at most %d: %+v, %v; want the error %v and Counts.Failed = 30", most, last, err, want)
		}
	}
}

// A run that writes to a stream needs no journal and creates no files. It reports failed rows through a callback.
func TestRunToAStream(t *testing.T) {
	input := testInput(300)
	want, last := referenceRun(t, input)
	dir := memdir.New(t)
	var out bytes.Buffer
	failed := int64(0)
	cfg := testConfig(t, dir, nil, &migratetest.Mirror{Size: 7})
	cfg.Journal, cfg.Store = "", NewStream(bytes.NewReader(input), &out, jsonLines)
	cfg.Failed = func(failures []journal.Failure) {
		for _, f := range failures {
			if failed++; f.Row == 0 || f.Line == 0 || f.Code == "" || f.Reason == "" {
				t.Errorf(`the failure is %+v, want a row, a line, a code and a reason`, f)
			}
		}
	}
	got, err := Run(t.Context(), cfg)
	if err != nil || got != last {
		t.Errorf("Run returned %+v, %v; want %+v", got, err, last)
	}
	if !bytes.Equal(out.Bytes(), want) {
		t.Error("the output differs from that of a run to a file")
	}
	if failed != last.Counts.Failed {
		t.Errorf("%d failures were reported, want %d", failed, last.Counts.Failed)
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) != 0 {
		t.Errorf("it left %v, %v; want none and no error", files, err)
	}
}

// stallingReader returns its text, and then blocks until the channel "end" is closed.
type stallingReader struct {
	text io.Reader
	end  <-chan struct{}
}

func (e *stallingReader) Read(p []byte) (int, error) {
	n, err := e.text.Read(p)
	if err == io.EOF {
		<-e.end
		return 0, context.Canceled
	}
	return n, err
}

// A run that is blocked on its input can be cancelled. The batches that it has already read are still written.
func TestRunCanBeStoppedWhileItsInputBlocks(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	dir := memdir.New(t)
	cfg := testConfig(t, dir, nil, &migratetest.Mirror{Size: 50, Before: func(call int64) error {
		if call == 2 {
			cancel()
		}
		return nil
	}})
	cfg.Store = NewFiles(&stallingReader{bytes.NewReader(testInput(120)), ctx.Done()}, filepath.Join(dir, "out"), jsonLines)
	if last, err := Run(ctx, cfg); !errors.Is(err, ErrStopped) || last.Rows < 100 {
		t.Errorf("Run returned %+v, %v; want ErrStopped and Rows >= 100", last, err)
	}
}

// A run locks its output against a second run, even before it has written anything.
func TestTwoRunsCannotShareAnOutput(t *testing.T) {
	dir := memdir.New(t)
	started, release := make(chan struct{}), make(chan struct{})
	first := testConfig(t, dir, testInput(20), &migratetest.Mirror{Size: 10, Before: func(call int64) error {
		if call == 1 {
			close(started)
		}
		<-release
		return nil
	}})
	done := make(chan error, 1)
	go func() { _, err := Run(t.Context(), first); done <- err }()
	<-started
	second := testConfig(t, dir, testInput(20), &migratetest.Mirror{Size: 10})
	second.Journal += "2"
	if last, err := Run(t.Context(), second); !errors.Is(err, runfile.ErrOutputInUse) {
		t.Errorf("Run returned %+v, %v; want runfile.ErrOutputInUse", last, err)
	}
	close(release)
	if err := <-done; err != nil {
		t.Error(err)
	}
}

var testHeader = journal.Header{Method: "native", From: "a", To: "b", Input: "in", Output: "out",
	Options: map[string]string{"map": "* => *"}}
