package crypto

import (
	"crypto/hkdf"
	"crypto/sha256"
	"fmt"
)

// Derive returns 32 bytes for a purpose, the same for as long as the keyring has its oldest KEK. The caller wipes them.
//
//	HKDF-SHA-256(that KEK, no salt, "meridian/derived/1/" || purpose)
//
// Error: [ErrKeyringClosed].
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
