package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"

	"go.etcd.io/bbolt"
)

// loadBatchBytes limits the size of each transaction of Load, because bbolt holds a transaction in memory.
const loadBatchBytes = 1 << 20

// Load fills an empty store with the records of a dump. It calls next until next returns io.EOF, and relies on next to
// verify the records, as [DumpReader.Next] does. The records are written to a new file that then replaces the state
// file. An error before that swap leaves the store empty; an error during it leaves the store unusable.
func (s *Store) Load(next func() (Record, error)) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if index, _ := s.Applied(); index > 0 {
		return errors.New("store: load: the state is not empty")
	}
	if err := s.loadIntoFile(s.newPath(), next); err != nil {
		return errors.Join(err, s.discardNewFile())
	}
	return s.swapInNewFile()
}

// loadIntoFile creates a state file at path and writes all records to it.
func (s *Store) loadIntoFile(path string, next func() (Record, error)) error {
	if err := s.createFile(path); err != nil {
		return err
	}
	db, err := s.openDatabase(path)
	if err != nil {
		return err
	}
	for more := true; more && err == nil; {
		err = db.Update(func(tx *bbolt.Tx) (err error) {
			more, err = loadBatch(tx, next)
			return err
		})
	}
	return errors.Join(err, db.Close())
}

// loadBatch writes about loadBatchBytes of records in tx. It returns false once next returns io.EOF.
func loadBatch(tx *bbolt.Tx, next func() (Record, error)) (more bool, err error) {
	var t table
	for size := 0; size < loadBatchBytes; {
		r, err := next()
		if err == io.EOF {
			return false, nil
		}
		if err == nil && (t.b == nil || t.id != r.bucket) {
			t, err = openTable(tx, r.bucket)
		}
		if err != nil {
			return false, err
		}
		t.b.FillPercent = 0.9 // records arrive in key order, so pages can be filled
		if err := t.b.Put(r.key, bytes.Clone(r.value)); err != nil {
			return false, fmt.Errorf("store: write: %w", err)
		}
		size += len(r.key) + len(r.value)
	}
	return true, nil
}

// Copy fills an empty store with the records of another store's view; see [Store.Load].
func (s *Store) Copy(ctx context.Context, from *View) error {
	next, stop := from.pullRecords(ctx)
	defer stop()
	return s.Load(next)
}

// pullRecords returns a function that yields the verified records of the view, and then io.EOF. The caller must call
// stop before it closes the view.
func (v *View) pullRecords(ctx context.Context) (next func() (Record, error), stop func()) {
	pull, stop := iter.Pull2(func(yield func(Record, error) bool) {
		stopped := errors.New("stopped")
		err := v.forEachRecord(func(r Record) error {
			if !yield(r, ctx.Err()) {
				return stopped
			}
			return nil
		})
		if err != stopped {
			yield(Record{}, cmp.Or(err, io.EOF))
		}
	})
	return func() (Record, error) {
		r, err, _ := pull()
		return r, err
	}, stop
}
