package migrate

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/migratetest"
	"meridian/store/durable/durabletest"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/tier"
)

// After a failed sync, the output may have lost rows even if the next sync succeeds. So the run must record no further
// progress, and the next start must write those rows again.
func TestRunRecordsNoProgressAfterAFailedSync(t *testing.T) {
	tier.Slow(t)
	input := testInput(30)
	want, _ := referenceRun(t, input)
	durabletest.FailEachSync(t, func(t *testing.T, fault *durabletest.Fault) {
		dir := memdir.New(t)
		output := filepath.Join(dir, "out")
		cfg := testConfig(t, dir, input, &migratetest.Mirror{Size: 10})
		cfg.Parallel = 1
		var synced journal.Checkpoint
		cfg.Progress = func(c journal.Checkpoint) {
			if fault.Path() == "" {
				synced = c
			} else if c.Rows > synced.Rows {
				t.Errorf("the run reported %d rows after the sync of %s failed, want %d", c.Rows, fault.Path(), synced.Rows)
			}
		}
		fault.Run(func() error {
			_, err := Run(t.Context(), cfg)
			return err
		})
		if fault.Path() == output {
			_, history, err := journal.Read(cfg.Journal)
			if err != nil {
				t.Fatal(err)
			}
			if got := history.Last().Rows; got != synced.Rows {
				t.Errorf("the journal counts %d rows, want the %d that were synced", got, synced.Rows)
			}
		}

		if _, err := Run(t.Context(), testConfig(t, dir, input, &migratetest.Mirror{Size: 10})); err != nil {
			t.Fatalf("the next start failed: %v", err)
		}
		if got, err := os.ReadFile(output); err != nil || !bytes.Equal(got, want) {
			t.Errorf("after the next start, the output is %q (%v); want %q", got, err, want)
		}
	})
}
