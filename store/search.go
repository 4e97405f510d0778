package store

import (
	"bytes"
	"strings"
	"time"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// KeySearch selects the keys that [View.SearchKeys] returns. A key must meet every condition that is set.
type KeySearch struct {
	Text  string    // a prefix of the key's id, or a part of one of its aliases; see [KeySearch.MatchesAlias]
	Tag   *TagMatch // a tag of the key
	State string    // the API's name of the key's state at Now
	Now   time.Time

	Description string // a part of the key's description, in any case
}

// KeyMatch is a key that a search found.
type KeyMatch struct {
	ID      crypto.KeyID
	ByAlias bool // KeySearch.Text matches an alias of the key, and not its id
}

// SearchPosition is the position at which a search continues. It stays valid in later views. Nil is the start.
type SearchPosition []byte

// MatchesAlias reports whether an alias contains q.Text, in any case. The prefix "alias/" counts only for a text with a
// slash, because a text such as "as" would otherwise match every alias.
func (q KeySearch) MatchesAlias(name string) bool {
	if !strings.Contains(q.Text, "/") {
		name = strings.TrimPrefix(name, "alias/")
	}
	return strings.Contains(strings.ToLower(name), strings.ToLower(q.Text))
}

// SearchKeys examines up to scan keys, starting at from and in the order of [View.Keys], and passes those that match to
// visit. It stops early if visit returns false. next is nil if no key remains. scan must be positive. SearchKeys adds
// nothing to the caches, and reads the record of a key only to test its state or description.
func (v *View) SearchKeys(
	q KeySearch, from SearchPosition, scan int, visit func(KeyMatch) (more bool, _ error),
) (next SearchPosition, err error) {
	q.Text = strings.ToLower(q.Text)
	q.Description = strings.ToLower(q.Description)
	more := true
	err = catchCorruption(func() error {
		created, err := v.table(record.Created)
		if err != nil {
			return err
		}
		return created.scanFrom(from, nil, func(row, _ []byte) (bool, error) {
			if scan == 0 || !more {
				next = bytes.Clone(row)
				return false, nil
			}
			scan--
			match, matches, err := v.matchCreatedRow(q, row)
			if err == nil && matches {
				more, err = visit(match)
			}
			return true, err
		})
	})
	if err != nil {
		return nil, err
	}
	return next, nil
}

// matchCreatedRow tests the key that a row of the Created index refers to. q.Text and q.Description must be in lower
// case.
func (v *View) matchCreatedRow(q KeySearch, row []byte) (m KeyMatch, matches bool, err error) {
	if len(row) != 8+record.IDBytes {
		return m, false, corruptf("created record %x", row)
	}
	m.ID = crypto.KeyID(row[8:])
	matches = true
	if q.Text != "" && !strings.HasPrefix(m.ID.String(), q.Text) {
		m.ByAlias = true
		matches, err = v.hasMatchingAlias(m.ID, q)
	}
	if err == nil && matches && q.Tag != nil {
		matches, err = v.hasTag(m.ID, *q.Tag)
	}
	if err != nil || !matches || q.State == "" && q.Description == "" {
		return m, matches, err
	}
	k, err := v.keyForCreatedRow(row)
	if err != nil {
		return m, false, err
	}
	hasState := q.State == "" || k.StateAt(q.Now).String() == q.State
	hasDescription := q.Description == "" || strings.Contains(strings.ToLower(k.Description), q.Description)
	return m, hasState && hasDescription, nil
}

func (v *View) hasMatchingAlias(id crypto.KeyID, q KeySearch) (found bool, err error) {
	aliases, err := v.table(record.KeyAliases)
	if err != nil {
		return false, err
	}
	err = aliases.scan(id[:], func(row, _ []byte) (bool, error) {
		found = q.MatchesAlias(string(row[record.IDBytes:]))
		return !found, nil
	})
	return found, err
}

func (v *View) hasTag(id crypto.KeyID, want TagMatch) (bool, error) {
	tags, err := v.table(record.Tags)
	if err != nil {
		return false, err
	}
	var tag storepb.TagRecord
	found, err := tags.load(record.ChildKey(id, want.Key), &tag)
	return found && (want.AnyValue || tag.Value == want.Value), err
}
