package usage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

var (
	headBucket, versionsBucket, daysBucket = []byte("head"), []byte("versions"), []byte("days")
	headKey                                = []byte("1")

	errDamaged = errors.New("the file is damaged")
)

// The first bytes of the keys of a day.
const byKey, byUser = "k", "u"

// head says how far the counts can be relied on.
type head struct {
	since    int64  // Unix ms: no use is missing from then on
	left     int64  // Unix ms: by then the removed nodes had left
	removed  uint64 // how many those are
	closedBy uint64 // the process; 0: it runs, or was killed
}

func checksum(key, value []byte) uint32 {
	return crc32.Update(crc32.ChecksumIEEE(key), crc32.IEEETable, value)
}

func encode(key []byte, numbers ...uint64) (value []byte) {
	for _, n := range numbers {
		value = binary.BigEndian.AppendUint64(value, n)
	}
	return binary.BigEndian.AppendUint32(value, checksum(key, value))
}

func decode(key, value []byte, numbers []uint64) error {
	end := 8 * len(numbers)
	if len(value) != end+crc32.Size || binary.BigEndian.Uint32(value[end:]) != checksum(key, value[:end]) {
		return errDamaged
	}
	for i := range numbers {
		numbers[i] = binary.BigEndian.Uint64(value[8*i:])
	}
	return nil
}

func decodeTally(key, value []byte) (tally, error) {
	var n [2]uint64
	err := decode(key, value, n[:])
	return tally{n[0], int64(n[1])}, err
}

func readHead(tx *bbolt.Tx) (*head, error) {
	if tx.Bucket(headBucket) == nil || tx.Bucket(versionsBucket) == nil || tx.Bucket(daysBucket) == nil {
		return nil, errDamaged
	}
	var n [4]uint64
	if err := decode(headKey, tx.Bucket(headBucket).Get(headKey), n[:]); err != nil {
		return nil, err
	}
	return &head{int64(n[0]), int64(n[1]), n[2], n[3]}, nil
}

// transact has the file open for one transaction, so that nothing of a damaged one is held. That one is removed, and leaves a gap.
func (c *Counter) transact(write bool, f func(*bbolt.Tx) error) error {
	err := guarded(func() (err error) {
		db, err := bbolt.Open(c.cfg.Path, 0o600, &bbolt.Options{ReadOnly: !write, Timeout: time.Second, NoStatistics: true})
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, db.Close()) }()
		checked := func(tx *bbolt.Tx) error {
			if c.onDisk != nil {
				if _, err := readHead(tx); err != nil {
					return err
				}
			}
			return f(tx)
		}
		if write {
			return db.Update(checked)
		}
		return db.View(checked)
	})
	if err == nil || passes(err) {
		return err
	}
	c.onDisk = nil
	c.noteGap()
	if gone := os.Remove(c.cfg.Path); !errors.Is(gone, fs.ErrNotExist) {
		err = errors.Join(err, gone)
	}
	return fmt.Errorf("%s is begun anew: %w", c.cfg.Path, err)
}

// passes reports whether err is caused by a lack of resources or by a lock timeout. Such an error does not mean that
// the file is corrupt, so the file is kept.
//
// The function compares messages because errors.Is cannot see the cause. When bbolt (as of v1.5.0) fails to grow or map
// its file, which is where ENOSPC, EDQUOT, EFBIG and ENOMEM arise, it formats the errno with %s and does not wrap it:
// see DB.grow and DB.allocate.
func passes(err error) bool {
	for _, want := range []error{syscall.ENOSPC, syscall.EDQUOT, syscall.EFBIG, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, bolterrors.ErrTimeout} {
		if strings.Contains(err.Error(), want.Error()) {
			return true
		}
	}
	return false
}

// guarded turns what a damaged file provokes in bbolt into an error.
func guarded(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", errDamaged, p)
		}
	}()
	return f()
}

