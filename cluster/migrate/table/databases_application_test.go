//go:build databases

package table

import (
	"context"
	"database/sql"
	"errors"
	"io"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/migrate/undo"
)

// begin starts a transaction, as the application would, and runs one statement in it. The transaction is rolled back
// when the test ends.
func (s *server) begin(t *testing.T, statement string) *sql.Tx {
	t.Helper()
	tx, err := s.db.BeginTx(context.WithoutCancel(t.Context()), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tx.Rollback() }) // it may have been committed
	if _, err := tx.Exec(statement); err != nil {
		t.Fatal(err)
	}
	return tx
}

// createThree creates a table with the rows 1, 2 and 3. Each holds "abc" in Base64, the value that threeChanges
// replaces.
func (s *server) createThree(t *testing.T, name string) Spec {
	t.Helper()
	s.create(t, name, "id int PRIMARY KEY, b text, uses int")
	s.exec(t, "INSERT INTO "+name+" VALUES (1, 'YWJj', 0), (2, 'YWJj', 0), (3, 'YWJj', 0)")
	return Spec{Table: name, Key: "id", Blob: "b"}
}

// The application holds a lock on row 2 of three. A batch must write the other two and skip that row, instead of
// waiting for it.
func TestBatchPassesOverALockedRow(t *testing.T) {
	for name, s := range servers(t) {
		t.Run(name, func(t *testing.T) {
			table := s.open(t, s.createThree(t, "in_use"))
			s.begin(t, "UPDATE in_use SET uses = 1 WHERE id = 2")
			got, err := table.db.swap(t.Context(), threeChanges(), true)
			if err != nil || got[0] != swapApplied || got[1] != swapPassed || got[2] != swapApplied {
				t.Errorf("got %v, %v; want rows 1 and 3 applied and row 2 passed over", got, err)
			}
		})
	}
}

// Another transaction holds the row lock that a foreign key takes (FOR KEY SHARE). In PostgreSQL, that lock blocks an
// update of the ciphertext only if its column is unique. A batch must skip the row in that case, and write it
// otherwise.
func TestBatchPassesOverAReferencedRowOnlyIfItMust(t *testing.T) {
	for unique, want := range map[string]swapStatus{"": swapApplied, "UNIQUE": swapPassed} {
		t.Run(unique, func(t *testing.T) {
			s := servers(t)["postgres"]
			s.create(t, "parents", "id int PRIMARY KEY, b text "+unique)
			s.exec(t, "INSERT INTO parents VALUES (1, 'YWJj')")
			s.begin(t, "SELECT FROM parents FOR KEY SHARE")
			table := s.open(t, Spec{Table: "parents", Key: "id", Blob: "b"})
			if got, err := table.db.swap(t.Context(), threeChanges()[:1], true); err != nil || got[0] != want {
				t.Errorf("got %v, %v; want %v", got, err, want)
			}
		})
	}
}

// An update trigger writes to a second table, in which the application has locked row 2. Rows 1 and 3 must be written,
// and only row 2 reported as locked.
func TestLockThatATriggerNeedsHoldsUpOnlyItsRow(t *testing.T) {
	for name, s := range servers(t) {
		t.Run(name, func(t *testing.T) {
			s.createThree(t, "counters")
			table := s.open(t, s.createThree(t, "counted"))
			s.trigger(t, "counted", "AFTER", "UPDATE counters SET uses = uses + 1 WHERE id = NEW.id;"+
				map[string]string{"postgres": " RETURN NULL;"}[name])
			s.begin(t, "UPDATE counters SET uses = 1 WHERE id = 2")
			got, err := table.swapAll(t.Context(), threeChanges(), true)
			if err != nil || !got[0].applied || !got[1].locked || !got[2].applied {
				t.Errorf("got %+v, %v; want rows 1 and 3 applied and row 2 locked", got, err)
			}
		})
	}
}

// The migration locks a row and then stalls inside its transaction. The server's idle timeout must end that session, so
// that the application's write to the row succeeds.
func TestServerReleasesTheRowsOfAStalledClient(t *testing.T) {
	for name, s := range servers(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := s.open(t, s.createThree(t, "stalled")).db.(*sqlDatabase)
			err := db.transact(t.Context(), modeWrite, func(tx *sql.Tx) error {
				if _, err := db.findRows(t.Context(), tx, []string{"1"}, true); err != nil {
					return err
				}
				ctx, cancel := context.WithTimeout(t.Context(), 8*idleTimeout)
				defer cancel()
				if _, err := s.db.ExecContext(ctx, "UPDATE stalled SET uses = 1 WHERE id = 1"); err != nil {
					t.Errorf("the application's write: %v", err)
				}
				return nil
			})
			if err == nil || db.classify(err) != classConnection {
				t.Errorf("the stalled transaction ended with %v; want a lost connection", err)
			}
		})
	}
}

