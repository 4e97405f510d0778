package store

import (
	"crypto/sha256"
	"slices"
	"sync"
	"time"

	"meridian/store/internal/record"
)

// maxListCursors is the capacity of the cursorCache.
const maxListCursors = 1024

// A listID identifies a list: the rows of a bucket that have a prefix and match a filter.
type listID struct {
	bucket record.Bucket
	prefix string
	filter [sha256.Size]byte // digest of the filter, which can be long; zero if there is no filter
}

// A listCursor records where a page of a list ended. API callers request pages by number, and a cursor avoids reading
// all the preceding rows again for the next page.
type listCursor struct {
	list  listID
	index uint64 // log index at which rowsBefore and total are correct
	// from and until bound the period in which the counts are valid, because no key material expires within it. A zero
	// time means no bound.
	from, until time.Time

	position   []byte // a bucket key, which need not belong to an existing row
	rowsBefore int    // number of the list's rows before position
	total      int    // number of rows in the list
}

func (cursor *listCursor) isValidAt(now time.Time) bool {
	return !now.Before(cursor.from) && (cursor.until.IsZero() || now.Before(cursor.until))
}

// narrowValidity shrinks the cursor's validity period to the side of an expiry time that contains now. Expiring
// material changes a key's state, and so can change the rows that match a filter.
func (cursor *listCursor) narrowValidity(now, expires time.Time) {
	switch {
	case expires.IsZero() || !cursor.isValidAt(expires):
	case now.Before(expires):
		cursor.until = expires
	default:
		cursor.from = expires
	}
}

// A cursorCache holds the most recently added list cursors.
type cursorCache struct {
	mu  sync.Mutex
	all []*listCursor // oldest first; the cursors are never modified
}

// nearest returns the list's cursor that is valid at now and closest to offset, or nil if there is none.
func (c *cursorCache) nearest(list listID, now time.Time, offset int) (found *listCursor) {
	c.mu.Lock()
	defer c.mu.Unlock()
	distance := func(cursor *listCursor) int { return max(cursor.rowsBefore-offset, offset-cursor.rowsBefore) }
	for _, cursor := range c.all {
		if cursor.list == list && cursor.isValidAt(now) && (found == nil || distance(cursor) <= distance(found)) {
			found = cursor
		}
	}
	return found
}

// add caches the cursor at the end of a page that started at offset. It replaces the cursor of the preceding page, so
// that paging through one long list does not evict the cursors of other callers.
func (c *cursorCache) add(cursor listCursor, offset int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.all = slices.DeleteFunc(c.all, func(old *listCursor) bool {
		return old.list == cursor.list && (old.rowsBefore == offset || old.rowsBefore == cursor.rowsBefore)
	})
	c.all = append(c.all[max(0, len(c.all)+1-maxListCursors):], &cursor)
}

// dropThrough removes the cursors whose log index is at most index.
func (c *cursorCache) dropThrough(index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.all = slices.DeleteFunc(c.all, func(cursor *listCursor) bool { return cursor.index <= index })
}
