package auth

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"meridian/store/durable"
)

// The nonce file exists only from a clean shutdown to the next start, and is valid only for that start: any process in
// between would have served requests that the file does not list. Its format, with little-endian numbers, is
//
//	magic     8
//	process   8   the number of the process that may read the file
//	hash key  16
//	floor     8   Unix seconds
//	nonces    12 each: the hash (8) and the expiry in Unix seconds (4)
//	checksum  32  SHA-256 of all of the above
const (
	nonceMagic      = "MDNONCE3"
	nonceHeaderSize = len(nonceMagic) + 8 + 16 + 8
	nonceSlotSize   = 12
)

var errNonceFile = errors.New(
	"the nonce file is corrupt, has a different version, or was not written by the previous process")

// encode writes the unexpired nonces in the format of the nonce file, for the next process only. g.mu must be held.
func (g *Nonces) encode(w io.Writer, now time.Time) error {
	sum := sha256.New()
	out := bufio.NewWriterSize(io.MultiWriter(w, sum), 1<<20)
	header := append(binary.LittleEndian.AppendUint64([]byte(nonceMagic), g.Process+1), g.hashKey[:]...)
	floor := max(g.floor(now), now.Unix()-windowSeconds) // expired nonces are omitted
	_, _ = out.Write(binary.LittleEndian.AppendUint64(header, uint64(floor)))
	for i := range g.tables {
		for s := range g.tables[i].live(now.Unix()) {
			b := binary.LittleEndian.AppendUint64(out.AvailableBuffer(), s.hash())
			_, _ = out.Write(binary.LittleEndian.AppendUint32(b, s.expiry))
		}
	}
	if err := out.Flush(); err != nil { // reports the first error of any write
		return err
	}
	_, err := w.Write(sum.Sum(nil))
	return err
}

// decode loads a nonce file into g, which must be empty. After an error, g must be discarded.
func (g *Nonces) decode(data []byte) error {
	end := len(data) - sha256.Size
	validLength := end >= nonceHeaderSize && (end-nonceHeaderSize)%nonceSlotSize == 0
	if !validLength || string(data[:len(nonceMagic)]) != nonceMagic {
		return errNonceFile
	}
	if sum := sha256.Sum256(data[:end]); !bytes.Equal(sum[:], data[end:]) {
		return errNonceFile
	}
	if binary.LittleEndian.Uint64(data[len(nonceMagic):]) != g.Process {
		return errNonceFile
	}
	copy(g.hashKey[:], data[len(nonceMagic)+8:])
	g.droppedBefore = int64(binary.LittleEndian.Uint64(data[nonceHeaderSize-8:]))
	var counts [len(g.tables)]int
	nonces := data[nonceHeaderSize:end]
	for b := range slices.Chunk(nonces, nonceSlotSize) {
		s := decodeSlot(b)
		if s.expiry == 0 {
			return errNonceFile
		}
		counts[s.tableIndex()]++
	}
	for i, n := range counts {
		// Allocate the final size up front. The slots arrive in hash order and would cluster in a growing table.
		g.tables[i] = newNonceTable(n)
	}
	for b := range slices.Chunk(nonces, nonceSlotSize) {
		s := decodeSlot(b)
		g.tables[s.tableIndex()].add(s)
		g.total.add(int64(s.expiry))
	}
	return nil
}

func decodeSlot(b []byte) nonceSlot {
	return newNonceSlot(binary.LittleEndian.Uint64(b), int64(binary.LittleEndian.Uint32(b[8:])))
}

// removeDurably removes one or more files of one directory, and any temporary files of their interrupted writes.
// A missing file is not an error. It syncs the directory so that the files do not reappear after a power loss.
func removeDurably(paths ...string) error {
	for _, path := range paths {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := durable.RemoveTempFilesOf(path); err != nil {
			return err
		}
	}
	return durable.SyncDir(filepath.Dir(paths[0]))
}
