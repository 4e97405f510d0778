package store

import (
	"bytes"
	"errors"
	"slices"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// TagQuery selects the rows that [View.TagRows] returns.
type TagQuery struct {
	Keys  []crypto.KeyID // the keys to list, or nil for all keys; unknown keys are skipped
	Have  []TagMatch     // list only keys that have a matching tag for each element
	From  TagPosition    // list only rows after this position
	Limit int            // maximum number of rows per call; 0 returns no rows
	Scan  int            // maximum number of keys examined per call if Keys is nil; 0 means no limit
	// Shown, if set, reports whether a key may be listed. Other keys are skipped like keys that fail Have, so the
	// pages reveal nothing about their tags.
	Shown func(crypto.KeyID) (bool, error)
}

// TagMatch is a condition on a key's tags.
type TagMatch struct {
	Tag
	AnyValue bool // match the tag key only, and ignore Value
}

// TagRow is a tag together with the id of the KMS key that has it.
type TagRow struct {
	KeyID crypto.KeyID
	Tag
}

// TagPosition is a pagination cursor for TagRows. The zero value precedes the first row.
type TagPosition struct {
	KeyID  crypto.KeyID
	TagKey string
}

// precedes reports whether the position comes before the row with the given key id and tag key.
func (p TagPosition) precedes(id crypto.KeyID, tagKey string) bool {
	if order := bytes.Compare(id[:], p.KeyID[:]); order != 0 {
		return order > 0
	}
	return tagKey > p.TagKey
}

// Tags returns a key's tags, sorted by tag key, or ErrKeyNotFound.
func (v *View) Tags(id crypto.KeyID) ([]Tag, error) {
	k, err := v.Key(id)
	if err != nil {
		return nil, err
	}
	return readGuarded(func() ([]Tag, error) { return v.readTags(k) })
}

// readTags reads a key's tags, and reports corruption if their number differs from the count in the key record.
func (v *View) readTags(k *Key) (tags []Tag, err error) {
	t, err := v.table(record.Tags)
	if err != nil {
		return nil, err
	}
	err = t.scan(k.ID[:], func(key, message []byte) (bool, error) {
		r := new(storepb.TagRecord)
		if err := t.decode(key, message, r); err != nil {
			return false, err
		}
		tags = append(tags, Tag{Key: string(key[record.IDBytes:]), Value: r.Value})
		return true, nil
	})
	if err == nil && len(tags) != k.tagCount {
		err = corruptf("key %s has %d tags, not %d", k.ID, len(tags), k.tagCount)
	}
	return tags, err
}

// TagRows returns up to q.Limit tags, ordered by key id and then tag key. If more is true, the caller continues with
// q.From set to next.
//
// If q.Keys is nil, a selective q.Have has to read every tag of the region. q.Scan limits that work per call, so a page
// can be empty although more is true. In that mode, corruption that hides all tags of a key is not detected.
func (v *View) TagRows(q TagQuery) (rows []TagRow, next TagPosition, more bool, err error) {
	if q.Limit <= 0 {
		return nil, q.From, false, nil
	}
	l := tagLister{view: v, query: q, next: q.From}
	err = catchCorruption(func() error {
		if q.Keys == nil {
			return l.listAll()
		}
		return l.listKeys(q.Keys)
	})
	if err != nil {
		return nil, TagPosition{}, false, err
	}
	return l.rows, l.next, l.more, nil
}

// A tagLister holds the state of one TagRows call.
type tagLister struct {
	view  *View
	query TagQuery
	rows  []TagRow
	next  TagPosition // the position up to which rows were listed or skipped
	more  bool
}

// listKeys adds the rows of the given keys in id order, until the page is full.
func (l *tagLister) listKeys(keys []crypto.KeyID) error {
	keys = slices.Clone(keys)
	slices.SortFunc(keys, func(a, b crypto.KeyID) int { return bytes.Compare(a[:], b[:]) })
	for _, id := range slices.Compact(keys) {
		if bytes.Compare(id[:], l.query.From.KeyID[:]) < 0 {
			continue
		}
		if err := l.addKey(id); err != nil && !errors.Is(err, ErrKeyNotFound) {
			return err
		}
		if l.more {
			return nil
		}
	}
	return nil
}

// listAll adds the rows of every key that has tags, until the page is full or query.Scan keys were examined.
func (l *tagLister) listAll() error {
	t, err := l.view.table(record.Tags)
	if err != nil {
		return err
	}
	from := l.query.From.KeyID[:]
	for scanned := 0; !l.more; {
		var id crypto.KeyID
		found := false
		err := t.scanFrom(from, nil, func(key, _ []byte) (bool, error) {
			if len(key) <= record.IDBytes {
				return false, corruptf("tag record %x", key)
			}
			id = crypto.KeyID(key[:record.IDBytes])
			found = true
			return false, nil
		})
		if err != nil || !found {
			return err
		}
		if l.query.Scan > 0 && scanned == l.query.Scan {
			l.more = true
			return nil
		}
		// The previous page already counted the starting key. Not counting it again guarantees progress even if Scan is
		// 1.
		if id != l.query.From.KeyID {
			scanned++
		}
		switch err := l.addKey(id); {
		case errors.Is(err, ErrKeyNotFound):
			return corruptf("key %s has tags but no record", id)
		case err != nil:
			return err
		}
		from = nextKeyID(id)
		if from == nil {
			return nil
		}
	}
	return nil
}

// addKey adds the rows of one key that follow query.From, and sets l.more if they do not all fit. If the query excludes
// the key, addKey only advances l.next past the key's tags.
func (l *tagLister) addKey(id crypto.KeyID) error {
	k, err := l.view.peekKey(id)
	if err != nil {
		return err
	}
	tags, err := l.view.readTags(k)
	if err != nil {
		return err
	}
	listed := matchesAllTags(tags, l.query.Have)
	if listed && l.query.Shown != nil {
		listed, err = l.query.Shown(id)
		if err != nil {
			return err
		}
	}
	if !listed {
		if n := len(tags); n > 0 && l.next.precedes(id, tags[n-1].Key) {
			l.next = TagPosition{id, tags[n-1].Key}
		}
		return nil
	}
	for _, tag := range tags {
		if !l.query.From.precedes(id, tag.Key) {
			continue
		}
		if len(l.rows) == l.query.Limit {
			l.more = true
			return nil
		}
		l.rows = append(l.rows, TagRow{KeyID: id, Tag: tag})
		l.next = TagPosition{id, tag.Key}
	}
	return nil
}

// matchesAllTags reports whether every element of have matches one of the tags.
func matchesAllTags(tags []Tag, have []TagMatch) bool {
	for _, m := range have {
		matches := func(t Tag) bool { return t.Key == m.Key && (m.AnyValue || t.Value == m.Value) }
		if !slices.ContainsFunc(tags, matches) {
			return false
		}
	}
	return true
}

// nextKeyID returns id plus one, as a big-endian number, or nil if id is the largest id.
func nextKeyID(id crypto.KeyID) []byte {
	for i := len(id) - 1; i >= 0; i-- {
		id[i]++
		if id[i] != 0 {
			return id[:]
		}
	}
	return nil
}
