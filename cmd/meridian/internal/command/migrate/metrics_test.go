package migrate

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// If the metrics file can no longer be written, the run continues with a single warning.
func TestMetricsFileIsLost(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "metrics")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "run.prom")
	f := metricsFlag{path: path}
	var stderr bytes.Buffer
	// Count the calls of the migration's own Progress callback, which must still be called once metrics are added.
	before := 0
	cfg := migrate.Config{Progress: func(journal.Checkpoint) { before++ }}
	m, err := f.start(&cliout.Printer{Err: &stderr}, &cfg)
	if err != nil {
		t.Fatal(err)
	}
	cfg.Progress(journal.Checkpoint{Counts: journal.Counts{Moved: 7, Failed: 1}, Output: 99})
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`meridian_migrate_rows{outcome="moved"} 7`,
		`meridian_migrate_rows{outcome="failed"} 1`,
		"meridian_migrate_output_bytes 99",
		"meridian_migrate_done 0",
	} {
		if !strings.Contains(string(text), want+"\n") {
			t.Errorf("%q is missing in\n%s", want, text)
		}
	}
	// Without its directory, each further write of the file fails.
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		cfg.Progress(journal.Checkpoint{})
	}
	m.finish(journal.Checkpoint{Done: true})
	if before != 4 || strings.Count(stderr.String(), "warning: metrics: ") != 1 {
		t.Errorf("got %d progress calls and the stderr %q; want 4, and one warning", before, stderr.String())
	}
}
