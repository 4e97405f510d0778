package usage

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"meridian/store/boltfile"
)

var (
	metaBucket     = []byte("head")
	versionsBucket = []byte("versions")
	daysBucket     = []byte("days")
	metaKey        = []byte("1")

	errCorrupt = errors.New("the file is corrupt")
)

// Key prefixes of the two indexes in a day's bucket.
const byKeyPrefix, byUserPrefix = "k", "u"

// metadata says from when the counts are complete.
type metadata struct {
	since        int64  // Unix ms; no use on this node is missing from then on
	removedAt    int64  // Unix ms; when this node noticed the last removal of a node
	removedNodes uint64 // number of removed nodes at that time
	closedBy     uint64 // the process that closed the file; 0 while it runs, or after a crash
}

func checksum(key, value []byte) uint32 {
	return crc32.Update(crc32.ChecksumIEEE(key), crc32.IEEETable, value)
}

// encodeValue returns the stored form of numbers, with a checksum that also covers key.
func encodeValue(key []byte, numbers ...uint64) (value []byte) {
	for _, n := range numbers {
		value = binary.BigEndian.AppendUint64(value, n)
	}
	return binary.BigEndian.AppendUint32(value, checksum(key, value))
}

// decodeValue fills numbers from a stored value. It returns errCorrupt if the length or checksum is wrong.
func decodeValue(key, value []byte, numbers []uint64) error {
	end := 8 * len(numbers)
	if len(value) != end+crc32.Size || binary.BigEndian.Uint32(value[end:]) != checksum(key, value[:end]) {
		return errCorrupt
	}
	for i := range numbers {
		numbers[i] = binary.BigEndian.Uint64(value[8*i:])
	}
	return nil
}

func decodeStats(key, value []byte) (useStats, error) {
	var n [2]uint64
	err := decodeValue(key, value, n[:])
	return useStats{n[0], int64(n[1])}, err
}

func readMetadata(tx *bbolt.Tx) (*metadata, error) {
	if tx.Bucket(metaBucket) == nil || tx.Bucket(versionsBucket) == nil || tx.Bucket(daysBucket) == nil {
		return nil, errCorrupt
	}
	var n [4]uint64
	if err := decodeValue(metaKey, tx.Bucket(metaBucket).Get(metaKey), n[:]); err != nil {
		return nil, err
	}
	return &metadata{int64(n[0]), int64(n[1]), n[2], n[3]}, nil
}

// transact opens the file, runs f in one transaction, and closes the file again, so that no state of a corrupt file
// stays in memory. After any error that is not transient, it deletes the file and marks a gap in the counts.
func (c *Counter) transact(write bool, f func(*bbolt.Tx) error) error {
	checked := func(tx *bbolt.Tx) error {
		if c.savedMeta != nil {
			if _, err := readMetadata(tx); err != nil {
				return err
			}
		}
		return f(tx)
	}
	var err error
	if write {
		err = updateFile(c.cfg.Path, checked)
	} else {
		err = boltfile.Inspect(c.cfg.Path, func(tx *bbolt.Tx, _ *boltfile.Pages) error { return checked(tx) })
	}
	if err == nil || isTransient(err) {
		return err
	}
	c.savedMeta = nil
	c.markGap()
	if removeErr := os.Remove(c.cfg.Path); !errors.Is(removeErr, fs.ErrNotExist) {
		err = errors.Join(err, removeErr)
	}
	return fmt.Errorf("%s is being recreated: %w", c.cfg.Path, err)
}

// updateFile runs f in a write transaction on the file at path, which it creates if necessary. It first verifies all
// pages, because the write may free any of them.
func updateFile(path string, f func(*bbolt.Tx) error) error {
	err := boltfile.Inspect(path, func(_ *bbolt.Tx, pages *boltfile.Pages) error {
		return pages.Check(context.Background())
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: boltfile.LockTimeout, NoStatistics: true})
	if err != nil {
		return err
	}
	return errors.Join(boltfile.Guard(func() error { return db.Update(f) }), db.Close())
}

// isTransient reports whether err is caused by a lack of resources or by a lock timeout. Such an error does not mean
// that the file is corrupt, so the file is kept.
//
// The function compares messages because errors.Is cannot see the cause. When bbolt (as of v1.5.0) fails to grow or map
// its file, which is where ENOSPC, EDQUOT, EFBIG and ENOMEM can arise, it formats the errno with %s and does not wrap
// it: see DB.grow and DB.allocate.
func isTransient(err error) bool {
	transient := []error{
		syscall.ENOSPC, syscall.EDQUOT, syscall.EFBIG, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM,
		bolterrors.ErrTimeout,
	}
	for _, want := range transient {
		if strings.Contains(err.Error(), want.Error()) {
			return true
		}
	}
	return false
}

