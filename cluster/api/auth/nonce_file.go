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

// The file of nonces is there from a clean stop to the next start, and for that start alone: a process between them would
// have answered requests that the file does not know. It holds a magic, the number of that process, the hash key, the floor in
// Unix seconds, 12 bytes for each live nonce (its hash and its last second), and the SHA-256 of all that. Numbers are
// little-endian.
const (
	nonceMagic    = "MDNONCE3"
	nonceHeadSize = len(nonceMagic) + 8 + 16 + 8
	nonceSlotSize = 12
)

var errNonceFile = errors.New("the file of nonces is damaged, of another version, or not of the process before this one")

// replaceDurably puts what write writes in the place of a file, which is whole or not there.
func replaceDurably(path string, write func(*os.File) error) error {
	fresh := path + ".new"
	file, err := os.OpenFile(fresh, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(write(file), file.Sync(), file.Close()); err != nil {
		return errors.Join(err, os.Remove(fresh))
	}
	return errors.Join(os.Rename(fresh, path), durable.SyncDir(filepath.Dir(path)))
}

// encode writes the live nonces.
func (g *Nonces) encode(w io.Writer, now time.Time) error {
	sum := sha256.New()
	out := bufio.NewWriterSize(io.MultiWriter(w, sum), 1<<20)
	head := append(binary.LittleEndian.AppendUint64([]byte(nonceMagic), g.Process+1), g.hashKey[:]...)
	floor := max(g.floor(now), now.Unix()-windowSeconds) // what is over is left out
	_, _ = out.Write(binary.LittleEndian.AppendUint64(head, uint64(floor)))
	for i := range g.tables {
		for s := range g.tables[i].live(now.Unix()) {
			b := binary.LittleEndian.AppendUint64(out.AvailableBuffer(), s.hash())
			_, _ = out.Write(binary.LittleEndian.AppendUint32(b, s.end))
		}
	}
	if err := out.Flush(); err != nil { // the first error of any write
		return err
	}
	_, err := w.Write(sum.Sum(nil))
	return err
}

// decode fills a new guard.
func (g *Nonces) decode(data []byte) error {
	end := len(data) - sha256.Size
	if end < nonceHeadSize || (end-nonceHeadSize)%nonceSlotSize != 0 || string(data[:len(nonceMagic)]) != nonceMagic {
		return errNonceFile
	}
	if sum := sha256.Sum256(data[:end]); !bytes.Equal(sum[:], data[end:]) {
		return errNonceFile
	}
	if binary.LittleEndian.Uint64(data[len(nonceMagic):]) != g.Process {
		return errNonceFile
	}
	copy(g.hashKey[:], data[len(nonceMagic)+8:])
	g.dropped = int64(binary.LittleEndian.Uint64(data[nonceHeadSize-8:]))
	var counts [len(g.tables)]int
	nonces := data[nonceHeadSize:end]
	for b := range slices.Chunk(nonces, nonceSlotSize) {
		s := decodeSlot(b)
		if s.end == 0 {
			return errNonceFile
		}
		counts[s.table()]++
	}
	for i, n := range counts {
		g.tables[i] = newNonceTable(n) // at once: slots come in the order of their hashes, and would crowd one that grows
	}
	for b := range slices.Chunk(nonces, nonceSlotSize) {
		s := decodeSlot(b)
		g.tables[s.table()].add(s)
		g.all.add(int64(s.end))
	}
	return nil
}

func decodeSlot(b []byte) nonceSlot {
	return newNonceSlot(binary.LittleEndian.Uint64(b), int64(binary.LittleEndian.Uint32(b[8:])))
}

// removeDurably removes files of one folder, and what replaceDurably may have left of new ones. They stay away if the power
// goes.
func removeDurably(paths ...string) error {
	for _, path := range paths {
		for _, name := range []string{path, path + ".new"} {
			if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return durable.SyncDir(filepath.Dir(paths[0]))
}
