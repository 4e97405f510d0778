package store

import (
	"errors"

	"meridian/crypto"
	"meridian/store/internal/record"
)

// KeyScan selects the keys that [View.ScanKeys] visits.
type KeyScan struct {
	After  crypto.KeyID // the scan starts after this key, which may be soft-deleted; zero for the first key
	Limit  int          // the number of keys to examine
	Filter *KeyFilter   // may be nil
	Tags   []TagMatch   // a key must have all of these
}

// ScanKeys examines keys in the order of [View.Keys], and passes those that match to visit, until visit returns false.
// It returns the After of the next scan, which is zero if no key remains. Unlike an offset, that position stays correct
// while keys are created and deleted. ScanKeys adds nothing to the caches.
//
// It returns ErrKeyNotFound if q.After is unknown.
func (v *View) ScanKeys(q KeyScan, visit func(*Key) (more bool, _ error)) (next crypto.KeyID, err error) {
	err = catchCorruption(func() error {
		from, errFrom := v.positionAfter(q.After)
		created, errTable := v.table(record.Created)
		if err := errors.Join(errFrom, errTable); err != nil {
			return err
		}
		var last crypto.KeyID
		more := true
		return created.scanFrom(from, nil, func(row, _ []byte) (bool, error) {
			if q.Limit <= 0 || !more {
				next = last
				return false, nil
			}
			q.Limit--
			k, err := v.keyForCreatedRow(row)
			if err != nil {
				return false, err
			}
			last = k.ID
			matches, err := v.matchesScan(k, &q)
			if matches {
				more, err = visit(k)
			}
			return true, err
		})
	})
	return next, err
}

// positionAfter returns the lowest row of the Created index that follows a live or soft-deleted key, or nil for the
// zero id.
func (v *View) positionAfter(id crypto.KeyID) ([]byte, error) {
	if id == (crypto.KeyID{}) {
		return nil, nil
	}
	k, err := v.peekKey(id)
	if errors.Is(err, ErrKeyNotFound) {
		var deleted []*Key
		deleted, err = v.DeletedKeys(id, 1)
		if err == nil && (len(deleted) == 0 || deleted[0].ID != id) {
			return nil, ErrKeyNotFound
		}
		if err == nil {
			k = deleted[0]
		}
	}
	if err != nil {
		return nil, err
	}
	return append(record.CreatedKey(k.Created.UnixMilli(), id), 0), nil
}

func (v *View) matchesScan(k *Key, q *KeyScan) (bool, error) {
	if q.Filter != nil && !q.Filter.matches(filterFieldsOf(k)) {
		return false, nil
	}
	for _, tag := range q.Tags {
		if has, err := v.hasTag(k.ID, tag); !has || err != nil {
			return false, err
		}
	}
	return true, nil
}

// TagsAndPolicy returns the tags of a key that [View.ScanKeys] visits, and its policy or "". It adds nothing to the
// caches.
func (v *View) TagsAndPolicy(k *Key) (tags []Tag, policy string, err error) {
	tags, err = readGuarded(func() ([]Tag, error) { return v.readTags(k) })
	if err != nil {
		return nil, "", err
	}
	stored, err := v.readPolicy(k)
	return tags, stored.GetPolicy(), err
}