// load reads the metadata from the file, if the file exists.
func (c *Counter) load() error {
	if _, err := os.Stat(c.cfg.Path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	err := c.transact(false, func(tx *bbolt.Tx) (err error) {
		c.savedMeta, err = readMetadata(tx)
		return err
	})
	if c.savedMeta != nil {
		c.meta = *c.savedMeta
	}
	return err
}

// view runs f in a read-only transaction. It does nothing if there is no file. As with transact, an error that is not
// transient deletes the file, even if f returned it.
func (c *Counter) view(f func(*bbolt.Tx) error) error {
	if c.savedMeta == nil {
		return nil
	}
	return c.transact(false, f)
}

// save adds the unsaved counts to the file and writes the metadata. After an error, the counts are kept for the next
// save.
func (c *Counter) save() error {
	if len(c.unsaved) == 0 && c.savedMeta != nil && *c.savedMeta == c.meta {
		return nil
	}
	h := c.meta
	err := c.transact(true, func(tx *bbolt.Tx) error {
		meta, errMeta := tx.CreateBucketIfNotExists(metaBucket)
		versions, errVersions := tx.CreateBucketIfNotExists(versionsBucket)
		days, errDays := tx.CreateBucketIfNotExists(daysBucket)
		if err := errors.Join(errMeta, errVersions, errDays); err != nil {
			return err
		}
		versionRows, rowsByDay := c.unsaved.toRows()
		for day, dayRows := range rowsByDay {
			b, err := days.CreateBucketIfNotExists(dayBucketName(day))
			if err == nil {
				err = dayRows.addTo(b)
			}
			if err != nil {
				return err
			}
		}
		encodedMeta := encodeValue(metaKey, uint64(h.since), uint64(h.removedAt), h.removedNodes, h.closedBy)
		return errors.Join(versionRows.addTo(versions), meta.Put(metaKey, encodedMeta))
	})
	if err == nil {
		c.savedMeta = &h
		c.unsaved = statsByCounter{}
	}
	return err
}

func dayBucketName(day uint32) []byte { return binary.BigEndian.AppendUint32(nil, day) }

// statsRows maps a bucket's keys, or their suffixes, to statistics.
type statsRows map[string]useStats

func (r statsRows) add(key string, t useStats) { r[key] = r[key].plus(t) }

// toRows groups the counters into rows for the versions bucket and for each day's bucket.
func (c statsByCounter) toRows() (versionRows statsRows, rowsByDay map[uint32]statsRows) {
	versionRows = statsRows{}
	rowsByDay = map[uint32]statsRows{}
	for s, t := range c {
		if rowsByDay[s.day] == nil {
			rowsByDay[s.day] = statsRows{}
		}
		key := string(s.key[:])
		versionRows.add(key+string(s.version[:]), t)
		rowsByDay[s.day].add(byKeyPrefix+key+s.who, t)
		rowsByDay[s.day].add(byUserPrefix+s.who+"\x00"+key, t)
	}
	return versionRows, rowsByDay
}

// addTo adds the rows to the values in b. It inserts in key order, because bbolt does not split pages before the
// commit, which makes random inserts slow.
func (r statsRows) addTo(b *bbolt.Bucket) error {
	for _, name := range slices.Sorted(maps.Keys(r)) {
		key := []byte(name)
		t := r[name]
		if value := b.Get(key); value != nil {
			previous, err := decodeStats(key, value)
			if err != nil {
				return err
			}
			t = t.plus(previous)
		}
		if err := b.Put(key, encodeValue(key, t.calls, uint64(t.last))); err != nil {
			return err
		}
	}
	return nil
}

// scanPrefix calls f for each row whose key starts with prefix, passing the rest of the key, until f returns false.
func scanPrefix(b *bbolt.Bucket, prefix string, f func(rest []byte, t useStats) (more bool)) error {
	cursor := b.Cursor()
	start := []byte(prefix)
	for key, value := cursor.Seek(start); bytes.HasPrefix(key, start); key, value = cursor.Next() {
		t, err := decodeStats(key, value)
		if err != nil || !f(key[len(prefix):], t) {
			return err
		}
	}
	return nil
}

// forEachDay calls f with the number and the bucket of each day from first on.
func forEachDay(tx *bbolt.Tx, first uint32, f func(day uint32, b *bbolt.Bucket) error) error {
	days := tx.Bucket(daysBucket)
	return days.ForEachBucket(func(name []byte) error {
		if bytes.Compare(name, dayBucketName(first)) < 0 {
			return nil
		}
		return f(binary.BigEndian.Uint32(name), days.Bucket(name))
	})
}
