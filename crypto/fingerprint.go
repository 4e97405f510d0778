package crypto

import (
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
)

// ErrFingerprint means that a fingerprint is malformed, or names an epoch that the keyring does not have.
var ErrFingerprint = errors.New("crypto: not a fingerprint of this keyring")

const (
	fingerprintFormat      = 1
	fingerprintHeaderBytes = 1 + 4
	fingerprintDomain      = "meridian/fingerprint/1"

	// FingerprintBytes is the length of a fingerprint.
	FingerprintBytes = fingerprintHeaderBytes + sha256.Size
)

// Fingerprint returns a keyed hash of key material, with which [Keyring.SameMaterial] recognizes the material when it
// is imported again. Without the keyring, a fingerprint reveals nothing about the material.
//
//	format (1 byte, 0x01) || u32(epoch) || HMAC-SHA-256(key, binding || material)
//	key     = HKDF-SHA-256(KEK of the epoch, no salt, "meridian/fingerprint/1")
//	binding = b, encoded as for a wrapped secret but with the domain "meridian/fingerprint/1"
//
// Fingerprint uses the current KEK. It returns [ErrKeyringClosed] if the keyring is closed.
func (k *Keyring) Fingerprint(b Binding, material []byte) ([]byte, error) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	if k.arena == nil {
		return nil, ErrKeyringClosed
	}
	return k.entries[len(k.entries)-1].fingerprint(b, material)
}

// SameMaterial reports whether fingerprint belongs to material and the binding b, under any epoch of the keyring. The
// comparison takes constant time. It can fail with [ErrFingerprint] or [ErrKeyringClosed].
func (k *Keyring) SameMaterial(b Binding, fingerprint, material []byte) (bool, error) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	if k.arena == nil {
		return false, ErrKeyringClosed
	}
	if len(fingerprint) != FingerprintBytes || fingerprint[0] != fingerprintFormat {
		return false, fmt.Errorf("%w: its format is unknown", ErrFingerprint)
	}
	epoch := binary.BigEndian.Uint32(fingerprint[1:])
	e, found := k.findKEK(epoch)
	if !found {
		return false, fmt.Errorf("%w: there is no KEK for epoch %d", ErrFingerprint, epoch)
	}
	computed, err := e.fingerprint(b, material)
	if err != nil {
		return false, err
	}
	return hmac.Equal(fingerprint, computed), nil
}

// fingerprint returns the format byte, the KEK's epoch and an HMAC-SHA256 of the binding and the material, under a key
// derived from the KEK.
func (e kek) fingerprint(b Binding, material []byte) ([]byte, error) {
	derived, err := hkdf.Key(sha256.New, e.raw, nil, fingerprintDomain, sha256.Size)
	if err != nil {
		return nil, fmt.Errorf("crypto: derive a fingerprint's key: %w", err)
	}
	defer clear(derived)
	mac := hmac.New(sha256.New, derived)
	mac.Write(b.appendTo(nil, fingerprintDomain, fingerprintFormat, e.epoch))
	mac.Write(material)
	out := make([]byte, 0, FingerprintBytes)
	out = append(out, fingerprintFormat)
	out = binary.BigEndian.AppendUint32(out, e.epoch)
	return mac.Sum(out), nil
}
