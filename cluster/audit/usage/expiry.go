package usage

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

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
	err = c.view(func(tx *fileTx) (err error) {
		oldest, _ := tx.days.bucket.Cursor().First()
		s.oldestDay = bytes.Clone(oldest)
		s.versions, c.sweepCursor, err = tx.versions.keys(c.sweepCursor, sweepBatchSize)
		if slices.ContainsFunc(s.versions, func(key []byte) bool { return len(key) != 2*idBytes }) {
			s.versions = nil
			return errCorrupt
		}
		return err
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

func (c *Counter) deleteVersions(names [][]byte) error {
	if c.savedMeta == nil || names == nil {
		return nil
	}
	return c.transact(true, func(tx *fileTx) error { return tx.versions.delete(names) })
}

// deleteDay deletes an expired day in steps. No query reads such a day, so it may be left half deleted.
func (c *Counter) deleteDay(ctx context.Context, name []byte) error {
	return c.runSteps(ctx, true, func(tx *fileTx) (more bool, err error) {
		day := tx.day(name)
		if day.bucket == nil {
			return false, nil // the file was recreated
		}
		keys, next, err := day.keys(nil, rowsPerStep)
		switch {
		case err != nil:
			return false, err
		case next != nil:
			return true, day.delete(keys)
		}
		if err := day.pages.CheckBucket(day.bucket); err != nil {
			return false, err
		}
		return false, tx.days.bucket.DeleteBucket(name)
	})
}
