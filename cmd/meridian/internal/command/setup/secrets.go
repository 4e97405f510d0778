package setup

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"meridian/cluster/access"
	"meridian/cluster/membership/join"
	"meridian/cmd/meridian/internal/cli/backupfile"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/install"
	"meridian/store/seal"
)

// The files in the configuration directory that hold the root key and the secret of root's access key, unless the
// operator supplies these in place.
const (
	rootKeyFile    = "root.key"
	rootSecretFile = "root.secret"
)

// previousSecretFile holds the secret of root's previous access key, if the node has received one from its region.
const previousSecretFile = "previous.secret"

// isRootKeyInPlace reports whether the node reads a root key that the operator supplies. No command writes that file.
func (h *host) isRootKeyInPlace(cfg *config.Config) bool {
	return h.inPlace && h.rootKey != "" || cfg.Seal.Path != filepath.Join(h.dir, rootKeyFile)
}

// isRootSecretInPlace is isRootKeyInPlace for the secret of root's access key.
func (h *host) isRootSecretInPlace(cfg *config.Config) bool {
	defaultRef := config.SecretRef("file://" + filepath.Join(h.dir, rootSecretFile))
	return h.rootSecret != "" || cfg.Access.Root.Secret != defaultRef
}

// hasDroppedRootKey reports whether cfg is that of the existing node, which has a node key, and the file at its
// seal.path is gone. The node then starts with the command line and the configuration that it had before.
func (h *host) hasDroppedRootKey(cfg *config.Config) bool {
	if h.node == nil || h.node.Node.ID != cfg.Node.ID || h.rootKey != "" && h.node.Seal.Path != cfg.Seal.Path {
		return false
	}
	_, err := os.Stat(cfg.Seal.Path)
	return errors.Is(err, fs.ErrNotExist) && cfg.Seal.HasNodeKey()
}

// checkFilesInPlace returns an error unless the server will accept the secrets that it is to use in place.
func (h *host) checkFilesInPlace(cfg *config.Config) error {
	if h.isRootKeyInPlace(cfg) && !h.hasDroppedRootKey(cfg) {
		if _, err := os.Stat(cfg.Seal.Path); err != nil {
			return clierr.UsageError("--root-key: %w", config.HideSecretInPath(err))
		}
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

// writeFiles writes a node's files, except for the root key and root's secrets if these are used in place.
func (h *host) writeFiles(cfg *config.Config, all install.Files) error {
	if h.isRootKeyInPlace(cfg) {
		delete(all, cfg.Seal.Path)
	}
	if h.isRootSecretInPlace(cfg) {
		delete(all, filepath.Join(h.dir, rootSecretFile))
	}
	path := filepath.Join(h.dir, previousSecretFile)
	if cfg.Access.Root.Previous.Secret != config.SecretRef("file://"+path) {
		delete(all, path)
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
		h.WarnAlways("the root secret in %s is not the region's: "+
			"clients that have the region's are rejected by this node", cfg.Access.Root.Secret)
	}
}

// warnIfRootSecretChanges warns if --root-secret differs from the secret that the existing node has used so far.
func (h *host) warnIfRootSecretChanges(cfg *config.Config) {
	if h.rootSecret == "" {
		return
	}
	old, errOld := h.node.Access.Root.Secret.Read(os.LookupEnv)
	defer old.Wipe()
	secret, err := cfg.Access.Root.Secret.Read(os.LookupEnv)
	defer secret.Wipe()
	if errOld == nil && err == nil && !bytes.Equal(old, secret) {
		h.WarnAlways("--root-secret differs from the secret in %s, which this node has used so far: clients that have "+
			"that secret are rejected by this node", h.node.Access.Root.Secret)
	}
}

// warnAboutUnusedSecrets names the secrets in the configuration directory that the node does not read. They remain when
// the operator switches to files in place.
func (h *host) warnAboutUnusedSecrets() {
	root := &h.node.Access.Root
	used := []string{h.node.Seal.Path, string(root.Secret), string(root.Previous.Secret)}
	var unused []string
	for _, name := range []string{rootKeyFile, rootSecretFile, previousSecretFile} {
		path := filepath.Join(h.dir, name)
		file, err := os.Stat(path)
		isFile := func(reference string) bool { // a file in place may be a link to this one
			other, err := os.Stat(strings.TrimPrefix(reference, "file://"))
			return err == nil && os.SameFile(file, other)
		}
		if err == nil && !slices.ContainsFunc(used, isFile) {
			unused = append(unused, path)
		}
	}
	if len(unused) > 0 {
		h.WarnAlways("the node no longer uses %s: to keep secrets off this volume, make sure that you have a copy, "+
			"then delete each file", strings.Join(unused, " and "))
	}
}

// checkSameRootKey returns an error if --root-key is set to another key than the existing node's.
func (h *host) checkSameRootKey() error {
	if h.rootKey == "" {
		return nil
	}
	_, given, errGiven := readRootKey(h.rootKey)
	_, current, errCurrent := readRootKey(h.node.Seal.Path)
	if errors.Is(errCurrent, fs.ErrNotExist) && h.node.Seal.HasNodeKey() {
		if h.inPlace { // the flag only changes seal.path
			return nil
		}
		h.WarnAlways("--root-key is ignored, because %s has its own key and no root key", h.node.Node.ID)
		return nil
	}
	if err := cmp.Or(errGiven, errCurrent); err != nil || given == current {
		return err
	}
	return clierr.UsageError("--root-key: region %s already exists, with the root key in %s, and this is another "+
		"key: correct or omit the flag",
		h.node.Region.ID, h.node.Seal.Path)
}

// suppliedRootKey returns the path of the root key that the operator supplies, or "" if there is none.
func (h *host) suppliedRootKey(cfg *config.Config) string {
	if h.isRootKeyInPlace(cfg) {
		return cfg.Seal.Path
	}
	return h.rootKey
}

// readRootKey returns the content of a root key file and the ID of the key in it.
func readRootKey(path string) (text []byte, id string, err error) {
	k, err := backupfile.ReadRootKey(path)
	if err != nil {
		return nil, "", err
	}
	defer k.Close()
	return k.Text, k.ID, nil
}