// A run must not rely on a commit that a crash of the database could still lose.
func TestCommitsAreDurable(t *testing.T) {
	all := servers(t)
	// In PostgreSQL, a migration commits synchronously even if the URL turns that off. To detect that, a trigger sets
	// the column "uses" to 1 in each row that is written with synchronous_commit on.
	s := all["postgres"]
	spec := s.createThree(t, "durable")
	s.trigger(t, "durable", "BEFORE", "NEW.uses = (current_setting('synchronous_commit') = 'on')::int; RETURN NEW;")
	if _, err := s.withURL("synchronous_commit=off").open(t, spec).swapAll(t.Context(), threeChanges(), true); err != nil {
		t.Fatal(err)
	}
	var rows int
	if err := s.db.QueryRow("SELECT sum(uses) FROM durable").Scan(&rows); err != nil || rows != 3 {
		t.Errorf("%d of 3 rows were committed synchronously, %v", rows, err)
	}

	// In MySQL, a run detects a server that flushes its log only once a second, and allows 2 s for that flush.
	s = all["mysql"]
	spec = s.createThree(t, "durable")
	if delay := s.open(t, spec).layout.flushDelay; delay != 0 {
		t.Errorf("the delay is %s by default; want none", delay)
	}
	s.exec(t, "SET GLOBAL innodb_flush_log_at_trx_commit = 2")
	t.Cleanup(func() { s.exec(t, "SET GLOBAL innodb_flush_log_at_trx_commit = 1") })
	if delay := s.open(t, spec).layout.flushDelay; delay != 2*time.Second {
		t.Errorf("the delay is %s with a periodic flush; want 2s", delay)
	}
}

// MySQL lets an administrator write despite read_only, but the write would be lost if the server has become a replica.
// The run must report a read-only error and leave the row unchanged.
func TestAdministratorDoesNotWriteToAReadOnlyServer(t *testing.T) {
	s := servers(t)["mysql"]
	table := s.open(t, s.createThree(t, "demoted"))
	s.exec(t, "SET GLOBAL read_only = 1")
	t.Cleanup(func() { s.exec(t, "SET GLOBAL read_only = 0") })
	if _, err := table.db.swap(t.Context(), threeChanges(), true); table.db.classify(err) != classReadOnly {
		t.Errorf("got %v; want a read-only error", err)
	}
	if found, err := table.Restore(t.Context(), []undo.Change{threeChanges()[0].Change}, true); err != nil ||
		found[0] != undo.StateBefore {
		t.Errorf("the row is %v, %v; want it unchanged", found, err)
	}
}

// freezer is a proxy for a Unix socket. Incrementing its field generation freezes the existing connections: they stay
// open, but their data is discarded. New connections work.
type freezer struct {
	generation atomic.Int64
	copiers    sync.WaitGroup
}

func startFreezer(t *testing.T, listen, target string) *freezer {
	t.Helper()
	listener, err := net.Listen("unix", listen)
	if err != nil {
		t.Fatal(err)
	}
	f := &freezer{}
	f.copiers.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("unix", target)
			if err != nil {
				t.Error(errors.Join(err, client.Close()))
				return
			}
			f.copiers.Go(func() { f.forward(client, server) })
			f.copiers.Go(func() { f.forward(server, client) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		f.copiers.Wait()
	})
	return f
}

func (f *freezer) forward(from, to net.Conn) {
	defer to.Close()
	born := f.generation.Load()
	buffer := make([]byte, 64<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		var sink io.Writer = to
		if f.generation.Load() != born {
			sink = io.Discard
		}
		if _, err := sink.Write(buffer[:n]); err != nil {
			return
		}
	}
}

// A proxy silently stops forwarding on the table's open connections. The scan must count an outage, reconnect, and read
// all three rows.
func TestFrozenConnectionIsReplaced(t *testing.T) {
	for name, s := range servers(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			spec := s.createThree(t, "frozen")
			path := s.url[strings.LastIndex(s.url, "=")+1:] // PostgreSQL's socket directory, or MySQL's socket
			socket := map[string]string{"postgres": ".s.PGSQL.5432"}[name]
			proxy := t.TempDir()
			if name == "mysql" {
				proxy = filepath.Join(proxy, "socket")
			}
			f := startFreezer(t, filepath.Join(proxy, socket), filepath.Join(path, socket))
			through := *s
			through.url = strings.Replace(s.url, path, proxy, 1)
			table := through.open(t, spec)
			f.generation.Add(1)
			wantKeys(t, table, 3)
			if table.Outages() == 0 {
				t.Error("no outage was counted")
			}
		})
	}
}
