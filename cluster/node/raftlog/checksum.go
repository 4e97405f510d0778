package raftlog

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
	bolterrors "go.etcd.io/bbolt/errors"
)

// ErrLogCorrupt means that an entry or value read from the Raft log differs from the one that was written.
var ErrLogCorrupt = errors.New("cluster: the Raft log is corrupt")

// checksumBytes is the length of the checksum, a truncated SHA-256, that follows each value and each entry's data.
const checksumBytes = 8

// checksumLog appends a checksum to every entry and stable value, and verifies it on each read. bbolt checksums only
// its meta pages, and a leader would otherwise replicate a corrupt entry to healthy nodes.
type checksumLog struct{ logBackend }

// entryChecksum covers every field of an entry that Raft relies on. data is the entry's data without a checksum.
func entryChecksum(entry *raft.Log, data []byte) []byte {
	var header [33]byte
	binary.BigEndian.PutUint64(header[0:], entry.Index)
	binary.BigEndian.PutUint64(header[8:], entry.Term)
	header[16] = byte(entry.Type)
	binary.BigEndian.PutUint64(header[17:], uint64(len(data)))
	binary.BigEndian.PutUint64(header[25:], uint64(len(entry.Extensions)))
	h := sha256.New()
	h.Write(header[:])
	h.Write(data)
	h.Write(entry.Extensions)
	return h.Sum(nil)[:checksumBytes]
}

// valueChecksum covers a stable value and its key.
func valueChecksum(key, value []byte) []byte {
	var header [8]byte
	binary.BigEndian.PutUint64(header[:], uint64(len(key)))
	h := sha256.New()
	h.Write(header[:])
	h.Write(key)
	h.Write(value)
	return h.Sum(nil)[:checksumBytes]
}

func (c checksumLog) StoreLog(entry *raft.Log) error { return c.StoreLogs([]*raft.Log{entry}) }

// StoreLogs appends the checksums to copies of the entries, because Raft keeps using the originals.
func (c checksumLog) StoreLogs(entries []*raft.Log) error {
	stored := make([]*raft.Log, len(entries))
	for i, entry := range entries {
		copied := *entry
		copied.Data = append(bytes.Clone(entry.Data), entryChecksum(entry, entry.Data)...)
		stored[i] = &copied
	}
	return c.logBackend.StoreLogs(stored)
}

func (c checksumLog) GetLog(index uint64, entry *raft.Log) error {
	switch err := c.logBackend.GetLog(index, entry); {
	case IsMissing(err), errors.Is(err, bolterrors.ErrDatabaseNotOpen):
		return err
	case err != nil: // the read is from memory, so only decoding can have failed
		return fmt.Errorf("%w: entry %d: %w; %s", ErrLogCorrupt, index, err, RecoveryAdvice)
	}
	dataLen := len(entry.Data) - checksumBytes
	if dataLen < 0 || entry.Index != index ||
		!bytes.Equal(entry.Data[dataLen:], entryChecksum(entry, entry.Data[:dataLen])) {
		return fmt.Errorf("%w: entry %d; %s", ErrLogCorrupt, index, RecoveryAdvice)
	}
	entry.Data = entry.Data[:dataLen:dataLen]
	return nil
}

func (c checksumLog) Set(key, value []byte) error {
	return c.logBackend.Set(key, append(bytes.Clone(value), valueChecksum(key, value)...))
}

func (c checksumLog) Get(key []byte) ([]byte, error) {
	stored, err := c.logBackend.Get(key)
	if err != nil {
		return nil, err
	}
	value, ok := verifyValue(key, stored)
	if !ok {
		return nil, fmt.Errorf("%w: value %q; %s", ErrLogCorrupt, key, RecoveryAdvice)
	}
	return value, nil
}

// verifyValue returns a stored value without its checksum, or false if the checksum is wrong.
func verifyValue(key, stored []byte) ([]byte, bool) {
	dataLen := len(stored) - checksumBytes
	if dataLen < 0 || !bytes.Equal(stored[dataLen:], valueChecksum(key, stored[:dataLen])) {
		return nil, false
	}
	return stored[:dataLen:dataLen], true
}

func (c checksumLog) SetUint64(key []byte, value uint64) error {
	return c.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

func (c checksumLog) GetUint64(key []byte) (uint64, error) {
	value, err := c.Get(key)
	if err != nil {
		return 0, err
	}
	if len(value) != 8 {
		return 0, fmt.Errorf("%w: value %q of %d bytes, want 8", ErrLogCorrupt, key, len(value))
	}
	return binary.BigEndian.Uint64(value), nil
}
