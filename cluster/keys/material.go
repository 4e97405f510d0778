package keys

import (
	"errors"
	"sync/atomic"

	"meridian/crypto"
	"meridian/store"
)

// ErrSealed: the keyring is not open on this node.
var ErrSealed = errors.New("cluster: the node is sealed")

// Material is the region's key material as far as it can be used now.
type Material struct {
	region  string
	ciphers *ciphers
	ring    atomic.Pointer[crypto.Keyring] // nil: the node is sealed
}

// Sealed reports whether the keyring is not open.
func (m *Material) Sealed() bool { return m.ring.Load() == nil }

// Has reports whether a version of a key is ready to use.
func (m *Material) Has(key crypto.KeyID) bool {
	_, ok := m.ciphers.cache.GetIfPresent(key)
	return ok
}

// Cipher returns a version of k, a symmetric key which was read from v, ready to
// use. Errors: ErrSealed, store.ErrVersionNotFound, crypto.ErrNotApproved.
func (m *Material) Cipher(v *store.View, k *store.Key, version crypto.VersionID) (crypto.Cipher, error) {
	ring, err := m.openRing()
	if err != nil {
		return nil, err
	}
	return m.ciphers.cipher(ring, v, k.ID, version)
}

// PrivateKey returns a version of k, an asymmetric key which was read from v,
// ready to use. Errors: as of Cipher.
func (m *Material) PrivateKey(v *store.View, k *store.Key, version crypto.VersionID) (*crypto.PrivateKey, error) {
	ring, err := m.openRing()
	if err != nil {
		return nil, err
	}
	return m.ciphers.privateKey(ring, v, k.ID, version)
}

// Wrap seals key material under the region's current KEK. Error: ErrSealed.
func (m *Material) Wrap(b crypto.Binding, material []byte) ([]byte, error) {
	return withRing(m, func(ring *crypto.Keyring) ([]byte, error) { return ring.Wrap(b, material) })
}

// Unwrap opens what Wrap sealed for the same place. The caller wipes it. Errors:
// ErrSealed, crypto.ErrUnwrap.
func (m *Material) Unwrap(b crypto.Binding, wrapped []byte) (crypto.Secret, error) {
	return withRing(m, func(ring *crypto.Keyring) (crypto.Secret, error) { return ring.Unwrap(b, wrapped) })
}

// SelfCheck proves that material, as Wrap sealed it, does what it is for. No
// version may become the primary one before. Errors: ErrSealed, and those of
// crypto.Keyring.SelfCheck.
func (m *Material) SelfCheck(b crypto.Binding, wrapped []byte) error {
	_, err := withRing(m, func(ring *crypto.Keyring) (any, error) { return nil, ring.SelfCheck(b, wrapped) })
	return err
}

// Fingerprint returns what SameMaterial recognises material by. Error: ErrSealed.
func (m *Material) Fingerprint(b crypto.Binding, material []byte) ([]byte, error) {
	return withRing(m, func(ring *crypto.Keyring) ([]byte, error) { return ring.Fingerprint(b, material) })
}

// SameMaterial says whether a fingerprint is that of the material at the same
// place. Errors: ErrSealed, crypto.ErrFingerprint.
func (m *Material) SameMaterial(b crypto.Binding, fingerprint, material []byte) (bool, error) {
	return withRing(m, func(ring *crypto.Keyring) (bool, error) { return ring.SameMaterial(b, fingerprint, material) })
}

// Derive returns the region's key for a purpose. The caller wipes it. Error: ErrSealed.
func (m *Material) Derive(purpose crypto.Purpose) (crypto.Secret, error) {
	return withRing(m, func(ring *crypto.Keyring) (crypto.Secret, error) { return ring.Derive(purpose) })
}

// withRing uses the open keyring. One that is closed meanwhile is sealed as well.
func withRing[T any](m *Material, use func(*crypto.Keyring) (T, error)) (result T, err error) {
	ring, err := m.openRing()
	if err != nil {
		return result, err
	}
	result, err = use(ring)
	if errors.Is(err, crypto.ErrKeyringClosed) {
		err = ErrSealed
	}
	return result, err
}

// ring returns the open keyring, or ErrSealed.
func (m *Material) openRing() (*crypto.Keyring, error) {
	if ring := m.ring.Load(); ring != nil {
		return ring, nil
	}
	return nil, ErrSealed
}
