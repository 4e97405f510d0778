//go:build databases

package table

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/migrate/undo"
)

// laneRows is a first row, which shows whether there are triggers, and a batch that fills all lanes.
const laneRows = batchRows + 1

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

// swapFromAfar changes every row of a table as if the server were far away. It returns the most transactions that
// overlapped.
func swapFromAfar(t *testing.T, s *server, name string) (peak int64) {
	t.Helper()
	table := s.open(t, Spec{Table: name, Key: "id", Blob: "b"})
	table.lanes.trip = time.Second
	table.db.(*sqlDatabase).takeConnections(t.Context(), &table.lanes)
	counter := &overlapCounter{database: table.db}
	table.db = counter
	changes := make([]change, laneRows)
	for i := range changes {
		key := fmt.Sprintf("k%06d", i+1)
		changes[i].Change = undo.Change{Key: key, Before: []byte("abc"), After: []byte(key)}
	}
	var results []swapResult
	for _, batch := range [][]change{changes[:1], changes[1:]} {
		more, err := table.swapAll(t.Context(), batch, true)
		if err != nil {
			t.Fatal(err)
		}
		results = append(results, more...)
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
	return counter.peak.Load()
}

func TestDistantTableIsWrittenOnSeveralConnections(t *testing.T) {
	for name, s := range servers(t) {
		t.Run(name, func(t *testing.T) {
			if name == "mysql" && !s.isMariaDB(t) {
				t.Skip("MySQL does not tell whether a table has triggers")
			}
			s.createWithTextKeys(t, "far", laneRows)
			if peak := swapFromAfar(t, s, "far"); peak < 2 || peak > maxLanes {
				t.Errorf("%d transactions overlapped, want 2 to %d", peak, maxLanes)
			}
		})
	}
}

// Each update appends a record that names the previous one. Concurrent transactions would fork the chain, and raise no
// error.
func TestTriggerDoesNotRaceWithItself(t *testing.T) {
	for name, s := range servers(t) {
		t.Run(name, func(t *testing.T) {
			s.create(t, "chain", "previous int")
			s.exec(t, "CREATE INDEX by_previous ON chain (previous)")
			s.createWithTextKeys(t, "chained", laneRows)
			body := "INSERT INTO chain SELECT COALESCE(MAX(previous), 0) + 1 FROM chain;"
			if name == "postgres" {
				body += " RETURN NEW;"
			}
			s.trigger(t, "chained", "AFTER", body)
			if peak := swapFromAfar(t, s, "chained"); peak != 1 {
				t.Errorf("%d transactions overlapped, want 1", peak)
			}
			var n int
			err := s.db.QueryRowContext(t.Context(), "SELECT COUNT(DISTINCT previous) FROM chain").Scan(&n)
			if err != nil || n != laneRows {
				t.Errorf("the chain has %d links, %v; want %d", n, err, laneRows)
			}
		})
	}
}

func TestLanesLeaveConnectionsToTheApplication(t *testing.T) {
	s := servers(t)["postgres"]
	s.createWithTextKeys(t, "limited", laneRows)
	user := s.asUser(t, "frugal", "GRANT SELECT, UPDATE ON limited TO frugal")
	s.exec(t, "ALTER ROLE frugal CONNECTION LIMIT 8")
	if peak := swapFromAfar(t, user, "limited"); peak != 1 {
		t.Errorf("%d transactions overlapped, want 1", peak)
	}
}

// Most users of MySQL see only their own connections.
func TestLanesCountTheConnectionsOfOtherUsers(t *testing.T) {
	s := servers(t)["mysql"]
	s.createWithTextKeys(t, "crowded", laneRows)
	user := s.asUser(t, "blind", "GRANT SELECT, UPDATE ON crowded TO blind@localhost")
	s.exec(t, "SET GLOBAL max_connections = 40")
	t.Cleanup(func() { s.exec(t, "SET GLOBAL max_connections = DEFAULT") })
	for range 30 {
		conn, err := s.db.Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := conn.Close(); err != nil {
				t.Error(err)
			}
		})
	}
	if peak := swapFromAfar(t, user, "crowded"); peak != 1 {
		t.Errorf("%d transactions overlapped, want 1", peak)
	}
}

func TestDeniedQueryForTuningLeavesOneLane(t *testing.T) {
	for _, hidden := range []string{"SELECT ON pg_stat_activity", "SELECT ON pg_roles", "SELECT ON pg_trigger"} {
		t.Run(hidden, func(t *testing.T) {
			s := servers(t)["postgres"]
			s.createWithTextKeys(t, "hardened", laneRows)
			user := s.asUser(t, "plain", "GRANT SELECT, UPDATE ON hardened TO plain")
			s.exec(t, "REVOKE "+hidden+" FROM PUBLIC")
			t.Cleanup(func() { s.exec(t, "GRANT "+hidden+" TO PUBLIC") })
			if peak := swapFromAfar(t, user, "hardened"); peak != 1 {
				t.Errorf("%d transactions overlapped, want 1", peak)
			}
		})
	}
}
