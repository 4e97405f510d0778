//go:build databases

package table

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cmd/meridian/internal/migrate/undo"
)

// laneRows fills all lanes, and leaves one more part.
const laneRows = maxLanes*partRows + 1

// overlapCounter counts the transactions that are in progress at the same time.
type overlapCounter struct {
	database
	running, peak atomic.Int64
}

func (c *overlapCounter) swap(ctx context.Context, changes []change, guarded bool) ([]swapStatus, error) {
	now := c.running.Add(1)
	defer c.running.Add(-1)
	if now > c.peak.Load() {
		c.peak.Store(now)
	}
	return c.database.swap(ctx, changes, guarded)
}

// swapFromAfar changes every row of a table as if the server were far away. It returns the table, and the most
// transactions that overlapped.
func swapFromAfar(t *testing.T, s *server, name string) (table *Table, peak int64) {
	t.Helper()
	table = s.open(t, Spec{Table: name, Key: "id", Blob: "b"})
	table.lanes.trip = time.Second
	counter := &overlapCounter{database: table.db}
	table.db = counter
	changes := make([]change, laneRows)
	for i := range changes {
		key := fmt.Sprintf("k%06d", i+1)
		changes[i].Change = undo.Change{Key: key, Before: []byte("abc"), After: []byte(key)}
	}
	results, err := table.swapAll(t.Context(), changes, true)
	if err != nil {
		t.Fatal(err)
	}
	records, err := table.lookUp(t.Context(), keysOfChanges(changes))
	if err != nil {
		t.Fatal(err)
	}
	for i, c := range changes {
		if !results[i].applied || string(records[i].blob) != encode(c.After) {
			t.Fatalf("%s: result %+v, and the row holds %q; want %q", c.Key, results[i], records[i].blob, encode(c.After))
		}
	}
	return table, counter.peak.Load()
}

func TestDistantTableIsWrittenOnSeveralConnections(t *testing.T) {
	for name, s := range servers(t) {
		t.Run(name, func(t *testing.T) {
			s.createWithTextKeys(t, "far", laneRows)
			if _, peak := swapFromAfar(t, s, "far"); peak < 2 || peak > maxLanes {
				t.Errorf("%d transactions overlapped, want 2 to %d", peak, maxLanes)
			}
		})
	}
}

// Every transaction needs the lock of the same counter. No row may fail, and none may be counted twice.
func TestLanesThatBlockEachOtherTakeTurns(t *testing.T) {
	for name, s := range servers(t) {
		t.Run(name, func(t *testing.T) {
			s.create(t, "updates", "n int")
			s.exec(t, "INSERT INTO updates VALUES (0)")
			s.createWithTextKeys(t, "counted", laneRows)
			body := "UPDATE updates SET n = n + 1;"
			if name == "postgres" {
				body += " RETURN NEW;"
			}
			s.trigger(t, "counted", "AFTER", body)
			swapFromAfar(t, s, "counted")
			var n int
			if err := s.db.QueryRowContext(t.Context(), "SELECT n FROM updates").Scan(&n); err != nil || n != laneRows {
				t.Errorf("the trigger counted %d updates, %v; want %d", n, err, laneRows)
			}
		})
	}
}

// A refused connection must not count as an outage, which would repeat a run's final check.
func TestUserWithFewConnectionsGetsOneLane(t *testing.T) {
	s := servers(t)["postgres"]
	s.createWithTextKeys(t, "limited", laneRows)
	user := s.asUser(t, "frugal", "GRANT SELECT, UPDATE ON limited TO frugal")
	s.exec(t, "ALTER ROLE frugal CONNECTION LIMIT 3")
	if table, peak := swapFromAfar(t, user, "limited"); peak != 1 || table.Outages() != 0 {
		t.Errorf("%d transactions overlapped, with %d outages; want 1 and 0", peak, table.Outages())
	}
}
