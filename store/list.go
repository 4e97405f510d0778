package store

import (
	"crypto/sha256"
	"fmt"
	"time"

	"meridian/crypto"
	"meridian/store/internal/record"
)

// KeyFilter lets the keys pass that have one of the values of each list, in the
// words of the API. A nil list lets all pass, an empty one none.
type KeyFilter struct {
	States, Specs, Usages, ProtectionLevels []string

	Now time.Time // of the states, see StateAt
}

// digest is the same for the same lists.
func (f KeyFilter) digest() [sha256.Size]byte {
	f.Now = time.Time{}
	return sha256.Sum256(fmt.Appendf(nil, "%#v", f))
}

// Keys lists keys by creation, then id: limit of those after the first offset,
// and how many there are in all. With a filter the first page has to look at
// every key; the others go on from where one ended.
func (v *View) Keys(offset, limit int, filter *KeyFilter) (page []*Key, total int, err error) {
	return pageOf(v, record.Created, nil, filter, offset, limit, v.createdKey)
}

// createdKey reads the key of an entry of Created.
func (v *View) createdKey(entry []byte) (*Key, error) {
	if len(entry) != 8+record.IDBytes {
		return nil, damaged("created record %x", entry)
	}
	id := crypto.KeyID(entry[8:])
	k, err := v.peekKey(id)
	if err == ErrKeyNotFound {
		return nil, damaged("key %s is listed but has no record", id)
	}
	return k, err
}

// peekKey is Key for a listing: what it reads is not kept, so that a long list
// does not drive out what is in use.
func (v *View) peekKey(id crypto.KeyID) (*Key, error) {
	if k, ok := v.memos.keys.get(id, v.state.AppliedIndex); ok {
		return k, nil
	}
	return v.readKey(id)
}

// Aliases lists names in order: limit of those after the first offset, and how
// many there are in all.
func (v *View) Aliases(offset, limit int) (page []Alias, total int, err error) {
	return pageOf(v, record.Aliases, nil, nil, offset, limit, func(row []byte) (Alias, error) {
		id, err := v.readAlias(string(row))
		return Alias{Name: string(row), KeyID: id}, err
	})
}

// AliasesOf lists the names of one key, in order, as Aliases does.
func (v *View) AliasesOf(id crypto.KeyID, offset, limit int) (page []Alias, total int, err error) {
	return pageOf(v, record.KeyAliases, id[:], nil, offset, limit, func(row []byte) (Alias, error) {
		return Alias{Name: string(row[record.IDBytes:]), KeyID: id}, nil
	})
}

// DueDeletions returns up to limit keys that are to be destroyed at now, the
// longest due first.
func (v *View) DueDeletions(now time.Time, limit int) ([]crypto.KeyID, error) {
	return v.due(record.DueDeletion, now, limit)
}

// DueRotations returns up to limit enabled keys that are to be rotated at now,
// the longest due first.
func (v *View) DueRotations(now time.Time, limit int) ([]crypto.KeyID, error) {
	return v.due(record.DueRotation, now, limit)
}

// DueSwitches returns up to limit keys that have had a version in waiting at
// now, the longest waiting first, whatever their state.
func (v *View) DueSwitches(now time.Time, limit int) ([]crypto.KeyID, error) {
	return v.due(record.DueSwitch, now, limit)
}

// DueExpiries returns up to limit keys whose imported material expires by now,
// the longest due first, whatever their state.
func (v *View) DueExpiries(now time.Time, limit int) ([]crypto.KeyID, error) {
	return v.due(record.DueExpiry, now, limit)
}

func (v *View) due(kind byte, now time.Time, limit int) (ids []crypto.KeyID, err error) {
	err = guarded(func() error {
		t, err := v.table(record.Due)
		if err != nil || limit <= 0 {
			return err
		}
		return t.scan([]byte{kind}, func(key, _ []byte) (bool, error) {
			_, ms, id, ok := record.ParseTimedKey(key)
			if !ok {
				return false, damaged("due record %x", key)
			}
			if ms > now.UnixMilli() {
				return false, nil
			}
			ids = append(ids, id)
			return len(ids) < limit, nil
		})
	})
	return ids, err
}
