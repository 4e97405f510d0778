package setup

import (
	"bytes"
	"context"
	"os"
	"path/filepath"

	"meridian/cluster/access"
	"meridian/cluster/join"
	"meridian/cmd/meridian/internal/cli/backupfile"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/install"
	"meridian/crypto/seal"
)

// The files in the configuration directory that hold the root key and the secret of root's access key, unless the
// operator supplies these in place.
const (
	rootKeyFile    = "root.key"
	rootSecretFile = "root.secret"
)

// isRootKeyInPlace reports whether the node reads a root key that the operator supplies. No command writes that file.
func (h *host) isRootKeyInPlace(cfg *config.Config) bool {
	return h.inPlace && h.rootKey != "" || cfg.Seal.Path != filepath.Join(h.dir, rootKeyFile)
}

// isRootSecretInPlace is isRootKeyInPlace for the secret of root's access key.
func (h *host) isRootSecretInPlace(cfg *config.Config) bool {
	return h.rootSecret != "" || cfg.Access.Root.Secret != config.SecretRef("file://"+filepath.Join(h.dir, rootSecretFile))
}

// checkFilesInPlace returns an error unless the server will accept the secrets that it is to use in place.
func (h *host) checkFilesInPlace(cfg *config.Config) error {
	if h.isRootKeyInPlace(cfg) {
		key, err := seal.OpenFile(cfg.Seal.Path)
		if err == nil {
			err = key.Close()
		}
		if err != nil {
			return clierr.UsageError("--root-key: %w", err)
		}
	}
	if !h.isRootSecretInPlace(cfg) {
		return nil
	}
	secret, err := cfg.Access.Root.Secret.Read(os.LookupEnv)
	defer secret.Wipe()
	if err == nil {
		err = access.CheckSecret(secret)
	}
	if err != nil {
		return clierr.UsageError("--root-secret: %w", err)
	}
	return nil
}

// writeFiles writes a node's files, except for the root key and the root secret if these are used in place.
func (h *host) writeFiles(cfg *config.Config, all install.Files) error {
	if h.isRootKeyInPlace(cfg) {
		delete(all, cfg.Seal.Path)
	}
	if h.isRootSecretInPlace(cfg) {
		delete(all, filepath.Join(h.dir, rootSecretFile))
	}
	return all.Write()
}

// warnIfOtherRootSecret warns if the node will use a root secret in place that is not the region's.
func (h *host) warnIfOtherRootSecret(cfg *config.Config, region join.Settings) {
	if !h.isRootSecretInPlace(cfg) {
		return
	}
	secret, err := cfg.Access.Root.Secret.Read(os.LookupEnv)
	defer secret.Wipe()
	if err != nil || !bytes.Equal(secret, region.RootSecret) {
		h.WarnAlways("the root secret in %s is not the region's: clients that have the region's are rejected by this node",
			cfg.Access.Root.Secret)
	}
}

// suppliedRootKey returns the path of the root key that the operator supplies, or "" if there is none.
func (h *host) suppliedRootKey(cfg *config.Config) string {
	if h.isRootKeyInPlace(cfg) {
		return cfg.Seal.Path
	}
	return h.rootKey
}

// readRootKey returns the content of a root key file and the ID of the key in it.
func readRootKey(ctx context.Context, path string) (text []byte, id string, err error) {
	k, err := backupfile.ReadRootKey(path)
	if err != nil {
		return nil, "", err
	}
	defer k.Close()
	wrapped, err := k.Wrap(ctx, []byte("probe"), nil)
	return k.Text, wrapped.KeyID, err
}
