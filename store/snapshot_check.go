package store

import (
	"context"
	"fmt"
	"io"
	"math"

	"google.golang.org/protobuf/proto"

	"meridian/store/boltfile"
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// CheckSnapshot verifies a snapshot's checksum, and the state in it as [Store.Check] would, without making a copy. The
// checksum alone proves little, because [View.Persist] copies damaged pages too. CheckSnapshot returns ErrSnapshot,
// ErrCorrupt, ErrFeatureLevel, or the error of ctx or r.
func CheckSnapshot(ctx context.Context, r io.ReaderAt) error {
	discard := struct{ io.Writer }{io.Discard} // its ReadFrom would make four times as many system calls
	trailer, err := readSnapshot(io.NewSectionReader(r, 0, math.MaxInt64), discard)
	if err != nil {
		return err
	}
	state := new(storepb.StateRecord)
	pages, err := loadSnapshotMeta(r, record.MetaState, state)
	if err != nil {
		return err
	}
	if state.Format > fileFormat || trailer.FeatureLevel > FeatureLevel {
		return fmt.Errorf("%w: file format %d, feature level %d", ErrFeatureLevel, state.Format, trailer.FeatureLevel)
	}
	missing := map[string]record.Bucket{}
	for id := range record.NumBuckets {
		missing[id.Name()] = id
	}
	var verifier recordVerifier
	var bucket record.Bucket
	var isKnown bool
	err = pages.Walk(ctx, func(name, key, value []byte) error {
		if key == nil {
			bucket, isKnown = missing[string(name)]
			delete(missing, string(name))
			verifier.last = Record{} // the file orders buckets by name, not by id
		} else if isKnown {
			return verifier.add(Record{bucket, key, value})
		}
		return nil
	})
	if err != nil {
		return asCorrupt(err)
	}
	for name, id := range missing {
		if id != record.ImportTokens { // see addMissingBuckets
			return corruptf("no bucket %s", name)
		}
	}
	return verifier.check(state)
}

// SnapshotConfiguration is [View.Configuration] for the state in a snapshot. It reads only a few pages.
func SnapshotConfiguration(r io.ReaderAt) (index uint64, data []byte, err error) {
	c := new(storepb.ConfigurationRecord)
	_, err = loadSnapshotMeta(r, record.MetaConfiguration, c)
	return c.Index, c.Data, err
}

// loadSnapshotMeta decodes a record of the Meta bucket into m, if it exists, and returns the snapshot's pages.
func loadSnapshotMeta(r io.ReaderAt, wanted []byte, m proto.Message) (*boltfile.Pages, error) {
	size, err := readHeader(io.NewSectionReader(r, 0, int64(snapshotHeaderBytes)))
	if err != nil {
		return nil, err
	}
	if _, err := SnapshotIndex(r); err != nil { // the file must really have that size
		return nil, err
	}
	pages, err := boltfile.ReadPages(io.NewSectionReader(r, int64(snapshotHeaderBytes), int64(size)))
	if err != nil {
		return nil, asCorrupt(err)
	}
	meta := table{id: record.Meta}
	err = pages.WalkBucket(record.Meta.Name(), func(_, key, value []byte) error {
		if key == nil {
			return nil
		}
		message, _, err := meta.verify(key, value)
		if err != nil || string(key) != string(wanted) {
			return err
		}
		return meta.decode(key, message, m)
	})
	return pages, asCorrupt(err)
}
