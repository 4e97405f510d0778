package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"

	"meridian/cmd/meridian/internal/config"
	"meridian/store/seal"
)

// openSeal returns the provider of the key at seal.path. A node that has a node key needs no such file. Any other node
// starts sealed without it, replicates, and looks for the file on every attempt to unseal. A file that exists but must
// not be used, for example because other users can read it, is an error.
func openSeal(cfg config.Seal, log *slog.Logger) (seal.Provider, error) {
	p, err := seal.OpenFile(cfg.Path)
	switch {
	case err == nil:
		return seal.Path(cfg.Path), p.Close()
	case errors.Is(err, fs.ErrNotExist) && cfg.HasNodeKey():
		return seal.Path(cfg.Path), nil
	case errors.Is(err, fs.ErrNotExist):
		log.Error("The root key is missing: the node stays sealed until the file exists. Copy the region's root.key "+
			"or its recovery key here; generate one (meridian seal keygen) only on the first machine of a new region.",
			"event", "seal_missing", "path", cfg.Path, "node_key", cfg.NodeKey)
		return seal.Path(cfg.Path), nil
	}
	return nil, fmt.Errorf("seal.path: %w", err)
}

// checkRootKey checks the file at seal.path, which a node that has a node key may lack.
func checkRootKey(cfg *config.Seal) error {
	key, err := seal.OpenFile(cfg.Path)
	switch {
	case err == nil:
		return key.Close()
	case errors.Is(err, fs.ErrNotExist) && cfg.HasNodeKey():
		return nil
	}
	return err
}

// checkNodeKey checks that the node key, if there is one, can be read, and that its provider could protect a new one.
func checkNodeKey(ctx context.Context, cfg *config.Seal) error {
	key := cfg.NewNodeKey()
	defer key.Close()
	if err := key.Load(ctx); err != nil {
		return err
	}
	return key.CheckProtector(ctx)
}
