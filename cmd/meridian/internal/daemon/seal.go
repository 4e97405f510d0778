package daemon

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"

	"meridian/cmd/meridian/internal/config"
	"meridian/crypto/seal"
)

// openSeal returns the provider of the root key. A missing root key file is not an error: the node starts sealed,
// replicates, and looks for the file on every attempt to unseal. A file that exists but must not be used, for example
// because other users can read it, is an error.
func openSeal(cfg config.Seal, log *slog.Logger) (seal.Provider, error) {
	p, err := seal.OpenFile(cfg.Path)
	switch {
	case err == nil:
		return seal.Path(cfg.Path), p.Close()
	case errors.Is(err, fs.ErrNotExist):
		log.Error("The root key is missing: the node stays sealed until the file exists. Copy the region's root.key "+
			"here; generate one (meridian seal keygen) only on the first machine of a new region.",
			"event", "seal_missing", "path", cfg.Path)
		return seal.Path(cfg.Path), nil
	}
	return nil, fmt.Errorf("seal.path: %w", err)
}
