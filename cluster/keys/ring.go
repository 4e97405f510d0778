package keys

import (
	"meridian/crypto"
	"meridian/store"
)

// Ring is a region's keyring: either a running node's Material, or a crypto.Keyring that a CLI command has unwrapped.
type Ring interface {
	Wrap(b crypto.Binding, material []byte) ([]byte, error)
	Unwrap(b crypto.Binding, wrapped []byte) (crypto.Secret, error)
	Fingerprint(b crypto.Binding, material []byte) ([]byte, error)
	SameMaterial(b crypto.Binding, fingerprint, material []byte) (bool, error)
}

type unwrapper interface {
	Unwrap(b crypto.Binding, wrapped []byte) (crypto.Secret, error)
}

// Rewrap returns a wrapped secret under the ring's current KEK, or crypto.ErrUnwrap.
func Rewrap(ring Ring, s store.WrappedSecret) ([]byte, error) {
	plaintext, err := ring.Unwrap(s.Binding, *s.Wrapped)
	if err != nil {
		return nil, err
	}
	defer plaintext.Wipe()
	return ring.Wrap(s.Binding, plaintext)
}
