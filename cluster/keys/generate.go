package keys

import (
	"context"
	"errors"
	"fmt"

	"meridian/crypto"
	"meridian/crypto/seal"
)

// Generate makes the keyring of a new region, wrapped under the root key, and the canary that it seals. The root key is tried
// with wrap and unwrap before anybody relies on it.
func (k *Keeper) Generate(ctx context.Context, clusterID []byte) (wrapped seal.Wrapped, sealed []byte, err error) {
	if k.cfg.Seal == nil {
		return wrapped, nil, fmt.Errorf("%w: making the region needs a root key", ErrSealed)
	}
	ring, err := crypto.GenerateKeyring()
	if err != nil {
		return wrapped, nil, err
	}
	defer ring.Close()
	wrapped, err = wrapKeyring(ctx, k.cfg.Seal, ring, seal.KeyringAAD(k.cfg.Region, clusterID))
	if err != nil {
		return wrapped, nil, err
	}
	sealed, err = ring.Wrap(canaryBinding(k.cfg.Region, clusterID), []byte(canary))
	return wrapped, sealed, err
}

// wrapKeyring wraps a keyring and proves that it can be had back.
func wrapKeyring(ctx context.Context, provider seal.Provider, ring *crypto.Keyring, aad []byte) (seal.Wrapped, error) {
	plain := ring.Marshal()
	defer plain.Wipe()
	wrapped, err := provider.Wrap(ctx, plain, aad)
	if err != nil {
		return seal.Wrapped{}, fmt.Errorf("wrapping the keyring under the root key: %w", err)
	}
	back, err := provider.Unwrap(ctx, wrapped, aad)
	if err != nil {
		return seal.Wrapped{}, fmt.Errorf("unwrapping the keyring under the root key: %w", err)
	}
	defer back.Wipe()
	if !back.Equal(plain) {
		return seal.Wrapped{}, errors.New("cluster: the root key returned another keyring than it wrapped")
	}
	return wrapped, nil
}
