package storetest

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"go.etcd.io/bbolt"
	"google.golang.org/protobuf/proto"

	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// NewerFormatSnapshot returns a copy of a snapshot with its file format incremented, as a newer build would write it.
// It creates a scratch file in dir.
func NewerFormatSnapshot(snapshot []byte, dir string) ([]byte, error) {
	const headerBytes = 16 // the 8-byte magic and the database length
	end := headerBytes + int(binary.BigEndian.Uint64(snapshot[8:]))
	trailer := new(storepb.SnapshotTrailer)
	if err := proto.Unmarshal(snapshot[end+4:len(snapshot)-sha256.Size], trailer); err != nil {
		return nil, fmt.Errorf("storetest: %w", err)
	}
	path := filepath.Join(dir, "later.db")
	if err := os.WriteFile(path, snapshot[headerBytes:end], 0o600); err != nil {
		return nil, err
	}
	if err := raiseFormat(path); err != nil {
		return nil, fmt.Errorf("storetest: %w", err)
	}
	database, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	trailer.DatabaseBytes = uint64(len(database))
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(trailer)
	if err != nil {
		return nil, err
	}
	newer := binary.BigEndian.AppendUint64(snapshot[:8:8], uint64(len(database)))
	newer = append(newer, database...)
	newer = append(binary.BigEndian.AppendUint32(newer, uint32(len(encoded))), encoded...)
	sum := sha256.Sum256(newer)
	return append(newer, sum[:]...), nil
}

// raiseFormat increments the format in the state record of the file at path.
func raiseFormat(path string) error {
	db, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		return err
	}
	return errors.Join(db.Update(func(tx *bbolt.Tx) error {
		state := new(storepb.StateRecord)
		if err := load(tx, record.Meta, record.MetaState, state); err != nil {
			return err
		}
		state.Format++
		return putState(tx, state)
	}), db.Close())
}

func putState(tx *bbolt.Tx, state *storepb.StateRecord) error {
	message, err := proto.Marshal(state)
	if err != nil {
		return err
	}
	value, _ := record.AppendChecksum(record.Meta, record.MetaState, message)
	return bucket(tx, record.Meta).Put(record.MetaState, value)
}
