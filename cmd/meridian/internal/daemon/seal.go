package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"

	"meridian/cmd/meridian/internal/config"
	"meridian/crypto"
	"meridian/crypto/seal"
)

// openSeal returns the provider of the root key. A missing root key file is not an error: the node starts sealed,
// replicates, and looks for the file on every attempt to unseal. A file that exists but must not be used, for example
// because other users can read it, is an error.
func openSeal(cfg config.Seal, log *slog.Logger) (seal.Provider, error) {
	p, err := seal.OpenFile(cfg.Path)
	switch {
	case err == nil:
		return rootKeyFile(cfg.Path), p.Close()
	case errors.Is(err, fs.ErrNotExist):
		log.Error("The root key is missing: the node stays sealed until the file exists. Copy the region's root.key "+
			"here; generate one (meridian seal keygen) only on the first machine of a new region.",
			"event", "seal_missing", "path", cfg.Path)
		return rootKeyFile(cfg.Path), nil
	}
	return nil, fmt.Errorf("seal.path: %w", err)
}

// rootKeyFile is a seal.Provider that reads the root key from this path on every use. Uses are rare. The file's current
// content therefore always applies, and the key is not in memory between uses.
type rootKeyFile string

// Name implements seal.Provider.
func (rootKeyFile) Name() string { return config.SealFile }

// Wrap implements seal.Provider.
func (f rootKeyFile) Wrap(ctx context.Context, plaintext crypto.Secret, aad []byte) (seal.Wrapped, error) {
	p, err := seal.OpenFile(string(f))
	if err != nil {
		return seal.Wrapped{}, err
	}
	defer p.Close()
	return p.Wrap(ctx, plaintext, aad)
}

// Unwrap implements seal.Provider.
func (f rootKeyFile) Unwrap(ctx context.Context, w seal.Wrapped, aad []byte) (crypto.Secret, error) {
	p, err := seal.OpenFile(string(f))
	if err != nil {
		return nil, err
	}
	defer p.Close()
	plaintext, err := p.Unwrap(ctx, w, aad)
	if err != nil {
		return nil, fmt.Errorf("%s: %w; copy the region's root.key there", string(f), err)
	}
	return plaintext, nil
}

// Close implements seal.Provider.
func (rootKeyFile) Close() error { return nil }
