package auth

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"time"
)

// legacyPath returns the path of the first release's nonce file.
func (g *Nonces) legacyPath() string { return filepath.Join(filepath.Dir(g.Path), "nonces") }

// writeLegacyFile writes a nonce file in the first release's format, in case the node is downgraded. The file has no
// nonces, only a floor: requests dated before it may have been served. Without the file, that release rejects
// cryptographic requests for a second or two after it starts, with an error that clients do not retry. This code can be
// removed when no region can be downgraded to that release any more.
//
// The first release maps the file into memory, so numbers are in the host's byte order and the header has the kernel's
// boot id.
func (g *Nonces) writeLegacyFile(now time.Time) error {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return err // outside Linux, the first release trusts no nonce file
	}
	return replaceDurably(g.legacyPath(), func(file *os.File) error {
		_, err := file.Write(encodeLegacyFile(g.hashKey, bytes.TrimSpace(boot), now.Unix()+1))
		return err
	})
}

const (
	legacyFileSize   = 32 << 10
	legacyTableCount = 512 // each table has four numbers, which are zero if it is unused
	legacyBootIDSize = 40
)

// encodeLegacyFile returns the contents of a legacy nonce file that has a header, its checksum and no tables.
func encodeLegacyFile(hashKey [16]byte, boot []byte, floor int64) []byte {
	id := make([]byte, legacyBootIDSize)
	copy(id, boot)
	sum := uint64(legacyTableCount)
	add := func(x uint64) { sum = mix(sum ^ x) }
	for words := append(hashKey[:], id...); len(words) > 0; words = words[8:] {
		add(binary.NativeEndian.Uint64(words))
	}
	add(uint64(floor))
	for range 3 * legacyTableCount {
		add(0)
	}
	b := append([]byte("MDNONCE2"), hashKey[:]...)
	b = append(b, id...)
	b = binary.NativeEndian.AppendUint64(b, uint64(floor))
	b = binary.NativeEndian.AppendUint64(b, uint64(floor)) // the latest request timestamp
	b = binary.NativeEndian.AppendUint64(b, sum)
	return append(b, make([]byte, legacyFileSize-len(b))...)
}

// mix is the finalizer of SplitMix64.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
