package table

import (
	"io"
	"slices"
	"strings"
	"testing"
)

// A table is read page by page. A page that is not full ends the scan without another query.
func TestPages(t *testing.T) {
	// A page has three rows. The map gives the expected number of queries for each number of rows.
	for rows, reads := range map[int]int{0: 1, 2: 1, 3: 2, 4: 2, 7: 3} {
		f := newFake(strings.Split(strings.Repeat("x", rows), "")...)
		table := f.table(t)
		for n := 0; ; n++ {
			if _, err := table.Next(t.Context()); err == io.EOF && n == rows {
				break
			} else if err != nil || n == rows {
				t.Fatalf("row %d of %d: %v", n, rows, err)
			}
		}
		if f.reads != reads {
			t.Errorf("%d rows: %d reads, want %d", rows, f.reads, reads)
		}
	}
}

// The page size is 16, but the first 20 of 60 rows are so large that only three fit into maxPageBytes. After the first
// page has been cut short, queries must ask for only three rows, so that few are read twice. Once the rows are small,
// the number must double with each page until it is 16 again.
func TestLargeRows(t *testing.T) {
	f := newFake(strings.Split(strings.Repeat("x", 60), "")...)
	f.size = 16
	for i, key := range f.keys() {
		if i < 20 {
			f.put(key, strings.Repeat("x", maxPageBytes/4))
		}
	}
	table := f.table(t)
	for n := 0; ; n++ {
		row, err := table.Next(t.Context())
		if err == io.EOF && n == 60 {
			break
		}
		if err != nil || row.Number != int64(n+1) {
			t.Fatalf("row %d: Next returned %+v, %v; want Number = %v and no error", n, row, err, int64(n+1))
		}
	}
	if want := []int{16, 3, 3, 3, 3, 3, 3, 3, 6, 12, 16, 16}; !slices.Equal(f.asked, want) {
		t.Errorf("asked for %d, want %d", f.asked, want)
	}
}

// Parts of small documents are limited by their rows, and parts of large ones by their bytes.
func TestPartsOfLargeDocumentsStaySmall(t *testing.T) {
	const small, large = 1 << 10, maxPartBytes / 2
	sizes := []int64{small, small, small, small, large, large, small, 3 * large, small}
	var got []int
	for _, part := range divide(sizes, 3, maxPartBytes, func(size int64) int64 { return size }) {
		got = append(got, len(part))
	}
	if want := []int{3, 2, 2, 1, 1}; !slices.Equal(got, want) {
		t.Errorf("parts of %v rows, want %v", got, want)
	}
}
