package auth

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"time"
)

// olderPath is where the first release keeps its nonces.
func (g *Nonces) olderPath() string { return filepath.Join(filepath.Dir(g.Path), "nonces") }

// saveForOlder leaves what the first release takes for its own file of nonces: no nonce, and that requests dated before floor may have been used. Without it that build refuses use of keys for a second or two after its
// start, with an error that clients do not repeat. It can go with the last region that may go back to that release.
//
// That file is a memory map: numbers are in the byte order of the host, and a head says which run of its kernel it is of.
func (g *Nonces) saveForOlder(now time.Time) error {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return err // elsewhere than on Linux that build trusts no file
	}
	return replaceDurably(g.olderPath(), func(file *os.File) error {
		_, err := file.Write(olderNonces(g.hashKey, bytes.TrimSpace(boot), now.Unix()+1))
		return err
	})
}

const (
	olderNonceSize = 32 << 10
	olderNonceRows = 512 // each of four numbers; zeros: no table
	olderBootBytes = 40
)

func olderNonces(hashKey [16]byte, boot []byte, floor int64) []byte {
	id := make([]byte, olderBootBytes)
	copy(id, boot)
	sum := uint64(olderNonceRows)
	add := func(x uint64) { sum = mix(sum ^ x) }
	for words := append(hashKey[:], id...); len(words) > 0; words = words[8:] {
		add(binary.NativeEndian.Uint64(words))
	}
	add(uint64(floor))
	for range 3 * olderNonceRows {
		add(0)
	}
	b := append([]byte("MDNONCE2"), hashKey[:]...)
	b = append(b, id...)
	b = binary.NativeEndian.AppendUint64(b, uint64(floor))
	b = binary.NativeEndian.AppendUint64(b, uint64(floor)) // the latest date of a request
	b = binary.NativeEndian.AppendUint64(b, sum)
	return append(b, make([]byte, olderNonceSize-len(b))...)
}

// mix is the finalizer of SplitMix64.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
