//go:build databases

package table

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// needle stands for a ciphertext. It is long enough for a search to visit it.
var needle = strings.Repeat("needle", 30)

// searchTest is a database with the tables a_first, m_gate and z_last. Only z_last has the needle.
type searchTest struct {
	*server
	t     *testing.T
	found []string // the table of each visit of the needle
}

func (s *searchTest) isPostgres() bool { return s.quote == postgresQuote }

// isMySQL reports whether the second server is MySQL, and not MariaDB.
func isMySQL() bool { return os.Getenv("TEST_MYSQL_SERVER") == "mysql" }

func (s *searchTest) do(statements ...string) {
	s.t.Helper()
	for _, statement := range statements {
		s.exec(s.t, strings.ReplaceAll(statement, "NEEDLE", "'"+needle+"'"))
	}
}

func newSearchTest(t *testing.T, db *server) *searchTest {
	s := &searchTest{server: db, t: t}
	t.Cleanup(func() {
		s.do("DROP TABLE IF EXISTS a_first, m_gate, z_last, z_other, z_part, new_1, new_2, new_3")
	})
	for _, name := range []string{"a_first", "m_gate", "z_last"} {
		s.do("CREATE TABLE " + name + " (id int PRIMARY KEY, v text)")
	}
	s.do("INSERT INTO m_gate VALUES (1, REPEAT('x', 200))", "INSERT INTO z_last VALUES (1, NEEDLE)")
	return s
}

func eachSearchTest(t *testing.T, test func(s *searchTest)) {
	for name, db := range servers(t) {
		t.Run(name, func(t *testing.T) { test(newSearchTest(t, db)) })
	}
}

