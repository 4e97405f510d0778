package rowdir

import (
	"context"
	"encoding/base64"
	"path/filepath"
	"testing"
	"time"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/migratetest"
	"meridian/cluster/migrate/rowfile"
)

// markingMethod is a fake transfer method that moves a blob by putting 'k' before it. A blob that already starts with 'k'
// is kept as it is, and one that starts with 'x' fails.
type markingMethod struct{ migratetest.Mirror }

func (m *markingMethod) Move(ctx context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	outcomes, err := m.Mirror.Move(ctx, rows)
	for i := range outcomes {
		if outcomes[i].Status == rowfile.Moved {
			outcomes[i].Blob = append([]byte("k"), rows[i].Blob...)
		}
	}
	return outcomes, err
}

var testHeader = journal.Header{Method: "marker", From: "a", To: "b", Input: "in"}

func encoded(blob string) string { return base64.StdEncoding.EncodeToString([]byte(blob)) }

// dirConfig configures a run over a directory named keys.
func dirConfig(t *testing.T, base string, method migrate.Method) (migrate.Config, *Dir) {
	t.Helper()
	journalPath := filepath.Join(base, "journal")
	f := New(Config{Dir: filepath.Join(base, "keys"), Glob: "*.dek", Journal: journalPath, Input: testHeader.Input})
	return migrate.Config{
		Parallel: 4, Header: testHeader, Journal: journalPath, Store: f, Method: method, CheckpointInterval: time.Nanosecond,
	}, f
}

// watchedMethod is a migration method that calls the function watch before it moves each batch.
type watchedMethod struct {
	migrate.Method
	watch func(rows []*rowfile.Row)
}

func (w *watchedMethod) Move(ctx context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	w.watch(rows)
	return w.Method.Move(ctx, rows)
}
