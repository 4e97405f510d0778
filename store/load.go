package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"iter"

	"go.etcd.io/bbolt"
)

// loadBatchBytes bounds a transaction of Load, which bbolt holds in memory.
const loadBatchBytes = 1 << 20

// Load fills an empty store with the records of a dump, which next returns until io.EOF. After an error it is still empty.
func (s *Store) Load(next func() (Record, error)) error {
	s.write.Lock()
	defer s.write.Unlock()
	if index, _ := s.Applied(); index > 0 {
		return errors.New("store: load: the state is not empty")
	}
	if err := s.loadNew(next); err != nil {
		return errors.Join(err, s.discardNew())
	}
	return s.exchange()
}

func (s *Store) loadNew(next func() (Record, error)) error {
	if err := s.createFile(s.newPath()); err != nil {
		return err
	}
	db, err := s.openDatabase(s.newPath(), readWrite)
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
		t.b.FillPercent = 0.9 // they come in order
		if err := t.b.Put(r.key, bytes.Clone(r.value)); err != nil {
			return false, stored(err)
		}
		size += len(r.key) + len(r.value)
	}
	return true, nil
}

// Copy is Load with the records of a view of another store.
func (s *Store) Copy(ctx context.Context, from *View) error {
	next, stop := iter.Pull2(func(yield func(Record, error) bool) {
		stopped := errors.New("stopped")
		err := from.walk(func(r Record) error {
			if !yield(r, ctx.Err()) {
				return stopped
			}
			return nil
		})
		if err != stopped {
			yield(Record{}, cmp.Or(err, io.EOF))
		}
	})
	defer stop()
	return s.Load(func() (Record, error) {
		r, err, _ := next()
		return r, err
	})
}
