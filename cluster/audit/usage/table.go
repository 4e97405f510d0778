package usage

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"

	"go.etcd.io/bbolt"

	"meridian/store/boltfile"
)

// A fileTx is a transaction on the file.
type fileTx struct {
	id                   int
	meta, versions, days table
}

// openTables finds or creates the file's buckets, and verifies the pages of the two that stay small.
func openTables(tx *bbolt.Tx, create bool) (*fileTx, error) {
	pages := boltfile.PagesOf(tx)
	pages.CheckWholeBranches()
	pages.Prefault() // the file is too large to stay in memory
	var tables []table
	for _, name := range [][]byte{metaBucket, versionsBucket, daysBucket} {
		if create {
			if _, err := tx.CreateBucketIfNotExists(name); err != nil {
				return nil, err
			}
		}
		bucket := tx.Bucket(name)
		if bucket == nil {
			return nil, errCorrupt
		}
		tables = append(tables, table{bucket, pages})
	}
	f := &fileTx{id: tx.ID(), meta: tables[0], versions: tables[1], days: tables[2]}
	if err := errors.Join(pages.CheckBucket(f.meta.bucket), pages.CheckBucket(f.days.bucket)); err != nil {
		return nil, err
	}
	return f, f.days.bucket.ForEach(func(_, value []byte) error {
		if value != nil { // a day is a bucket
			return errCorrupt
		}
		return nil
	})
}

func dayBucketName(day uint32) []byte { return binary.BigEndian.AppendUint32(nil, day) }

// day returns the table of a day. Its bucket is nil if the file has no such day.
func (tx *fileTx) day(name []byte) table { return table{tx.days.bucket.Bucket(name), tx.days.pages} }

// forEachDay calls f with the number and the table of each day from first on.
func (tx *fileTx) forEachDay(first uint32, f func(day uint32, t table) error) error {
	return tx.days.bucket.ForEachBucket(func(name []byte) error {
		if bytes.Compare(name, dayBucketName(first)) < 0 {
			return nil
		}
		return f(binary.BigEndian.Uint32(name), tx.day(name))
	})
}

// A table is a bucket whose methods verify each page before bbolt uses it.
type table struct {
	bucket *bbolt.Bucket
	pages  *boltfile.Pages
}

// checkAround verifies the pages that lead to key, and the rows on both sides of its position: a row whose key is
// damaged would otherwise just seem to be missing. It returns the last key of the leaf.
func (t table) checkAround(key []byte) (leafEnd []byte, err error) {
	leafEnd, err = t.pages.CheckPath(t.bucket, key, false)
	if err != nil {
		return nil, err
	}
	cursor := t.bucket.Cursor()
	return leafEnd, cmp.Or(checkRow(cursor.Seek(key)), checkRow(cursor.Prev()))
}

// checkRow verifies the statistics that a cursor has returned, if any.
func checkRow(key, value []byte) error {
	if key == nil {
		return nil
	}
	_, err := decodeStats(key, value)
	return err
}

// get returns the value of key, or nil. It also verifies the pages that a Put of that key changes.
func (t table) get(key []byte) ([]byte, error) {
	if _, err := t.checkAround(key); err != nil {
		return nil, err
	}
	return t.bucket.Get(key), nil
}

func (t table) delete(keys [][]byte) error {
	for _, key := range keys {
		if _, err := t.pages.CheckPath(t.bucket, key, true); err != nil {
			return err
		}
		if err := t.bucket.Delete(key); err != nil {
			return err
		}
	}
	return nil
}

// scan calls f for each row from a key on, until f returns false.
func (t table) scan(from []byte, f func(key []byte, stats useStats) (more bool)) error {
	leafEnd, err := t.checkAround(from)
	if err != nil {
		return err
	}
	cursor := t.bucket.Cursor()
	for key, value := cursor.Seek(from); key != nil; key, value = cursor.Next() {
		stats, err := decodeStats(key, value)
		if err != nil || !f(key, stats) {
			return err
		}
		if bytes.Compare(key, leafEnd) >= 0 {
			if leafEnd, err = t.pages.CheckPath(t.bucket, key, false); err != nil {
				return err
			}
		}
	}
	return nil
}

// scanPrefix calls f for each row whose key starts with prefix, passing the rest of the key, until f returns false.
func (t table) scanPrefix(prefix string, f func(rest []byte, stats useStats) (more bool)) error {
	start := []byte(prefix)
	return t.scan(start, func(key []byte, stats useStats) bool {
		rest, matches := bytes.CutPrefix(key, start)
		return matches && f(rest, stats)
	})
}

// keys returns copies of up to limit keys from a key on, and of the next one, which is nil at the end of the table.
func (t table) keys(from []byte, limit int) (keys [][]byte, next []byte, err error) {
	err = t.scan(from, func(key []byte, _ useStats) bool {
		if len(keys) == limit {
			next = bytes.Clone(key)
			return false
		}
		keys = append(keys, bytes.Clone(key))
		return true
	})
	return keys, next, err
}