// search runs a search. It calls during at the first value of each read of a table, with that table's bare name.
func (s *searchTest) search(during func(table string)) (Coverage, error) {
	s.t.Helper()
	source, err := ParseSource(s.url)
	if err != nil {
		s.t.Fatal(err)
	}
	search, err := OpenSearch(s.t.Context(), source, nil, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	defer search.Close()
	s.found = nil
	var current *SearchedTable
	err = search.Run(s.t.Context(), func(t *SearchedTable, _ int, value []byte, _ func() RowName) error {
		_, name, _ := strings.Cut(t.Name, ".")
		if strings.Contains(string(value), needle) {
			s.found = append(s.found, name)
		}
		if t != current && during != nil {
			during(name)
		}
		current = t
		return nil
	})
	return search.Coverage, err
}

// atGate returns a function for search that runs statements during the first reads of m_gate.
func (s *searchTest) atGate(times int, statements ...string) func(string) {
	return func(table string) {
		if table == "m_gate" && times > 0 {
			times--
			s.do(statements...)
		}
	}
}

// wantFound searches, and checks that the needle was last seen in a table and that nothing is reported as missed.
func (s *searchTest) wantFound(table string, during func(string)) Coverage {
	s.t.Helper()
	c, err := s.search(during)
	if err != nil || len(c.Hidden)+len(c.Changed) > 0 {
		s.t.Fatalf("got %v, unreadable %v and changed %v; want none", err, c.Hidden, c.Changed)
	}
	if !slices.Contains(s.found, table) {
		s.t.Errorf("found the needle in %v, want it in %s", s.found, table)
	}
	return c
}

func TestSearchFindsARowWhateverAJobDoes(t *testing.T) {
	const move = "INSERT INTO a_first SELECT * FROM z_last"
	for name, c := range map[string]struct {
		job   []string
		table string
	}{
		"move":         {[]string{move, "DELETE FROM z_last"}, "z_last"},
		"move, empty":  {[]string{move, "TRUNCATE z_last"}, "a_first"},
		"move, drop":   {[]string{move, "DROP TABLE z_last"}, "a_first"},
		"rewrite":      {[]string{"ALTER TABLE z_last ADD n serial"}, "z_last"},
		"other column": {[]string{"ALTER TABLE z_last RENAME COLUMN v TO w"}, "z_last"},
		"new table":    {[]string{"CREATE TABLE new_1 AS SELECT NEEDLE AS v"}, "new_1"},
		"rotate":       {[]string{"ALTER TABLE z_last RENAME TO new_1", "CREATE TABLE z_last (id int, v text)"}, "new_1"},
		"exchange names": {[]string{
			"ALTER TABLE z_last RENAME TO new_1", "ALTER TABLE a_first RENAME TO z_last", "ALTER TABLE new_1 RENAME TO a_first",
		}, "a_first"},
	} {
		t.Run(name, func(t *testing.T) {
			eachSearchTest(t, func(s *searchTest) { s.wantFound(c.table, s.atGate(1, c.job...)) })
		})
	}
}

func TestSearchFindsAPartitionThatLeavesItsTable(t *testing.T) {
	for _, job := range []string{"leave", "move and empty"} {
		t.Run(job, func(t *testing.T) {
			eachSearchTest(t, func(s *searchTest) {
				s.do("DROP TABLE z_last")
				leave := "ALTER TABLE z_last EXCHANGE PARTITION p WITH TABLE a_first"
				empty := "ALTER TABLE z_last TRUNCATE PARTITION p"
				want := "a_first"
				if s.isPostgres() {
					s.do("CREATE TABLE z_last (id int, v text) PARTITION BY LIST (id)",
						"CREATE TABLE z_part PARTITION OF z_last FOR VALUES IN (1)")
					leave = "ALTER TABLE z_last DETACH PARTITION z_part"
					empty = "TRUNCATE z_part"
					want = "z_part"
				} else {
					s.do("CREATE TABLE z_last (id int PRIMARY KEY, v text) PARTITION BY LIST (id) (PARTITION p VALUES IN (1))")
				}
				s.do("INSERT INTO z_last VALUES (1, NEEDLE)")
				if job == "leave" {
					s.wantFound(want, s.atGate(1, leave))
				} else {
					s.wantFound("a_first", s.atGate(1, "INSERT INTO a_first SELECT * FROM z_last", empty))
				}
			})
		})
	}
}

func TestSearchReadsOnceDespiteOrdinaryWrites(t *testing.T) {
	eachSearchTest(t, func(s *searchTest) {
		s.wantFound("z_last", s.atGate(1, "INSERT INTO a_first VALUES (2, 'new')", "UPDATE z_last SET id = 2"))
		if len(s.found) != 1 {
			s.t.Errorf("found the needle in %v, want it once", s.found)
		}
	})
}

func TestSearchNamesATableThatChangesAgain(t *testing.T) {
	eachSearchTest(t, func(s *searchTest) {
		c, err := s.search(s.atGate(2, "TRUNCATE z_last", "INSERT INTO z_last VALUES (1, NEEDLE)"))
		if err != nil || len(c.Hidden) > 0 {
			s.t.Fatalf("got %v and unreadable %v, want neither", err, c.Hidden)
		}
		if len(c.Changed) != 1 || !strings.HasSuffix(c.Changed[0], ".z_last") {
			s.t.Errorf("got the changed tables %v, want z_last", c.Changed)
		}
		if !slices.Contains(s.found, "z_last") {
			s.t.Error("the table was not read afterwards")
		}
	})
}

// Each listing races with the job, in which the catalog can show a table that no longer exists.
func TestSearchPassesBesideAScratchTable(t *testing.T) {
	eachSearchTest(t, func(s *searchTest) {
		running, stop := context.WithCancel(s.t.Context())
		var job sync.WaitGroup
		defer job.Wait()
		defer stop()
		job.Go(func() {
			for running.Err() == nil {
				for _, statement := range []string{"DROP TABLE IF EXISTS z_other", "CREATE TABLE z_other (v text)"} {
					if _, err := s.db.ExecContext(s.t.Context(), statement); err != nil {
						s.t.Error(err)
						return
					}
				}
			}
		})
		for range 20 {
			c, err := s.search(nil)
			if e, ok := errors.AsType[*Error](err); ok && e.Transient && strings.Contains(err.Error(), "still unread") {
				continue // only the last listing has shown the table
			}
			if err != nil || len(c.Hidden) > 0 {
				s.t.Errorf("got %v and unreadable %v, want neither", err, c.Hidden)
			}
		}
	})
}

func TestSearchEndsWhileTablesKeepAppearing(t *testing.T) {
	eachSearchTest(t, func(s *searchTest) {
		created := 0
		_, err := s.search(func(table string) {
			if table != "z_last" {
				created++
				s.do(fmt.Sprintf("CREATE TABLE new_%d AS SELECT NEEDLE AS v", created))
			}
		})
		wantTransient(s.t, err, "new_3")
	})
}

func wantTransient(t *testing.T, err error, text string) {
	t.Helper()
	if e, ok := errors.AsType[*Error](err); !ok || !e.Transient || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want a transient error with %q", err, text)
	}
}

