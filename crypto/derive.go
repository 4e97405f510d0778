package crypto

import (
	"crypto/hkdf"
	"crypto/sha256"
	"fmt"
)

// Derive returns a 32-byte key for a purpose. The key stays the same as long as the keyring has its oldest KEK:
//
//	HKDF-SHA-256(oldest KEK, no salt, "meridian/derived/1/" || purpose)
//
// The caller must wipe the result. Derive returns [ErrKeyringClosed] if the keyring is closed.
func (k *Keyring) Derive(purpose Purpose) (Secret, error) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	if k.arena == nil {
		return nil, ErrKeyringClosed
	}
	derived, err := hkdf.Key(sha256.New, k.entries[0].raw, nil, "meridian/derived/1/"+string(purpose), KeyBytes)
	if err != nil {
		return nil, fmt.Errorf("crypto: derive a key: %w", err)
	}
	return derived, nil
}
