package install

import (
	"bytes"
	"crypto"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"meridian/cluster/base/disk"
	"meridian/cluster/membership/authority"
	"meridian/cluster/membership/join"
	"meridian/store/bounded"
	"meridian/store/durable"
)

// Exists reports whether path names a directory entry. A dangling symlink counts; a path that this user cannot examine
// does not.
func Exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// LockDir syncs a node's configuration directory to disk and locks it until release is called. It fails
// immediately if another process holds the lock.
func LockDir(dir string) (release func() error, err error) {
	f, err := disk.LockDir(dir)
	if errors.Is(err, disk.ErrLocked) {
		return nil, fmt.Errorf("another init, join or restore is running in %s: wait for it to finish", dir)
	} else if err != nil {
		return nil, err
	}
	err = errors.Join(durable.Sync(f.File), durable.SyncDir(filepath.Dir(dir)))
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f.Close, nil
}

// Key is a private key together with its PEM encoding.
type Key struct {
	crypto.Signer
	PEM []byte
}

// LoadOrCreateKey reads the private key at path. If the file does not exist, it generates a key and writes it there
// durably before returning it.
func LoadOrCreateKey(path string) (k Key, err error) {
	k.PEM, err = bounded.ReadFile(path, bounded.MaxConfigBytes)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		k.Signer, k.PEM, err = authority.NewKey()
		if err == nil {
			err = durable.WriteFile(path, k.PEM, 0o600)
		}
	case err == nil:
		k.Signer, err = authority.ParseKey(k.PEM)
		if err != nil {
			err = fmt.Errorf("%s: %w; remove the file", path, err)
		}
	}
	return k, err
}

// Files maps paths to the content to be written there. Entries with nil content are skipped.
type Files map[string][]byte

// SharedSettings converts the settings that all nodes of a region share into the secret files to write in dir and
// the PATH=VALUE settings for the node's configuration.
func SharedSettings(dir string, s join.Settings) (Files, []string) {
	files := Files{filepath.Join(dir, "root.secret"): append(s.RootSecret, '\n')}
	if s.PreviousSecret != nil {
		files[filepath.Join(dir, "previous.secret")] = append(s.PreviousSecret, '\n')
		s.Values = append(s.Values, "access.root.previous.secret=file://previous.secret")
	}
	return files, s.Values
}

// AddNewKey generates a private key, adds it to f under path and returns its public half.
func (f Files) AddNewKey(path string) (crypto.PublicKey, error) {
	key, keyPEM, err := authority.NewKey()
	if err != nil {
		return nil, err
	}
	f[path] = keyPEM
	return key.Public(), nil
}

// Write writes each file atomically, with mode 0600. It goes in no particular order and stops at the first error. An
// existing file that differs by more than surrounding whitespace is first copied to PATH.before-TIME, because it may be
// the only copy of some region's root key.
func (f Files) Write() error {
	for path, content := range f {
		if content == nil {
			continue
		}
		old, err := bounded.ReadFile(path, bounded.MaxConfigBytes)
		if err == nil && !bytes.Equal(bytes.TrimSpace(old), bytes.TrimSpace(content)) {
			err = durable.WriteFile(path+time.Now().UTC().Format(".before-20060102T150405.000"), old, 0o600)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := errors.Join(durable.WriteFile(path, content, 0o600), os.Chmod(path, 0o600)); err != nil {
			return err
		}
	}
	return nil
}
