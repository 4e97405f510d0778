package keys

import (
	"context"
	"errors"
	"fmt"

	"meridian/crypto"
	"meridian/store/seal"
)

// Generate creates the keyring of a new region. It returns the keyring wrapped under the root key, and the canary
// wrapped under the keyring. It first proves that the root key can unwrap the keyring again.
func Generate(
	ctx context.Context, root seal.Provider, region string, clusterID []byte,
) (wrapped seal.Wrapped, wrappedCanary []byte, err error) {
	ring, err := crypto.GenerateKeyring()
	if err != nil {
		return wrapped, nil, err
	}
	defer ring.Close()
	wrapped, err = wrapKeyring(ctx, root, ring, seal.KeyringAAD(region, clusterID))
	if err != nil {
		return wrapped, nil, err
	}
	wrappedCanary, err = ring.Wrap(canaryBinding(region, clusterID), []byte(canary))
	return wrapped, wrappedCanary, err
}

// wrapKeyring wraps a keyring under the root key and verifies the result by unwrapping it.
func wrapKeyring(ctx context.Context, provider seal.Provider, ring *crypto.Keyring, aad []byte) (seal.Wrapped, error) {
	plain := ring.Marshal()
	defer plain.Wipe()
	wrapped, err := provider.Wrap(ctx, plain, aad)
	if err != nil {
		return seal.Wrapped{}, fmt.Errorf("wrapping the keyring under the root key: %w", err)
	}
	unwrapped, err := provider.Unwrap(ctx, wrapped, aad)
	if err != nil {
		return seal.Wrapped{}, fmt.Errorf("unwrapping the keyring under the root key: %w", err)
	}
	defer unwrapped.Wipe()
	if !unwrapped.Equal(plain) {
		return seal.Wrapped{}, errors.New("cluster: unwrapping with the root key returned a different keyring than was wrapped")
	}
	return wrapped, nil
}
