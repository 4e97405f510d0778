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
// A keyring with a region secret always uses epoch 1, so that fingerprints outlast the KEKs. Any other keyring uses its
// current KEK. Fingerprint returns [ErrKeyringClosed] if the keyring is closed.
func (k *Keyring) Fingerprint(b Binding, material []byte) ([]byte, error) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	if k.arena == nil {
		return nil, ErrKeyringClosed
	}
	if k.secret != nil {
		return k.fingerprint(firstEpoch, b, material)
	}
	return k.fingerprint(k.currentKEK().epoch, b, material)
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
	computed, err := k.fingerprint(binary.BigEndian.Uint32(fingerprint[1:]), b, material)
	if err != nil {
		return false, err
	}
	return hmac.Equal(fingerprint, computed), nil
}

// fingerprintSecret returns the HKDF-Extract of an epoch's KEK, which the caller must wipe.
func (k *Keyring) fingerprintSecret(epoch uint32) (Secret, error) {
	if k.secret != nil && epoch == firstEpoch {
		return k.regionSecret()
	}
	e, found := k.findKEK(epoch)
	if !found {
		return nil, fmt.Errorf("%w: there is no KEK for epoch %d", ErrFingerprint, epoch)
	}
	return e.extract()
}

// fingerprint computes a fingerprint for an epoch. The caller must hold k.mu.
func (k *Keyring) fingerprint(epoch uint32, b Binding, material []byte) ([]byte, error) {
	secret, err := k.fingerprintSecret(epoch)
	if err != nil {
		return nil, err
	}
	defer secret.Wipe()
	derived, err := hkdf.Expand(sha256.New, secret, fingerprintDomain, sha256.Size)
	if err != nil {
		return nil, fmt.Errorf("crypto: derive a fingerprint's key: %w", err)
	}
	defer clear(derived)
	mac := hmac.New(sha256.New, derived)
	mac.Write(b.appendTo(nil, fingerprintDomain, fingerprintFormat, epoch))
	mac.Write(material)
	out := make([]byte, 0, FingerprintBytes)
	out = append(out, fingerprintFormat)
	out = binary.BigEndian.AppendUint32(out, epoch)
	return mac.Sum(out), nil
}
