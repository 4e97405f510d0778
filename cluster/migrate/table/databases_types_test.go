//go:build databases

package table

import (
	"fmt"
	"io"
	"slices"
	"testing"
)

// countRows reads all rows of a table.
func countRows(t *testing.T, table *Table) (rows int) {
	t.Helper()
	for ; ; rows++ {
		switch _, err := table.Next(t.Context()); err {
		case nil:
		case io.EOF:
			return rows
		default:
			t.Fatal(err)
		}
	}
}

// inEachQueryMode runs a subtest for each of pgx's query modes.
func (s *server) inEachQueryMode(t *testing.T, test func(t *testing.T, s *server)) {
	for _, mode := range []string{"cache_statement", "cache_describe", "describe_exec", "exec", "simple_protocol"} {
		other := *s
		other.url += "&default_query_exec_mode=" + mode
		t.Run(mode, func(t *testing.T) { test(t, &other) })
	}
}

// A domain counts as its base type, in the key and in the ciphertext column.
func TestDomainsAndCitextAreSupported(t *testing.T) {
	s := servers(t)["postgres"].in(t, "domains", "")
	s.exec(t, `CREATE EXTENSION citext; CREATE TYPE digit AS ENUM ('3', '1', '2'); CREATE DOMAIN of_enum AS digit;
		CREATE DOMAIN of_int AS int; CREATE DOMAIN nested AS of_int; CREATE DOMAIN of_citext AS citext;
		CREATE DOMAIN wrapped AS varchar(4)`)
	s.inEachQueryMode(t, func(t *testing.T, s *server) {
		for _, key := range []string{"citext", "of_enum", "nested", "of_citext"} {
			t.Run(key, func(t *testing.T) {
				s.create(t, "typed", "id "+key+" PRIMARY KEY, b wrapped")
				s.exec(t, "INSERT INTO typed VALUES ('1', 'YWJj'), ('2', 'YWJj'), ('3', 'YWJj')")
				table := s.open(t, Spec{Table: "typed", Key: "id", Blob: "b", Page: 1})
				if rows := countRows(t, table); rows != 3 {
					t.Errorf("read %d rows, want 3", rows)
				}
				if table.layout.maxBlobLen != 4 {
					t.Errorf("the column holds %d characters, want 4", table.layout.maxBlobLen)
				}
				if _, err := table.swapAll(t.Context(), threeChanges(), true); err != nil {
					t.Fatal(err)
				}
				s.wantText(t, "SELECT COUNT(*) FROM typed WHERE b = 'bmV3'", "3")
			})
		}
	})
}

// A run reads and writes only a parent's own rows. A census counts all descendants, although they repeat keys.
func TestInheritance(t *testing.T) {
	servers(t)["postgres"].inEachQueryMode(t, func(t *testing.T, s *server) {
		s.exec(t, `CREATE TABLE posts (id int PRIMARY KEY, b text); CREATE TABLE versions () INHERITS (posts);
			CREATE TABLE archive () INHERITS (versions)`)
		t.Cleanup(func() { s.exec(t, "DROP TABLE posts CASCADE") })
		for _, name := range []string{"posts", "versions", "versions", "archive"} {
			s.exec(t, fmt.Sprintf("INSERT INTO %s VALUES (1, 'YWJj'), (2, 'YWJj'), (3, 'YWJj')", name))
		}
		spec := Spec{Table: "posts", Key: "id", Blob: "b", Page: 1}
		table := s.open(t, spec)
		if got, want := table.Children(), []string{"archive", "versions"}; !slices.Equal(got, want) {
			t.Errorf("the children are %q, want %q", got, want)
		}
		if rows := countRows(t, table); rows != 3 {
			t.Errorf("a run reads %d rows, want 3", rows)
		}
		if _, err := table.swapAll(t.Context(), threeChanges(), true); err != nil {
			t.Fatal(err)
		}
		s.wantText(t, "SELECT string_agg(tableoid::regclass::text, ' ') FROM posts WHERE b = 'bmV3'", "posts posts posts")

		spec.ForCensus = true
		if rows := countRows(t, s.open(t, spec)); rows != 12 {
			t.Errorf("a census reads %d rows, want 12", rows)
		}
	})
}
