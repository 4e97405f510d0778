//go:build databases

package table

import (
	"os"
	"sync"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/undo"
)

// Several processes, each with its own shard of the rows, can migrate a table through PgBouncer. PgBouncer may give
// each transaction a different connection.
func TestThroughPooler(t *testing.T) {
	url := os.Getenv("TEST_PGBOUNCER_URL")
	if url == "" {
		t.Fatal("TEST_PGBOUNCER_URL is empty: bash .ci/databases/run go test -tags databases ./cluster/migrate/table")
	}
	const rows, shards = 3000, 4
	s := servers(t)["postgres"]
	s.createWithTextKeys(t, "pooled", rows)
	pooled := *s
	pooled.url = url
	moved := make([]journal.Counts, shards)
	var wait sync.WaitGroup
	for i := range shards {
		journalFile := journalPath(t)
		table := pooled.open(t, Spec{Table: "pooled", Key: "id", Blob: "b", Page: 100})
		if err := table.CheckWritable(t.Context()); err != nil {
			t.Fatal(err)
		}
		wait.Go(func() {
			method := smallBatches{batch: 50}
			last, err := migrate.Run(t.Context(), migrate.Config{
				Header: journal.Header{Method: "marker", Input: table.Name()}, Journal: journalFile, Method: method,
				Store: table.NewStore(method, migrate.Rules{}, table.Name(), undo.Path(journalFile)),
				Shard: migrate.Shard{Index: i + 1, Count: shards},
			})
			if err != nil {
				t.Error(err)
			}
			moved[i] = last.Counts
		})
	}
	wait.Wait()
	var all int64
	for _, c := range moved {
		all += c.Moved
	}
	if all != rows {
		t.Errorf("moved %+v, want %d rows in all", moved, rows)
	}
}
