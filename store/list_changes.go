package store

import (
	"bytes"
	"cmp"
	"sort"
	"sync"
	"time"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// maxRowChanges is the capacity of the changeLog. If more rows change between two pages of a list, the list has to be
// counted again.
const maxRowChanges = 8192

// A rowChange records that a row was added to or removed from a bucket that can be listed. A change to a key's
// filterFields is recorded as a removal and an addition.
type rowChange struct {
	index   uint64 // log index of the change
	bucket  record.Bucket
	row     []byte
	delta   int          // 1 for an addition, -1 for a removal
	fields  filterFields // set only for rows of the Created bucket
	addedMs int64        // set only for versions
}

// filterFields are the fields of a key that a KeyFilter tests.
type filterFields struct {
	state                        KeyState
	spec, usage, protectionLevel string
	materialExpires              time.Time
	isPaired                     bool
}

func filterFieldsOf(k *Key) filterFields {
	return filterFields{k.State, k.Spec, k.Usage, k.ProtectionLevel, k.MaterialExpires, k.Pairing.IsPaired()}
}

// A changeLog holds the most recent row changes, so that a cached result can be adjusted to another view. Changes
// are added before their transaction commits, so every change up to a view's index is logged before the view exists.
type changeLog struct {
	mu      sync.Mutex
	changes []rowChange // in index order; elements are never overwritten, because readers hold subslices
	since   uint64      // the log is complete for all indexes above this
}

// add appends a change, and evicts the oldest one if the log is full. Changes must be added in index order.
func (l *changeLog) add(c rowChange) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.changes) == maxRowChanges {
		l.since = l.changes[0].index
		l.changes = l.changes[1:]
	}
	l.changes = append(l.changes, c)
}

// between returns the changes between the states at indexes a and b, which may be given in either order. It returns
// false if some of those changes were already evicted.
func (l *changeLog) between(a, b uint64) ([]rowChange, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	after := func(index uint64) int {
		return sort.Search(len(l.changes), func(i int) bool { return l.changes[i].index > index })
	}
	return l.changes[after(min(a, b)):after(max(a, b))], a == b || min(a, b) >= l.since
}

// logRowChange updates the change logs, the cached version lists and the callers' revisions when any record is written
// or removed. old and value are the stored values, including checksums; nil means that the record is absent.
func (a *applier) logRowChange(id record.Bucket, key, old, value []byte) {
	switch id {
	case record.Aliases, record.KeyAliases:
		if delta := min(len(value), 1) - min(len(old), 1); delta != 0 { // the row appeared or disappeared
			a.caches.changes.add(rowChange{index: a.index, bucket: id, row: bytes.Clone(key), delta: delta})
		}
	case record.Keys: // every key has one row in Created, which Check verifies
		before := a.decodeStoredKey(key, old)
		after := a.decodeStoredKey(key, value)
		a.logKeyRevocation(crypto.KeyID(key), before, after)
		if before == nil {
			a.newestKey = crypto.KeyID(key)
		}
		removed := a.keyRowChange(key, before, -1)
		added := a.keyRowChange(key, after, 1)
		if removed.fields == added.fields && bytes.Equal(removed.row, added.row) {
			return
		}
		for _, c := range []rowChange{removed, added} {
			if c.row != nil {
				a.caches.changes.add(c)
			}
		}
	case record.Region:
		clear(a.rights)
		a.changesList = a.changesList || changesListedRecord(key, value)
	case record.Policies: // a key that this batch creates is in no backup, so its policy needs no new list
		a.changesList = a.changesList || crypto.KeyID(key) != a.newestKey && a.has(record.Keys, key)
	case record.Tombstones:
		a.changesList = true
	case record.Versions:
		a.caches.versionLists.invalidate(crypto.KeyID(key), a.index)
		a.logVersionChange(key, old, value)
	}
}

// decodeStoredKey decodes a stored key record, which includes its checksum. It returns nil for nil.
func (a *applier) decodeStoredKey(id, value []byte) *storepb.KeyRecord {
	if value == nil {
		return nil
	}
	r := new(storepb.KeyRecord)
	a.fail(a.tables[record.Keys].decode(id, value[:len(value)-record.ChecksumBytes], r))
	return r
}

// keyRowChange returns the change to the Created index that results from adding (delta 1) or removing (delta -1) a
// key record. It returns the zero value if r is nil.
func (a *applier) keyRowChange(id []byte, r *storepb.KeyRecord, delta int) rowChange {
	if r == nil {
		return rowChange{}
	}
	t := filterFields{KeyState(replica.State(r)), cmp.Or(r.Spec, defaultSpec), cmp.Or(r.Usage, defaultUsage),
		cmp.Or(r.ProtectionLevel, defaultProtectionLevel), timeFromMs(r.MaterialExpiresMs), r.Pairing.IsPaired()}
	row := record.CreatedKey(r.CreatedMs, crypto.KeyID(id))
	return rowChange{index: a.index, bucket: record.Created, row: row, delta: delta, fields: t}
}