// fillGate makes m_gate larger than a socket's buffers, so that it stays locked while the visitor waits.
func (s *searchTest) fillGate() {
	for id := 2; id < 40; id++ {
		s.do(fmt.Sprintf("INSERT INTO m_gate VALUES (%d, REPEAT('x', 60000))", id))
	}
}

// The visitor waits for the change, which can only end if the search releases the table.
func TestSearchGivesWay(t *testing.T) {
	eachSearchTest(t, func(s *searchTest) {
		s.fillGate()
		change := []string{"ALTER TABLE m_gate ADD n int", "ALTER TABLE m_gate DROP n"}
		c := s.wantFound("z_last", s.atGate(1, change...))
		if gate := c.Tables[1]; gate.Rows != 39 {
			s.t.Errorf("counted %d rows of %s, want 39", gate.Rows, gate.Name)
		}
		_, err := s.search(s.atGate(maxYields, change...))
		wantTransient(s.t, err, "m_gate: a change of the schema")
	})
}

// For a user without privileges, MariaDB with a binary log keeps the locks of the tables that have been read.
func TestSearchGivesWayAtATableThatItHasRead(t *testing.T) {
	s := newSearchTest(t, servers(t)["mysql"])
	s.do("CREATE USER reader@localhost", "GRANT SELECT ON meridian.* TO reader@localhost")
	defer s.do("DROP USER reader@localhost")
	reader := &searchTest{server: &server{url: strings.Replace(s.url, "root@", "reader@", 1)}, t: t}
	reader.wantFound("z_last", s.atGate(1, "ALTER TABLE a_first ADD n int"))
}

// The application has all connections of the pool but one, so the check whether the search is in the way gets none.
func TestSearchThroughAFullPooler(t *testing.T) {
	s := newSearchTest(t, servers(t)["postgres"])
	s.fillGate()
	pooled := *s.server
	pooled.url = os.Getenv("TEST_PGBOUNCER_URL")
	through := &searchTest{server: &pooled, t: t}
	through.wantFound("z_last", s.atGate(1, "ALTER TABLE m_gate ADD n int"))

	source, err := ParseSource(pooled.url)
	if err != nil {
		t.Fatal(err)
	}
	application, err := source.openPool()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = application.Close() }() // the test has its result by then
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for range 2 {
		if _, err := application.BeginTx(ctx, nil); err != nil {
			t.Fatal(err)
		}
	}
	through.wantFound("z_last", func(table string) {
		if table == "m_gate" {
			time.Sleep(5 * watchInterval) // a slow read, during which a check is due
		}
	})
	if len(through.found) != 1 {
		t.Errorf("found the needle in %v, want it once", through.found)
	}
}

func TestSearchReadsLargeObjects(t *testing.T) {
	s := newSearchTest(t, servers(t)["postgres"])
	t.Cleanup(func() {
		s.do("SELECT lo_unlink(oid) FROM pg_largeobject_metadata", "DROP OWNED BY objects", "DROP USER objects")
	})
	// The needle spans two pages.
	s.do("SELECT lo_from_bytea(7001, (REPEAT('x', 2000) || NEEDLE)::bytea), lo_from_bytea(7002, 'other')",
		"CREATE USER objects", "GRANT SELECT ON ALL TABLES IN SCHEMA public TO objects")
	s.wantFound("pg_largeobject", nil)

	reader := &searchTest{server: &server{url: strings.Replace(s.url, "meridian@", "objects@", 1)}, t: t}
	wantHidden := func(denied int, exclude string) {
		t.Helper()
		want := []HiddenPlace{{
			Name: "pg_catalog.pg_largeobject", Reason: fmt.Sprintf("this user may not read %d of the 2 large objects", denied),
			Grant: "GRANT SELECT ON pg_catalog.pg_largeobject TO objects;", Exclude: exclude,
		}}
		c, err := reader.search(nil)
		if diff := cmp.Diff(want, c.Hidden); err != nil || diff != "" {
			t.Errorf("got %v and other unreadable places (-want +got):\n%s", err, diff)
		}
	}
	wantHidden(2, "pg_catalog.pg_largeobject")
	s.do("GRANT SELECT ON LARGE OBJECT 7001 TO objects")
	wantHidden(1, "")
	if !slices.Contains(reader.found, "pg_largeobject") {
		t.Errorf("found the needle in %v, want it in the readable object", reader.found)
	}
	s.do("GRANT SELECT ON pg_catalog.pg_largeobject TO objects")
	reader.wantFound("pg_largeobject", nil)
}