func (c *Counter) load() error {
	if _, err := os.Stat(c.cfg.Path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	err := c.transact(false, func(tx *bbolt.Tx) (err error) {
		c.onDisk, err = readHead(tx)
		return err
	})
	if c.onDisk != nil {
		c.head = *c.onDisk
	}
	return err
}

// read does nothing while there is no file.
func (c *Counter) read(f func(*bbolt.Tx) error) error {
	if c.onDisk == nil {
		return nil
	}
	return c.transact(false, f)
}

// save adds what is unsaved to the file. After an error it stays for the next time.
func (c *Counter) save() error {
	if len(c.unsaved) == 0 && c.onDisk != nil && *c.onDisk == c.head {
		return nil
	}
	h := c.head
	err := c.transact(true, func(tx *bbolt.Tx) error {
		heads, errHead := tx.CreateBucketIfNotExists(headBucket)
		versions, errVersions := tx.CreateBucketIfNotExists(versionsBucket)
		days, errDays := tx.CreateBucketIfNotExists(daysBucket)
		if err := errors.Join(errHead, errVersions, errDays); err != nil {
			return err
		}
		ofVersions, ofDays := c.unsaved.rows()
		for day, some := range ofDays {
			b, err := days.CreateBucketIfNotExists(dayName(day))
			if err == nil {
				err = some.addTo(b)
			}
			if err != nil {
				return err
			}
		}
		return errors.Join(ofVersions.addTo(versions), heads.Put(headKey, encode(headKey, uint64(h.since), uint64(h.left), h.removed, h.closedBy)))
	})
	if err == nil {
		c.onDisk = &h
		c.unsaved = counts{}
	}
	return err
}

func dayName(day uint32) []byte { return binary.BigEndian.AppendUint32(nil, day) }

// rows are tallies by their keys in a bucket, or by the ends of those.
type rows map[string]tally

func (r rows) add(key string, t tally) { r[key] = r[key].plus(t) }

func (c counts) rows() (ofVersions rows, ofDays map[uint32]rows) {
	ofVersions = rows{}
	ofDays = map[uint32]rows{}
	for s, t := range c {
		if ofDays[s.day] == nil {
			ofDays[s.day] = rows{}
		}
		key := string(s.key[:])
		ofVersions.add(key+string(s.version[:]), t)
		ofDays[s.day].add(byKey+key+s.who, t)
		ofDays[s.day].add(byUser+s.who+"\x00"+key, t)
	}
	return ofVersions, ofDays
}

// addTo goes in order: bbolt splits no page before the end of a transaction.
func (r rows) addTo(b *bbolt.Bucket) error {
	for _, name := range slices.Sorted(maps.Keys(r)) {
		key := []byte(name)
		t := r[name]
		if value := b.Get(key); value != nil {
			had, err := decodeTally(key, value)
			if err != nil {
				return err
			}
			t = t.plus(had)
		}
		if err := b.Put(key, encode(key, t.calls, uint64(t.last))); err != nil {
			return err
		}
	}
	return nil
}

// scan calls f for the rows that begin with a prefix, with the rest of their keys, while it wants more.
func scan(b *bbolt.Bucket, prefix string, f func(rest []byte, t tally) (more bool)) error {
	at := b.Cursor()
	for key, value := at.Seek([]byte(prefix)); bytes.HasPrefix(key, []byte(prefix)); key, value = at.Next() {
		t, err := decodeTally(key, value)
		if err != nil || !f(key[len(prefix):], t) {
			return err
		}
	}
	return nil
}

// eachDay calls f for the buckets from a day on.
func eachDay(tx *bbolt.Tx, first uint32, f func(*bbolt.Bucket) error) error {
	days := tx.Bucket(daysBucket)
	return days.ForEachBucket(func(name []byte) error {
		if bytes.Compare(name, dayName(first)) < 0 {
			return nil
		}
		return f(days.Bucket(name))
	})
}
