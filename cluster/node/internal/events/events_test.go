package events

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

type recorderFunc func(Event) error

func (f recorderFunc) Happened(e Event) error { return f(e) }

// A recovery has left two events, and the node starts three times. At the first start, the audit log fails at the
// second event. The second start must record both events, and the third none.
func TestPendingEventsAreKeptUntilAllAreRecorded(t *testing.T) {
	dir := t.TempDir()
	pending := `[{"action":"Rollback"},{"action":"Recover"}]`
	if err := os.WriteFile(filepath.Join(dir, PendingFile), []byte(pending), 0o600); err != nil {
		t.Fatal(err)
	}
	for i, start := range []struct {
		failsAt string
		want    []string
	}{
		{failsAt: "Recover", want: []string{"Rollback"}},
		{want: []string{"Rollback", "Recover"}},
		{},
	} {
		var recorded []string
		recorder := recorderFunc(func(e Event) error {
			if e.Action == start.failsAt {
				return errors.New("no space left on device")
			}
			recorded = append(recorded, e.Action)
			return nil
		})
		Log{Recorder: recorder, Logger: slog.New(slog.DiscardHandler)}.RecordPending(dir)
		if !slices.Equal(recorded, start.want) {
			t.Errorf("start %d recorded %q; want %q", i+1, recorded, start.want)
		}
	}
}