func TestSearchReadsSmallTablesWithoutTransactions(t *testing.T) {
	db := servers(t)["mysql"]
	for _, engine := range []string{"MyISAM", "Aria", "MEMORY"} {
		t.Run(engine, func(t *testing.T) {
			s := newSearchTest(t, db)
			if engine == "Aria" && isMySQL() {
				t.Skip("only MariaDB has this engine")
			}
			s.do("DROP TABLE a_first", "CREATE TABLE a_first (v varchar(10000)) ENGINE "+engine)
			s.do("INSERT INTO a_first VALUES (NEEDLE)")
			for range 8 { // more than a socket's buffers
				s.do("INSERT INTO a_first SELECT REPEAT('x', 10000) FROM a_first")
			}
			s.do("CREATE TABLE z_other (v text) ENGINE MyISAM") // and an empty one
			// The visitor waits for a writer. MySQL gives way to that, and MariaDB has no need to.
			reads := 0
			c := s.wantFound("a_first", func(table string) {
				if table != "a_first" {
					return
				}
				if reads++; reads == 1 {
					s.do("UPDATE a_first SET v = '' WHERE v LIKE 'x%' LIMIT 1")
				}
			})
			if c.Tables[0].Rows != 256 {
				t.Errorf("read %d rows, want 256", c.Tables[0].Rows)
			}
			if reads > 1 && !isMySQL() {
				t.Errorf("read the table %d times, want once", reads)
			}
		})
	}
}

// The table is small when it is listed, and large at its turn.
func TestSearchDoesNotLockALargeTable(t *testing.T) {
	s := newSearchTest(t, servers(t)["mysql"])
	s.do("CREATE TABLE z_other (v longtext) ENGINE MyISAM")
	grow := slices.Repeat([]string{"INSERT INTO z_other VALUES (REPEAT('x', 6000000))"}, 3)
	c, err := s.search(s.atGate(1, grow...))
	if err != nil || len(c.Hidden) != 1 || c.Hidden[0].Exclude != "meridian.z_other" {
		t.Errorf("got %v and the unreadable places %+v, want only z_other", err, c.Hidden)
	}
}

func TestSearchFailsAtAWithheldValue(t *testing.T) {
	s := newSearchTest(t, servers(t)["mysql"])
	s.do("CREATE TABLE z_other (doc json)", "INSERT INTO z_other VALUES (JSON_ARRAY(REPEAT('x', 2000000), NEEDLE))",
		"SET GLOBAL max_allowed_packet = 1048576")
	defer s.do("SET GLOBAL max_allowed_packet = DEFAULT")
	if !isMySQL() { // MariaDB sends the document
		s.wantFound("z_other", nil)
		return
	}
	if _, err := s.search(nil); !errors.Is(err, errWithheld) {
		t.Errorf("got %v, want %v", err, errWithheld)
	}
}

func TestSearchOverridesTheSettingsOfMariaDB(t *testing.T) {
	if isMySQL() {
		t.Skip("only MariaDB has EMPTY_STRING_IS_NULL")
	}
	s := newSearchTest(t, servers(t)["mysql"])
	s.do("INSERT INTO z_last VALUES (2, ''), (3, '')", "SET GLOBAL sql_mode = 'EMPTY_STRING_IS_NULL', GLOBAL max_join_size = 1")
	defer s.do("SET GLOBAL sql_mode = DEFAULT, GLOBAL max_join_size = DEFAULT, GLOBAL sql_big_selects = 1")
	s.wantFound("z_last", nil)
}
