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

// marker is a way whose new blobs begin with 'k': such a one was moved before, and is kept. Blobs that begin with 'x' fail.
type marker struct{ migratetest.Mirror }

func (m *marker) Move(ctx context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	outcomes, err := m.Mirror.Move(ctx, rows)
	for i := range outcomes {
		if outcomes[i].Status == rowfile.Moved {
			outcomes[i].Blob = append([]byte("k"), rows[i].Blob...)
		}
	}
	return outcomes, err
}

var testHeader = journal.Header{Way: "marker", From: "a", To: "b", Input: "in"}

func encoded(blob string) string { return base64.StdEncoding.EncodeToString([]byte(blob)) }

// folderConfig is a run over a folder named keys.
func folderConfig(t *testing.T, base string, way migrate.Method) (migrate.Config, *Folder) {
	t.Helper()
	journalPath := filepath.Join(base, "journal")
	f := New(Config{Dir: filepath.Join(base, "keys"), Glob: "*.dek", Journal: journalPath, Input: testHeader.Input})
	return migrate.Config{Parallel: 4, Header: testHeader, Journal: journalPath, Medium: f, Way: way, Every: time.Nanosecond}, f
}

// watcher is a way that is looked at.
type watcher struct {
	migrate.Method
	watch func(rows []*rowfile.Row)
}

func (w *watcher) Move(ctx context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	w.watch(rows)
	return w.Method.Move(ctx, rows)
}
