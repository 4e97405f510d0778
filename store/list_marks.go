package store

import (
	"crypto/sha256"
	"slices"
	"sync"
	"time"

	"meridian/store/internal/record"
)

// marksKept is how many walks through lists are remembered.
const marksKept = 1024

// listName tells lists apart.
type listName struct {
	bucket record.Bucket
	prefix string
	filter [sha256.Size]byte // its digest, for it may be long; zero: none
}

// mark is where a page ended. Callers ask for pages by number, and a mark
// spares reading the rows before the next one.
type mark struct {
	list  listName
	index uint64 // of the state that the numbers are true of
	// They are true of these times, in which no material expires; zero: no end.
	from, until time.Time

	at     []byte // a place in the bucket; there need be no row
	before int    // rows of the list before it
	total  int
}

func (m *mark) holdsAt(now time.Time) bool {
	return !now.Before(m.from) && (m.until.IsZero() || now.Before(m.until))
}

// narrow keeps the mark to the side of an expiry on which now is.
func (m *mark) narrow(now, expires time.Time) {
	switch {
	case expires.IsZero() || !m.holdsAt(expires):
	case now.Before(expires):
		m.until = expires
	default:
		m.from = expires
	}
}

// marks are the newest ones.
type marks struct {
	mu  sync.Mutex
	all []*mark // the oldest first; never modified
}

// nearest returns the mark of a list from which offset is the fewest rows
// away, or nil.
func (ms *marks) nearest(list listName, now time.Time, offset int) (found *mark) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	away := func(m *mark) int { return max(m.before-offset, offset-m.before) }
	for _, m := range ms.all {
		if m.list == list && m.holdsAt(now) && (found == nil || away(m) <= away(found)) {
			found = m
		}
	}
	return found
}

// keep adds the mark of a page that began at offset, in place of the one of
// the page before: a long walk does not push out those of others.
func (ms *marks) keep(m mark, offset int) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.all = slices.DeleteFunc(ms.all, func(old *mark) bool {
		return old.list == m.list && (old.before == offset || old.before == m.before)
	})
	ms.all = append(ms.all[max(0, len(ms.all)+1-marksKept):], &m)
}

// forget drops the marks of states up to index.
func (ms *marks) forget(index uint64) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.all = slices.DeleteFunc(ms.all, func(m *mark) bool { return m.index <= index })
}
