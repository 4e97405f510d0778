package remote

import (
	"io"
	"runtime"
	"strings"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/rowfile"
)

// longRows is an input that repeats one row, without holding the copies in memory.
type longRows struct {
	row  string
	rows int
	rest string
}

func (r *longRows) Read(p []byte) (int, error) {
	if r.rest == "" {
		if r.rows == 0 {
			return 0, io.EOF
		}
		r.rest, r.rows = r.row, r.rows-1
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// Each input row has 1 MiB of extra fields. While a row waits for verification, only its ciphertext may stay in memory.
func TestRowsToCompareAreSmall(t *testing.T) {
	const rows = 100
	from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	side := func(c *fakeRegion) rowfile.Format {
		row := strings.Replace(c.row(t, "data key", `{"app":"pay"}`), "{", `{"more":"`+strings.Repeat("x", 1<<20-4096)+`",`, 1) + "\n"
		return rowfile.NewJSONLines(&longRows{row: row, rows: rows}, rowfile.DefaultColumns)
	}
	heap := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	pairs, before := migrate.PairFormats(side(from), side(to)), heap()
	var waiting []*rowfile.Row
	var v verifyCollector
	err := v.forEachMoved(t.Context(), pairs, func() bool { return true }, func(before, after *rowfile.Row) error {
		waiting = append(waiting, before, after)
		return nil
	})
	if err != nil || len(waiting) != 2*rows {
		t.Fatalf("got %d rows, %v; want %d and no error", len(waiting), err, 2*rows)
	}
	if took := int64(heap()) - int64(before); took > 20<<20 {
		t.Errorf("%d rows take %d MiB; want at most 20", len(waiting), took>>20)
	}
	runtime.KeepAlive(waiting)
}
