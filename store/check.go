package store

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"

	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// Check verifies the whole state: every record's checksum, the state hash, the counters, and bbolt's page structure. It
// takes seconds for a million keys and runs concurrently with reads and writes. It returns ErrCorrupt or the context's
// error.
func (s *Store) Check(ctx context.Context) error { return s.CheckPaced(ctx, io.Discard) }

// CheckPaced is like Check, and writes the keys and values that it reads to pace, which can slow it down.
func (s *Store) CheckPaced(ctx context.Context, pace io.Writer) error {
	s.writeMu.Lock() // a view knows its free list only if no write commits while it is opened
	v, err := s.Snapshot()
	s.writeMu.Unlock()
	if err != nil {
		return err
	}
	defer v.Close()
	return v.check(ctx, pace)
}

// CheckRecords verifies the checksums, the state hash and the counters. Unlike Check, it skips bbolt's page structure.
func (s *Store) CheckRecords(ctx context.Context) error {
	v, err := s.Snapshot()
	if err != nil {
		return err
	}
	defer v.Close()
	return v.checkRecords(ctx)
}

// Size returns the size of the database in bytes, up to its last page. The file itself can be longer.
func (s *Store) Size() (int64, error) {
	v, err := s.View()
	if err != nil {
		return 0, err
	}
	defer v.Close()
	return v.tx.Size(), nil
}

// reportProgress returns a function that writes a record to pace, and fails once ctx is done.
func reportProgress(ctx context.Context, pace io.Writer) func(key, value []byte) error {
	return func(key, value []byte) error {
		_, errKey := pace.Write(key)
		_, errValue := pace.Write(value)
		return cmp.Or(errKey, errValue, ctx.Err())
	}
}

// check verifies the page structure and the records.
func (v *View) check(ctx context.Context, pace io.Writer) error {
	progress := reportProgress(ctx, pace)
	if err := v.pages.Walk(ctx, func(_, key, value []byte) error { return progress(key, value) }); err != nil {
		return asCorrupt(err)
	}
	return v.forEachRecord(func(r Record) error { return progress(r.key, r.value) })
}

// checkRecords verifies every record, and stops early if ctx is canceled.
func (v *View) checkRecords(ctx context.Context) error {
	return v.forEachRecord(func(Record) error { return ctx.Err() })
}

// forEachRecord verifies each record and passes it to f, in bucket and key order. At the end it verifies the state hash
// and the counters. f must not panic, because a panic would be reported as corruption.
func (v *View) forEachRecord(f func(Record) error) error {
	return catchCorruption(func() error {
		var verifier recordVerifier
		for id := range record.NumBuckets {
			t, err := v.table(id)
			if err != nil {
				return err
			}
			c := t.forwardCursor()
			key, value, err := c.seek(nil)
			for ; key != nil; key, value, err = c.next() {
				r := Record{id, key, value}
				if err := verifier.add(r); err != nil {
					return err
				}
				if err := f(r); err != nil {
					return err
				}
			}
			if err != nil {
				return err
			}
		}
		return verifier.check(v.state)
	})
}

// A recordVerifier accumulates the hash and the per-bucket counts of a state's records, which must be added in order.
type recordVerifier struct {
	hash   record.Digest
	counts [record.NumBuckets]uint64
	last   Record
}

// add verifies a record's checksum and order, and includes the record in the counts and the hash.
func (t *recordVerifier) add(r Record) error {
	_, digest, err := table{id: r.bucket}.verify(r.key, r.value)
	if err != nil {
		return err
	}
	if r.Compare(t.last) <= 0 {
		return corruptf("%s record %x is out of order", r.bucket.Name(), r.key)
	}
	t.last = Record{bucket: r.bucket, key: append(t.last.key[:0], r.key...)}
	t.counts[r.bucket]++
	if r.bucket != record.Meta {
		t.hash.Toggle(digest)
	}
	return nil
}

// check compares the hash and the counters in the state record with those of the records that were added.
func (t *recordVerifier) check(state *storepb.StateRecord) error {
	if !bytes.Equal(t.hash[:], state.StateHash) {
		return corruptf("state hash mismatch")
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
		{"expiries", state.Nonces + state.OrderedNonces + state.Results + state.ImportTokens, counts[record.Expiry]},
	} {
		if c.want != c.got {
			return fmt.Errorf("%w: %d %s, counted %d", ErrCorrupt, c.want, c.what, c.got)
		}
	}
	return nil
}
