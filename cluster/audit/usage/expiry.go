package usage

import (
	"bytes"
	"errors"
	"time"

	"go.etcd.io/bbolt"

	"meridian/crypto"
	"meridian/store"
)

// sweepBatchSize is the number of versions that each maintenance run checks for having been destroyed.
const sweepBatchSize = 1000

const idBytes = len(crypto.KeyID{})

// sweepBatch is the entries of the file that one maintenance run checks for expiry.
type sweepBatch struct {
	versions  [][]byte // keys of the versions bucket
	oldestDay []byte   // name of the oldest day's bucket, or nil
}

// expiredEntries is the part of a sweepBatch that can be deleted.
type expiredEntries struct {
	versions [][]byte
	day      []byte
}

// nextSweepBatch returns the oldest day and the next versions from sweepCursor on, and advances sweepCursor. After the
// last version, it starts over.
func (c *Counter) nextSweepBatch() (s sweepBatch, err error) {
	err = c.view(func(tx *bbolt.Tx) error {
		oldest, _ := tx.Bucket(daysBucket).Cursor().First()
		cursor := tx.Bucket(versionsBucket).Cursor()
		key, _ := cursor.Seek(c.sweepCursor)
		for ; key != nil && len(s.versions) < sweepBatchSize; key, _ = cursor.Next() {
			if len(key) != 2*idBytes {
				return errCorrupt
			}
			s.versions = append(s.versions, bytes.Clone(key))
		}
		s.oldestDay = bytes.Clone(oldest)
		c.sweepCursor = bytes.Clone(key)
		return nil
	})
	return s, err
}

// findExpired returns the versions of destroyed keys, and the oldest day if it is no longer kept. The day must have
// expired both by now and by the region's last write, so that one clock that jumps ahead cannot delete a month of
// counts.
func (s sweepBatch) findExpired(v *store.View, now time.Time) (expired expiredEntries, _ error) {
	firstKept := dayBucketName(min(oldestKeptDay(now), oldestKeptDay(v.LastTimestamp())))
	if s.oldestDay != nil && bytes.Compare(s.oldestDay, firstKept) < 0 {
		expired.day = s.oldestDay
	}
	for _, name := range s.versions {
		destroyed, err := isDestroyed(v, crypto.KeyID(name[:idBytes]))
		if err != nil {
			return expiredEntries{}, err
		}
		if destroyed {
			expired.versions = append(expired.versions, name)
		}
	}
	return expired, nil
}

// isDestroyed reports whether a key is permanently gone. A soft-deleted key, which the root can still undelete, is not.
func isDestroyed(v *store.View, id crypto.KeyID) (bool, error) {
	if _, err := v.Key(id); !errors.Is(err, store.ErrKeyNotFound) {
		return false, err
	}
	deleted, err := v.DeletedKeys(id, 1)
	return len(deleted) == 0 || deleted[0].ID != id, err
}

func (c *Counter) deleteExpired(expired expiredEntries) error {
	if c.savedMeta == nil || expired.day == nil && expired.versions == nil {
		return nil
	}
	return c.transact(true, func(tx *bbolt.Tx) error {
		for _, name := range expired.versions {
			if err := tx.Bucket(versionsBucket).Delete(name); err != nil {
				return err
			}
		}
		if expired.day == nil {
			return nil
		}
		return tx.Bucket(daysBucket).DeleteBucket(expired.day)
	})
}
