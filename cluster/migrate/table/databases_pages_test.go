//go:build databases

package table

import (
	"fmt"
	"io"
	"slices"
	"testing"
)

// createWithTextKeys creates a table with the keys k000001, k000002 and so on.
func (s *server) createWithTextKeys(t *testing.T, name string, rows int) {
	t.Helper()
	s.create(t, name, "id varchar(20) PRIMARY KEY, b text")
	if s.quote == postgresQuote {
		s.exec(t, fmt.Sprintf("INSERT INTO %s SELECT 'k' || lpad(n::text, 6, '0'), 'YWJj' FROM generate_series(1, %d) AS n", name, rows))
		return
	}
	s.exec(t, fmt.Sprintf("INSERT INTO %s SELECT concat('k', lpad(seq, 6, '0')), 'YWJj' FROM %s", name, s.series(rows)))
}

// Each page has the requested number of rows, or all that remain. The first page has 1,000, and the next twice as many.
func TestPageSize(t *testing.T) {
	const rows = 3001 // two full pages, and one more row
	for name, s := range servers(t) {
		t.Run(name, func(t *testing.T) {
			s.createWithTextKeys(t, "paged", rows)
			table := s.open(t, Spec{Table: "paged", Key: "id", Blob: "b"})
			// Request single pages of several sizes, from the start of the table and from after its first row.
			firstKey := "k000001"
			for _, after := range []*string{nil, &firstKey} {
				remaining := rows
				if after != nil {
					remaining--
				}
				for _, n := range []int{1, 7, 1000, rows + 1} {
					want := min(n, remaining)
					p, err := table.db.page(t.Context(), pageRequest{after: after, rows: n})
					if err != nil || p.cut || len(p.records) != want {
						t.Errorf("asked for %d: %d rows, cut %v, %v; want %d", n, len(p.records), p.cut, err, want)
					}
				}
			}
			// Read the whole table. Next fetches a page whenever table.page is empty, and returns its first row.
			var sizes []int
			for n := 1; ; n++ {
				before := len(table.page)
				row, err := table.Next(t.Context())
				if err == io.EOF {
					if n != rows+1 {
						t.Errorf("got %d rows; want %d", n-1, rows)
					}
					break
				}
				if want := fmt.Sprintf("k%06d", n); err != nil || row.ID != want {
					t.Fatalf("row %d: Next returned %+v, %v; want ID = %v and no error", n, row, err, want)
				}
				if before == 0 {
					sizes = append(sizes, len(table.page)+1)
				}
			}
			if want := []int{1000, 2000, 1}; !slices.Equal(sizes, want) {
				t.Errorf("pages of %d rows, want %d", sizes, want)
			}
		})
	}
}

// The id column's collation ignores case, but that of its unique index does not. Values that differ only in case
// must then be read as separate rows.
func TestCollationOfTheIndex(t *testing.T) {
	s := servers(t)["postgres"]
	s.needType(t, "text COLLATE folding")
	s.create(t, "folded", "id text COLLATE folding NOT NULL, b text")
	s.exec(t, `CREATE UNIQUE INDEX ON folded (id COLLATE "C")`)
	keys := []string{"A", "B", "a", "aB", "ab", "b"} // in the order of the index
	for i, key := range keys {
		s.exec(t, "INSERT INTO folded VALUES ($1, $2)", key, encode(fmt.Appendf(nil, "blob %d", i)))
	}
	for _, size := range []int{1, 2, 3, 100} {
		table := s.open(t, Spec{Table: "folded", Key: "id", Blob: "b", Page: size})
		var read []string
		for {
			row, err := table.Next(t.Context())
			if err == io.EOF {
				break
			}
			if err != nil {
				t.Fatal(err)
			}
			if i := len(read); i < len(keys) && string(row.Blob) != fmt.Sprint("blob ", i) {
				t.Errorf("page of %d: row %d holds %q", size, i, row.Blob)
			}
			read = append(read, row.ID)
		}
		if !slices.Equal(read, keys) {
			t.Errorf("page of %d: keys %q, want %q", size, read, keys)
		}
	}
	swapEach(t, s.open(t, Spec{Table: "folded", Key: "id", Blob: "b", Page: 2}), keys)
}
