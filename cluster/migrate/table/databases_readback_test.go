//go:build databases

package table

import (
	"errors"
	"strings"
	"testing"

	"meridian/cluster/migrate/undo"
)

// text returns the result of a query for one value.
func (s *server) text(t *testing.T, query string) (value string) {
	t.Helper()
	if err := s.db.QueryRowContext(t.Context(), query).Scan(&value); err != nil {
		t.Fatalf("%s: %v", query, err)
	}
	return value
}

// wantText checks the result of a query for one value.
func (s *server) wantText(t *testing.T, query, want string) {
	t.Helper()
	if got := s.text(t, query); got != want {
		t.Errorf("%s: got %q, want %q", query, got, want)
	}
}

// createRevised creates a table of three rows whose context has the column revision.
func (s *server) createRevised(t *testing.T) Spec {
	t.Helper()
	s.create(t, "revised", "id int PRIMARY KEY, b text, revision int")
	s.exec(t, "INSERT INTO revised VALUES (1, 'YWJj', 0), (2, 'YWJj', 0), (3, 'YWJj', 0)")
	return Spec{Table: "revised", Key: "id", Blob: "b", Entries: []ContextEntry{{Name: "r", Column: "revision"}}}
}

// A write stops, and changes nothing, if the cause of a changed context is not in single rows.
func TestAlteredBatchStopsTheWrite(t *testing.T) {
	const constraint = "CREATE CONSTRAINT TRIGGER later AFTER UPDATE OF b ON revised INITIALLY DEFERRED FOR EACH ROW " +
		"EXECUTE FUNCTION revised_AFTER()"
	all := servers(t)
	for name, c := range map[string]struct {
		server, when, body string
		isDeferred         bool
	}{
		"every row in PostgreSQL": {server: "postgres", when: "BEFORE", body: "NEW.revision = 1; RETURN NEW;"},
		"every row in MySQL":      {server: "mysql", when: "BEFORE", body: "SET NEW.revision = 1;"},
		"another row": {
			server: "postgres", when: "AFTER",
			body: "IF NEW.id = 1 THEN UPDATE revised SET revision = 1 WHERE id = 2; END IF; RETURN NULL;",
		},
		"at the commit": {
			server: "postgres", when: "AFTER", isDeferred: true,
			body: "UPDATE revised SET revision = 1 WHERE id = NEW.id; RETURN NULL;",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := all[c.server]
			spec := s.createRevised(t)
			s.trigger(t, "revised", c.when, c.body)
			if c.isDeferred {
				s.exec(t, "DROP TRIGGER revised_AFTER ON revised")
				s.exec(t, constraint)
			}
			_, err := s.open(t, spec).swapAll(t.Context(), threeChanges(), true)
			if err == nil || !strings.Contains(err.Error(), `column "revision"`) {
				t.Errorf("got %v; want an error that names the column revision", err)
			}
			s.wantText(t, "SELECT COUNT(*) FROM revised WHERE b = 'YWJj' AND revision = 0", "3")
		})
	}
}

// A rollback leaves a row whose context a trigger would change, names the column, and restores the other rows.
func TestRestoreNamesTheAlteredColumn(t *testing.T) {
	s := servers(t)["postgres"]
	spec := s.createRevised(t)
	s.trigger(t, "revised", "BEFORE", "IF NEW.id = 2 THEN NEW.revision = 1; END IF; RETURN NEW;")
	var changes []undo.Change
	for _, c := range threeChanges() {
		changes = append(changes, c.Reversed())
	}
	table := s.open(t, spec)
	if _, err := table.Restore(t.Context(), changes, false); err != nil {
		t.Fatal(err)
	}
	if reason := table.Rejection("2"); !strings.Contains(reason, `column "revision"`) {
		t.Errorf("row 2 was rejected with %q; want the column revision", reason)
	}
	s.wantText(t, "SELECT string_agg(b || revision, ' ' ORDER BY id) FROM revised", "bmV30 YWJj0 bmV30")
}

// A collation finds a row under another spelling of its key, but an application may bind the context to the spelling.
func TestRespelledKeyIsAltered(t *testing.T) {
	s := servers(t)["mysql"]
	s.create(t, "respelled", "id varchar(9) COLLATE utf8mb4_general_ci PRIMARY KEY, b text")
	s.exec(t, "INSERT INTO respelled VALUES ('a', 'YWJj')")
	s.trigger(t, "respelled", "BEFORE", "SET NEW.id = UPPER(NEW.id);")
	c := change{Change: undo.Change{Key: "a", Before: []byte("abc"), After: []byte("new")}}
	results, err := s.open(t, Spec{Table: "respelled", Key: "id", Blob: "b"}).swapAll(t.Context(), []change{c}, true)
	if err != nil || results[0].rowErr == nil || !strings.Contains(results[0].rowErr.Reason, `column "id"`) {
		t.Errorf("got %+v, %v; want a row error that names the column id", results, err)
	}
	s.wantText(t, "SELECT id FROM respelled", "a")
}

// A user who cannot keep a column with ON UPDATE CURRENT_TIMESTAMP, or cannot even see it, is told the GRANT.
func TestAutomaticColumnNeedsAPrivilege(t *testing.T) {
	s := servers(t)["mysql"]
	s.create(t, "dated", "id int PRIMARY KEY, b text, at datetime DEFAULT '2020-01-01' ON UPDATE CURRENT_TIMESTAMP")
	s.exec(t, "INSERT INTO dated (id, b) VALUES (1, 'YWJj'), (2, 'YWJj'), (3, 'YWJj')")
	spec := Spec{Table: "dated", Key: "id", Blob: "b"}
	mover := s.asUser(t, "mover", "GRANT SELECT (id, b), UPDATE (b) ON dated TO mover@localhost")
	for _, want := range []string{"GRANT SELECT ON", "GRANT UPDATE (`at`) ON"} {
		table := mover.open(t, spec)
		if err := table.CheckWritable(t.Context()); err != nil {
			t.Errorf("CheckWritable: %v; want no error, so that a rollback can go on", err)
		}
		dbErr, ok := errors.AsType[*Error](table.CheckKeepsColumns())
		if !ok || !dbErr.Denied || !strings.Contains(dbErr.Error(), want) {
			t.Fatalf("got %v; want a denial with %q", dbErr, want)
		}
		text := dbErr.Error()
		s.exec(t, text[strings.Index(text, want):])
	}
	table := mover.open(t, spec)
	if err := table.CheckKeepsColumns(); err != nil {
		t.Fatal(err)
	}
	if _, err := table.swapAll(t.Context(), threeChanges(), true); err != nil {
		t.Fatal(err)
	}
	s.wantText(t, "SELECT COUNT(*) FROM dated WHERE b = 'bmV3' AND at = '2020-01-01'", "3")
}
