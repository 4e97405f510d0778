package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"go.etcd.io/bbolt"

	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// checkSuffix marks the copy that Check makes of the file.
const checkSuffix = ".check"

// Check reads the whole state: every record's checksum, the state hash, the
// counters, and bbolt's own structure. It takes seconds for a million keys and
// runs beside reads and writes. The structure is checked on a copy beside the
// file, because bbolt's checker cannot share a database with a writer: it needs
// Size bytes on the disk for a while. The error is ErrDamaged, ctx's, or what the
// disk says about the copy.
func (s *Store) Check(ctx context.Context) error {
	v, err := s.Snapshot()
	if err != nil {
		return err
	}
	defer v.Close()
	if err := v.checkRecords(ctx); err != nil {
		return err
	}
	return s.checkCopy(ctx, v)
}

// CheckRecords is Check without bbolt's structure, and without a copy.
func (s *Store) CheckRecords(ctx context.Context) error {
	v, err := s.Snapshot()
	if err != nil {
		return err
	}
	defer v.Close()
	return v.checkRecords(ctx)
}

// Size returns the bytes of the state file that hold pages.
func (s *Store) Size() (int64, error) {
	v, err := s.View()
	if err != nil {
		return 0, err
	}
	defer v.Close()
	return v.tx.Size(), nil
}

func (s *Store) checkCopy(ctx context.Context, v *View) (err error) {
	path := s.cfg.Path + checkSuffix
	defer func() { err = errors.Join(err, removeFile(path)) }()
	if err := guarded(func() error { return v.tx.CopyFile(path, 0o600) }); err != nil {
		return fmt.Errorf("store: check: %w", err)
	}
	db, err := s.openDatabase(path, readOnly)
	if err != nil {
		return err
	}
	err = db.View(func(tx *bbolt.Tx) error { return checkStructure(ctx, tx) })
	return errors.Join(err, db.Close())
}

// check reads all that a view shows. No writer may use its database.
func (v *View) check(ctx context.Context) error {
	// Records first: bbolt checks in a goroutine of its own, where a page that
	// makes it panic would end the process.
	if err := v.checkRecords(ctx); err != nil {
		return err
	}
	return checkStructure(ctx, v.tx)
}

func checkStructure(ctx context.Context, tx *bbolt.Tx) error {
	if err := guarded(func() error { return checkPages(tx) }); err != nil {
		return err
	}
	var first error
	for fault := range tx.Check() { // to the end: bbolt would read on, and end the process once the file is closed
		if first == nil {
			first = damaged("%v", fault)
		}
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return first
}

// checkPages looks whether all pages are inside the file. Of one that says that millions follow it bbolt's checker would keep
// each in memory.
func checkPages(tx *bbolt.Tx) error {
	for id := 0; ; id++ {
		switch page, err := tx.Page(id); {
		case err != nil:
			return err
		case page == nil: // behind the last one
			return nil
		case page.Type == "free": // what it says is old
		case tx.Size()/int64(tx.DB().Info().PageSize) <= int64(id+page.OverflowCount):
			return damaged("page %d: %d pages follow it, beyond the end", id, page.OverflowCount)
		default:
			id += page.OverflowCount
		}
	}
}

// checkRecords reads every record.
func (v *View) checkRecords(ctx context.Context) error {
	return v.walk(func(Record) error { return ctx.Err() })
}

// walk checks every record, and then gives it to f, which must not panic.
func (v *View) walk(f func(Record) error) error {
	return guarded(func() error {
		var all tally
		for id := range record.Buckets {
			t, err := v.table(id)
			if err != nil {
				return err
			}
			c := t.b.Cursor()
			for key, value := c.First(); key != nil; key, value = c.Next() {
				r := Record{id, key, value}
				if err := all.add(r); err != nil {
					return err
				}
				if err := f(r); err != nil {
					return err
				}
			}
		}
		return all.check(v.state)
	})
}

// tally adds up the records of a state, which come in order.
type tally struct {
	hash   record.Digest
	counts [record.Buckets]uint64
	last   Record
}

func (t *tally) add(r Record) error {
	_, digest, err := table{id: r.bucket}.open(r.key, r.value)
	if err != nil {
		return err
	}
	if r.Compare(t.last) <= 0 {
		return damaged("%s record %x is out of order", r.bucket.Name(), r.key)
	}
	t.last = Record{bucket: r.bucket, key: append(t.last.key[:0], r.key...)}
	t.counts[r.bucket]++
	if r.bucket != record.Meta {
		t.hash.Add(digest)
	}
	return nil
}

// check compares the state's hash and counters with what there is.
func (t *tally) check(state *storepb.StateRecord) error {
	if !bytes.Equal(t.hash[:], state.StateHash) {
		return damaged("state hash differs")
	}
	counts := t.counts
	var records uint64
	for id, n := range counts {
		if record.Bucket(id) != record.Meta {
			records += n
		}
	}
	for _, c := range []struct {
		what      string
		want, got uint64
	}{
		{"records", state.Records, records},
		{"keys", state.Keys, counts[record.Keys]},
		{"keys in order", state.Keys, counts[record.Created]},
		{"versions", state.Versions, counts[record.Versions]},
		{"aliases", state.Aliases, counts[record.Aliases]},
		{"alias names", state.Aliases, counts[record.AliasNames]},
		{"aliases of keys", state.Aliases, counts[record.KeyAliases]},
		{"tombstones", state.Tombstones, counts[record.Tombstones]},
		{"nonces", state.Nonces, counts[record.Nonces]},
		{"results", state.Results, counts[record.Results]},
		{"import tokens", state.ImportTokens, counts[record.ImportTokens]},
		{"expiries", state.Nonces + state.Results + state.ImportTokens, counts[record.Expiry]},
	} {
		if c.want != c.got {
			return fmt.Errorf("%w: %d %s, counted %d", ErrDamaged, c.want, c.what, c.got)
		}
	}
	return nil
}
