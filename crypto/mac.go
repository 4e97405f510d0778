package crypto

import (
	"bytes"
	"crypto/hmac"
	"fmt"
	"hash"
	"sync"
)

// MACKey computes the HMACs of one key version. It is safe for concurrent use and is redacted when formatted.
type MACKey struct {
	states sync.Pool // of hash.Hash, which saves the key setup on each message
}

// NewMACKey returns the key for the material of a version of [KindMAC]. It copies material. It fails with [ErrAlgorithm],
// or if material has the wrong length.
func NewMACKey(a Algorithm, material []byte) (*MACKey, error) {
	if a.Kind() != KindMAC {
		return nil, fmt.Errorf("%w: %v computes no MACs", ErrAlgorithm, a)
	}
	if low, high := a.materialRange(); len(material) < low || len(material) > high {
		return nil, fmt.Errorf("crypto: %v needs a key of %d to %d bytes, not %d", a, low, high, len(material))
	}
	secret := bytes.Clone(material)
	k := new(MACKey)
	k.states.New = func() any { return hmac.New(a.info().macHash.New, secret) }
	return k, nil
}

// Format implements [fmt.Formatter] and redacts the key.
func (k *MACKey) Format(f fmt.State, _ rune) { redact(f) }

// Sum appends the MAC of a message to dst. The MAC has [Algorithm.MaterialBytes] bytes.
func (k *MACKey) Sum(dst, message []byte) []byte {
	state := k.states.Get().(hash.Hash)
	defer k.states.Put(state)
	defer state.Reset()
	state.Write(message)
	return state.Sum(dst)
}
