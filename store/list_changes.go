package store

import (
	"bytes"
	"cmp"
	"sort"
	"sync"
	"time"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// changesKept is how many rows may come, go or change between two pages before
// a list has to be counted anew.
const changesKept = 8192

// rowChange says that a row has come into a bucket that is listed, or has left
// it. A key whose traits change leaves and comes.
type rowChange struct {
	index  uint64 // of the entry that did it
	bucket record.Bucket
	row    []byte
	by     int    // 1 or -1
	traits traits // of a row of Created
}

// traits is all of a key that a KeyFilter sees.
type traits struct {
	state                        KeyState
	spec, usage, protectionLevel string
	materialExpires              time.Time
}

func traitsOf(k *Key) traits {
	return traits{k.State, k.Spec, k.Usage, k.ProtectionLevel, k.MaterialExpires}
}

// changeLog has the newest changes of lists. They are added before their
// commit: by the time that a view exists, all up to its index are here.
type changeLog struct {
	mu      sync.Mutex
	changes []rowChange // by index; never overwritten, for readers hold parts of it
	since   uint64      // all changes after this index are there
}

func (l *changeLog) add(c rowChange) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.changes) == changesKept {
		l.since = l.changes[0].index
		l.changes = l.changes[1:]
	}
	l.changes = append(l.changes, c)
}

// between returns what two states differ by, if that is still known.
func (l *changeLog) between(a, b uint64) ([]rowChange, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	after := func(index uint64) int {
		return sort.Search(len(l.changes), func(i int) bool { return l.changes[i].index > index })
	}
	return l.changes[after(min(a, b)):after(max(a, b))], a == b || min(a, b) >= l.since
}

// noteRow tells the lists of a record that is written or removed, whatever
// the command. Both values are as stored; nil: there is none.
func (a *applier) noteRow(id record.Bucket, key, old, value []byte) {
	switch id {
	case record.Aliases, record.KeyAliases:
		if by := min(len(value), 1) - min(len(old), 1); by != 0 {
			a.memos.changes.add(rowChange{index: a.index, bucket: id, row: bytes.Clone(key), by: by})
		}
	case record.Keys: // each has its row in Created, as Check makes sure
		left := a.keyRow(key, old, -1)
		came := a.keyRow(key, value, 1)
		if left.traits == came.traits && bytes.Equal(left.row, came.row) {
			return
		}
		for _, c := range []rowChange{left, came} {
			if c.row != nil {
				a.memos.changes.add(c)
			}
		}
	case record.Versions:
		a.memos.versionLists.touch(crypto.KeyID(key), a.index)
	}
}

// keyRow is the change that a stored key record makes by coming or leaving.
func (a *applier) keyRow(id, value []byte, by int) rowChange {
	if value == nil {
		return rowChange{}
	}
	r := new(storepb.KeyRecord)
	a.fail(a.tables[record.Keys].decode(id, value[:len(value)-record.ChecksumBytes], r))
	t := traits{KeyState(r.State), cmp.Or(r.Spec, usualSpec), cmp.Or(r.Usage, usualUsage),
		cmp.Or(r.ProtectionLevel, usualProtectionLevel), timeOf(r.MaterialExpiresMs)}
	return rowChange{a.index, record.Created, record.CreatedKey(r.CreatedMs, crypto.KeyID(id)), by, t}
}
