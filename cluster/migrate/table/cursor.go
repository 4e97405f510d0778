package table

import (
	"context"
	"errors"
	"io"
	"time"

	"meridian/cluster/migrate/rowfile"
)

// cursor is the position of a scan through a table.
type cursor struct {
	page     []record // read but not yet returned
	pageRows int      // size of the next page
	window   int      // see pageRequest; 0 until a page has timed out
	after    *string  // the end of the range that was read
	last     string   // the last key returned
	number   int64    // of the last row returned
	ended    bool
}

const (
	// firstPageRows is the size of the first page. Later pages grow if the rows are small.
	firstPageRows = 1000
	// windowPages is the size of the largest window, in first pages.
	windowPages = 16
	// tripsPerTransaction is about the number of round trips that reading a page or writing a part takes.
	tripsPerTransaction = 8
	// slowPage is the time beyond those round trips at which pages stop growing. Twice that is within idleTimeout, which
	// runs while a narrow link delivers the page.
	slowPage = 1500 * time.Millisecond
)

// Next returns the next row that meets the condition, in key order, or [io.EOF] after the last.
func (t *Table) Next(ctx context.Context) (*rowfile.Row, error) {
	for len(t.page) == 0 {
		if t.ended {
			return nil, io.EOF
		}
		if err := t.readPage(ctx); err != nil {
			return nil, err
		}
	}
	r := t.page[0]
	t.page = t.page[1:]
	t.last = r.key
	t.number++
	row := t.row(r, t.number)
	if r.size > maxColumnBytes {
		row.Source = largeValue{ctx: ctx, table: t, key: r.key, unread: r.size}
	}
	return row, nil
}

// readPage reads the page after the last key.
//
// It first lets the database find the rows, which may use an index for the condition. If few rows meet the condition,
// that can take longer than a statement may. So after a timeout each page examines only a window of keys, which shrinks
// with every further timeout.
func (t *Table) readPage(ctx context.Context) error {
	first := min(firstPageRows, t.spec.Page)
	if t.pageRows == 0 {
		t.pageRows = first
	}
	if size := t.documentBytes.Load(); size > 0 {
		t.pageRows = min(t.pageRows, int(max(maxPartBytes/size, 1)))
	}
	maxWindow := windowPages * first
	started := time.Now()
	p, err := retry(ctx, t.db, t.policyWithTries(readTries), func(ctx context.Context) (page, error) {
		p, err := t.db.page(ctx, pageRequest{after: t.after, rows: t.pageRows, window: t.window})
		switch timedOut := err != nil && (ctx.Err() != nil || t.db.classify(err) == classCanceled); {
		case timedOut && t.window == 0:
			t.window = maxWindow
		case timedOut:
			t.window = max(t.window/4, 1)
		case t.window > 0:
			t.window = min(t.window+t.window/16+1, maxWindow)
		}
		return p, err
	})
	took := time.Since(started)
	t.readTime += took
	if err != nil {
		return wrapError(t.db, "reading the table", err)
	}
	if p.last != nil && t.after != nil && *p.last == *t.after {
		return errors.New("the database returned the same row twice; check that the condition can be combined with AND")
	}
	var total int64
	for i := range p.records {
		total += p.records[i].outer
	}
	t.noteDocuments(total, len(p.records))
	t.page = p.records
	t.after = p.last
	t.ended = p.last == nil
	t.pageRows = t.nextPageRows(p, took-tripsPerTransaction*t.lanes.trip)
	return nil
}

// nextPageRows returns how many rows to request next. It aims at a page that fits maxPageBytes, because the server
// sends every requested row.
func (t *Table) nextPageRows(p page, transfer time.Duration) int {
	if p.cut {
		return len(p.records)
	}
	size := 0
	for i := range p.records {
		size += p.records[i].bytes()
	}
	if size > maxPageBytes/2 || transfer > slowPage {
		return t.pageRows
	}
	return min(2*t.pageRows, t.spec.Page)
}
