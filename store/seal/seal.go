package seal

import (
	"context"
	"encoding/binary"
	"errors"

	"meridian/crypto"
)

var (
	// ErrOtherProvider means that the data was wrapped by a different kind of provider.
	ErrOtherProvider = errors.New("seal: wrapped by another kind of provider")
	// ErrOtherKey means that the data was wrapped by a different root key.
	ErrOtherKey = errors.New("seal: wrapped under another root key")
	// ErrUnwrap means that the wrapped data was modified or belongs to another region.
	ErrUnwrap = errors.New("seal: cannot unwrap with this root key: the data was modified or belongs to a different context")
	// ErrClosed means that the provider was closed.
	ErrClosed = errors.New("seal: the root key is closed")
)

// Provider wraps and unwraps data with a root key that it holds itself or that a remote service holds. It is safe for
// concurrent use.
type Provider interface {
	// Name returns the kind of provider, such as "file".
	Name() string
	// Wrap encrypts plaintext with the root key and binds it to aad.
	Wrap(ctx context.Context, plaintext crypto.Secret, aad []byte) (Wrapped, error)
	// Unwrap decrypts the output of Wrap, given the same aad. The caller must wipe the result. Any provider can return
	// ErrOtherProvider, ErrOtherKey, ErrUnwrap or ErrClosed. A remote provider can also return its own errors, which
	// may be temporary.
	Unwrap(ctx context.Context, w Wrapped, aad []byte) (crypto.Secret, error)
	// Close discards the root key.
	Close() error
}

// Wrapped is data that a root key has encrypted. It is stored with the region's data.
type Wrapped struct {
	Provider   string // the provider's Name
	KeyID      string // the provider's id for the root key or root key version
	Ciphertext []byte
}

// keyringDomain separates the AAD of keyrings from every other use of a root key.
const keyringDomain = "meridian/seal/keyring/1"

// KeyringAAD returns the additional data that binds a wrapped keyring to its region and cluster:
//
//	"meridian/seal/keyring/1" || u32(len) || region || u32(len) || cluster id
func KeyringAAD(region string, clusterID []byte) []byte {
	aad := []byte(keyringDomain)
	aad = binary.BigEndian.AppendUint32(aad, uint32(len(region)))
	aad = append(aad, region...)
	aad = binary.BigEndian.AppendUint32(aad, uint32(len(clusterID)))
	return append(aad, clusterID...)
}
