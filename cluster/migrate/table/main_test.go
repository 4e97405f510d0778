package table

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/undo"
)

// childEnv holds a childRunSpec in JSON. If it is set, the test binary runs that migration, so that a test can kill
// it.
const childEnv = "TEST_TABLE_MOVER"

// childRunSpec describes the run that a child process performs.
type childRunSpec struct {
	URL, Journal string
	Spec         Spec
}

// childResult is the output of a child process.
type childResult struct {
	Last   journal.Checkpoint
	Memory int64 // peak resident memory, in bytes
}

// peakMemory returns this process's peak resident memory. It reads /proc, because the rusage that the parent gets from
// wait(2) would include the parent's own memory.
func peakMemory() (int64, error) {
	text, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(text), "VmHWM:")
	var kib int64
	_, err = fmt.Sscan(rest, &kib)
	return kib << 10, err
}

func TestMain(m *testing.M) {
	if text := os.Getenv(childEnv); text != "" {
		if err := runAsChild([]byte(text)); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	goleak.VerifyTestMain(m)
}

// runAsChild migrates a table with markingMethod, and prints a childResult.
func runAsChild(text []byte) error {
	var spec childRunSpec
	if err := json.Unmarshal(text, &spec); err != nil {
		return err
	}
	source, err := ParseSource(spec.URL)
	if err != nil {
		return err
	}
	ctx := context.Background()
	t, err := Open(ctx, source, spec.Spec)
	if err != nil {
		return err
	}
	last, err := migrate.Run(ctx, migrate.Config{
		Header: journal.Header{Method: "marker", Input: t.Name()}, Journal: spec.Journal, Method: markingMethod{},
		Store:              t.NewStore(markingMethod{}, migrate.Rules{}, t.Name(), undo.Path(spec.Journal)),
		CheckpointInterval: 100 * time.Millisecond,
		CountNeedSource:    countUnmarked,
	})
	memory, memoryErr := peakMemory()
	return errors.Join(err, memoryErr, json.NewEncoder(os.Stdout).Encode(childResult{last, memory}))
}

// markingMethod is a fake transfer method. It moves a ciphertext by adding the prefix "moved:". It keeps a ciphertext
// that already has this prefix, and fails one that starts with "bad".
type markingMethod struct{}

const mark = "moved:"

func (markingMethod) BatchSize() int { return 200 }

func (markingMethod) Move(_ context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	outcomes := make([]rowfile.Outcome, len(rows))
	for i, row := range rows {
		switch {
		case bytes.HasPrefix(row.Blob, []byte(mark)):
			outcomes[i] = rowfile.Outcome{Status: rowfile.Kept}
		case bytes.HasPrefix(row.Blob, []byte("bad")):
			outcomes[i] = rowfile.Outcome{Status: rowfile.Failed, Err: rowfile.RowErrorf("Bad", "it is bad")}
		default:
			outcomes[i] = rowfile.Outcome{Status: rowfile.Moved, Blob: append([]byte(mark), row.Blob...)}
		}
	}
	return outcomes, nil
}

// countUnmarked counts the rows that have not been moved, and so lack the prefix "moved:". It is the
// [migrate.SourceCounter] of markingMethod.
func countUnmarked(_ context.Context, rows []*rowfile.Row) (count int64, err error) {
	for _, row := range rows {
		if len(row.Blob) > 0 && !bytes.HasPrefix(row.Blob, []byte(mark)) {
			count++
		}
	}
	return count, nil
}
