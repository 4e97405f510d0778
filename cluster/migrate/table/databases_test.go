//go:build databases

package table

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"strings"
	"testing"
)

// server is a database server started by .ci/databases/run.
type server struct {
	url   string
	quote byte
	db    *sql.DB
}

// servers returns both database servers. It fails the test if they are missing, because the build tag requires them.
func servers(t testing.TB) map[string]*server {
	t.Helper()
	found := map[string]*server{}
	for name, v := range map[string]string{"postgres": "TEST_POSTGRES_URL", "mysql": "TEST_MYSQL_URL"} {
		text := os.Getenv(v)
		if text == "" {
			t.Fatalf("%s is empty: bash .ci/databases/run go test -tags databases ./cluster/migrate/table", v)
		}
		source, err := ParseSource(text)
		if err != nil {
			t.Fatal(err)
		}
		s := &server{url: text, quote: postgresQuote}
		if name == "mysql" {
			s.quote = mySQLQuote
			// The test's own connections play the application: they use autocommit, and have no read timeout, so they
			// can wait for locks.
			source.mysql.Params = map[string]string{"autocommit": "1"}
			source.mysql.ReadTimeout = 0
		}
		s.db, err = source.openPool()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := s.db.Close(); err != nil {
				t.Error(err)
			}
		})
		found[name] = s
	}
	return found
}

// in creates a PostgreSQL database with the given options, and returns a server value that is connected to it.
func (s *server) in(t testing.TB, name, options string) *server {
	t.Helper()
	s.exec(t, "CREATE DATABASE "+name+" "+options)
	t.Cleanup(func() { s.exec(t, "DROP DATABASE "+name) })
	other := &server{url: strings.Replace(s.url, "/postgres?", "/"+name+"?", 1), quote: s.quote}
	source, err := ParseSource(other.url)
	if err != nil {
		t.Fatal(err)
	}
	other.db, err = source.openPool()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := other.db.Close(); err != nil {
			t.Error(err)
		}
	})
	return other
}

// exec runs SQL.
func (s *server) exec(t testing.TB, query string, args ...any) {
	t.Helper()
	if _, err := s.db.ExecContext(context.WithoutCancel(t.Context()), query, args...); err != nil {
		t.Fatalf("%s: %v", query, err)
	}
}

// create creates a table that is dropped when the test ends.
func (s *server) create(t testing.TB, name, columns string) {
	t.Helper()
	quoted := quoteName(name, s.quote)
	s.exec(t, "DROP TABLE IF EXISTS "+quoted)
	s.exec(t, "CREATE TABLE "+quoted+" ("+columns+")")
	t.Cleanup(func() { s.exec(t, "DROP TABLE "+quoted) })
}

// trigger creates a trigger that runs the given SQL for each updated row.
func (s *server) trigger(t testing.TB, table, when, body string) {
	t.Helper()
	if s.quote == mySQLQuote {
		s.exec(t, "CREATE TRIGGER "+table+"_"+when+" "+when+" UPDATE ON "+table+" FOR EACH ROW BEGIN "+body+" END")
		return
	}
	s.exec(t, "CREATE OR REPLACE FUNCTION "+table+"_"+when+"() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN "+body+" END $$")
	s.exec(t, "CREATE TRIGGER "+table+"_"+when+" "+when+" UPDATE ON "+table+" FOR EACH ROW EXECUTE FUNCTION "+table+"_"+when+"()")
}

// open opens a table and fails the test if it is unsupported.
func (s *server) open(t testing.TB, spec Spec) *Table {
	t.Helper()
	source, err := ParseSource(s.url)
	if err != nil {
		t.Fatal(err)
	}
	table, err := Open(t.Context(), source, spec)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(table.Close)
	return table
}

// isMariaDB tells MariaDB from MySQL.
func (s *server) isMariaDB(t testing.TB) bool {
	t.Helper()
	var version string
	if err := s.db.QueryRowContext(t.Context(), "SELECT version()").Scan(&version); err != nil {
		t.Fatal(err)
	}
	return strings.Contains(version, "MariaDB")
}

// series returns a MySQL or MariaDB subquery whose column seq counts from 1 to n. n may be up to 100,000.
func (s *server) series(n int) string {
	digits := "(SELECT 0 AS d" + strings.Repeat(" UNION ALL SELECT %d", 9) + ")"
	digits = fmt.Sprintf(digits, 1, 2, 3, 4, 5, 6, 7, 8, 9)
	return fmt.Sprintf(
		"(SELECT 1 + a.d + 10*b.d + 100*c.d + 1000*d.d + 10000*e.d AS seq FROM %[1]s a, %[1]s b, %[1]s c, %[1]s d, %[1]s e "+
			"HAVING seq <= %[2]d ORDER BY seq LIMIT %[2]d) AS series", digits, n,
	)
}

// needType skips the test if the server lacks a column type or its collation. If the type uses an ICU collation,
// needType also creates the case-insensitive collation "folding".
func (s *server) needType(t *testing.T, columnType string) {
	t.Helper()
	if columnType == "uuid" && s.quote == mySQLQuote && !s.isMariaDB(t) {
		t.Skip("MySQL has no type uuid")
	}
	if !strings.Contains(columnType, "folding") && !strings.Contains(columnType, "-x-icu") {
		return
	}
	var hasICU bool
	row := s.db.QueryRowContext(t.Context(), "SELECT EXISTS (SELECT FROM pg_collation WHERE collprovider = 'i')")
	if err := row.Scan(&hasICU); err != nil {
		t.Fatal(err)
	}
	if !hasICU {
		t.Skip("this PostgreSQL was built without ICU")
	}
	s.exec(t, "CREATE COLLATION IF NOT EXISTS folding (provider = icu, locale = 'und-u-ks-level2', deterministic = false)")
}
