//go:build databases

package table

import (
	"context"
	"errors"
	"strings"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/undo"
)

// lock locks a whole table against reads and writes, until the returned function is called.
func (s *server) lock(t testing.TB, table string) (unlock func()) {
	t.Helper()
	ctx := context.WithoutCancel(t.Context())
	conn, err := s.db.Conn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	begin, end := "BEGIN; LOCK TABLE "+table+" IN ACCESS EXCLUSIVE MODE", "ROLLBACK"
	if s.quote == mySQLQuote {
		begin, end = "LOCK TABLES "+table+" WRITE", "UNLOCK TABLES"
	}
	if _, err := conn.ExecContext(ctx, begin); err != nil {
		t.Fatal(err)
	}
	return func() {
		if _, err := conn.ExecContext(ctx, end); err != nil {
			t.Error(err)
		}
		if err := conn.Close(); err != nil {
			t.Error(err)
		}
	}
}

// Opening, reading and writing a locked table each time out with an error that can be retried. Cancellation ends
// the wait.
func TestLockedTable(t *testing.T) {
	for name, s := range servers(t) {
		s.create(t, "locked_"+name, "id int PRIMARY KEY, b text")
		s.exec(t, "INSERT INTO locked_"+name+" VALUES (1, 'YWJj'), (2, 'YWJj'), (3, 'YWJj')")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := servers(t)[name]
			source, err := ParseSource(s.url)
			if err != nil {
				t.Fatal(err)
			}
			spec := Spec{Table: "locked_" + name, Key: "id", Blob: "b", Where: "id > 0"}
			table := s.open(t, spec)
			unlock := s.lock(t, spec.Table)
			var dbErr *Error
			_, err = Open(t.Context(), source, spec)
			want := "opening table " + spec.Table + ": another transaction kept the table locked"
			if !errors.As(err, &dbErr) || !dbErr.Transient || !strings.Contains(err.Error(), want) {
				t.Errorf("Open returned %v, want a transient error with %q", err, want)
			}
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			if _, err := Open(ctx, source, spec); !errors.Is(err, context.Canceled) {
				t.Errorf("Open with a cancelled context: %v; want context.Canceled", err)
			}
			if _, err := table.db.page(t.Context(), pageRequest{rows: 1}); table.db.classify(err) != classConflict {
				t.Errorf("reading returned %v, want a lock conflict", err)
			}
			if _, err := table.db.swap(t.Context(), threeChanges(), true); table.db.classify(err) != classConflict {
				t.Errorf("writing returned %v, want a lock conflict", err)
			}
			unlock()
			s.cancelWhileLocked(t, spec)
		})
	}
}

// cancelWhileLocked locks the table just before a run's first write, and checks that cancellation stops the run.
func (s *server) cancelWhileLocked(t *testing.T, spec Spec) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var unlock func()
	method := smallBatches{batch: 10, before: func([]*rowfile.Row) error {
		unlock = s.lock(t, spec.Table)
		cancel()
		return nil
	}}
	table, journalFile := s.open(t, spec), journalPath(t)
	last, err := migrate.Run(ctx, migrate.Config{
		Header:  journal.Header{Method: "marker", Input: table.Name()},
		Journal: journalFile,
		Method:  method,
		Store:   table.NewStore(method, migrate.Rules{}, table.Name(), undo.Path(journalFile)),
	})
	unlock()
	if !errors.Is(err, context.Canceled) || last.Rows != 0 {
		t.Errorf("the cancelled run: %+v, %v; want context.Canceled and Rows = 0", last, err)
	}
}
