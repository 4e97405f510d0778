package usage

import (
	"bytes"
	"errors"
	"time"

	"go.etcd.io/bbolt"

	"meridian/crypto"
	"meridian/store"
)

// sweptAtOnce is of how many versions it is asked each minute whether they were destroyed.
const sweptAtOnce = 1000

const idBytes = len(crypto.KeyID{})

// sample is a little of what the file has.
type sample struct {
	versions [][]byte
	oldest   []byte // day
}

// outdated is what the file need not keep.
type outdated struct {
	versions [][]byte
	day      []byte
}

// nextSample goes round the versions, a few at a time.
func (c *Counter) nextSample() (s sample, err error) {
	err = c.read(func(tx *bbolt.Tx) error {
		oldest, _ := tx.Bucket(daysBucket).Cursor().First()
		at := tx.Bucket(versionsBucket).Cursor()
		key, _ := at.Seek(c.swept)
		for ; key != nil && len(s.versions) < sweptAtOnce; key, _ = at.Next() {
			if len(key) != 2*idBytes {
				return errDamaged
			}
			s.versions = append(s.versions, bytes.Clone(key))
		}
		s.oldest = bytes.Clone(oldest)
		c.swept = bytes.Clone(key)
		return nil
	})
	return s, err
}

// outdated takes no time that is ahead of the region's last write: one clock that jumps must not remove a month.
func (s sample) outdated(v *store.View, now time.Time) (old outdated, _ error) {
	if s.oldest != nil && bytes.Compare(s.oldest, dayName(min(firstDay(now), firstDay(v.LastStamp())))) < 0 {
		old.day = s.oldest
	}
	for _, name := range s.versions {
		destroyed, err := isDestroyed(v, crypto.KeyID(name[:idBytes]))
		if err != nil {
			return outdated{}, err
		} else if destroyed {
			old.versions = append(old.versions, name)
		}
	}
	return old, nil
}

// isDestroyed is false for a deleted key that the root can still get back.
func isDestroyed(v *store.View, id crypto.KeyID) (bool, error) {
	if _, err := v.Key(id); !errors.Is(err, store.ErrKeyNotFound) {
		return false, err
	}
	deleted, err := v.DeletedKeys(id, 1)
	return len(deleted) == 0 || deleted[0].ID != id, err
}

func (c *Counter) forget(old outdated) error {
	if c.onDisk == nil || old.day == nil && old.versions == nil {
		return nil
	}
	return c.transact(true, func(tx *bbolt.Tx) error {
		for _, name := range old.versions {
			if err := tx.Bucket(versionsBucket).Delete(name); err != nil {
				return err
			}
		}
		if old.day == nil {
			return nil
		}
		return tx.Bucket(daysBucket).DeleteBucket(old.day)
	})
}
