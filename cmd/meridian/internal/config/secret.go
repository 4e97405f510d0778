package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"meridian/crypto"
	"meridian/store/textfile"
)

// SecretRef is a reference to a secret: file://PATH or env://NAME. It never contains the secret, so it is safe to
// print.
type SecretRef string

// maxSecretBytes is the size limit of a secret file.
const maxSecretBytes = 64 << 10

// Variable returns NAME, and whether r is env://NAME.
func (r SecretRef) Variable() (string, bool) { return strings.CutPrefix(string(r), "env://") }

// File returns PATH, and whether r is file://PATH. Each reader decides which permissions the file may have.
func (r SecretRef) File() (string, bool) { return strings.CutPrefix(string(r), "file://") }

// parseSecretRef accepts file://PATH, env://NAME, or the empty string for no secret. It does not read the secret.
func parseSecretRef(text string) (SecretRef, error) {
	if text == "" {
		return "", nil // none
	}
	ref := SecretRef(text)
	if path, ok := ref.File(); ok && path != "" {
		return ref, nil
	}
	if name, ok := ref.Variable(); ok && name != "" {
		return ref, nil
	}
	// The error must not quote the text, which may be the secret itself.
	return "", errors.New("secrets cannot be written in the configuration; refer to the secret with file://PATH or env://NAME")
}

// Resolve makes a relative file reference absolute, based on dir.
func (r SecretRef) Resolve(dir string) SecretRef {
	if path, ok := r.File(); ok && !filepath.IsAbs(path) {
		return SecretRef("file://" + filepath.Join(dir, path))
	}
	return r
}

// Read returns the secret, trimmed of the whitespace around a file's content or of a variable's trailing line break. An
// empty reference, an empty secret and a file that other users can access are errors. lookup is normally os.LookupEnv.
func (r SecretRef) Read(lookup func(string) (string, bool)) (crypto.Secret, error) {
	if name, ok := r.Variable(); ok {
		value, _ := lookup(name)
		value = strings.TrimRight(value, "\r\n")
		if value == "" {
			return nil, fmt.Errorf("%s: the variable is not set", r)
		}
		return crypto.Secret(value), nil
	}
	path, ok := r.File()
	if !ok {
		return nil, errors.New("no secret is configured")
	}
	// With O_NONBLOCK a named pipe without a writer reads as empty instead of blocking.
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, HideSecretInPath(err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !crypto.IsPrivateFile(info) && !crypto.IsSystemdCredential(path, info) {
		return nil, fmt.Errorf("%s is accessible to other users (mode %04o): run chmod go= %s", path, info.Mode().Perm(), path)
	}
	text, err := textfile.ReadSecret(f, path, maxSecretBytes)
	if err != nil {
		return nil, err
	}
	if len(text) == 0 {
		return nil, fmt.Errorf("%s is empty", path)
	}
	return crypto.Secret(text), nil
}

// A missing file's name, or the whole missing part of its path, may be a secret from these lengths on. They are those of
// the shortest root secret, and of the shortest join secret.
const (
	minHiddenNameBytes = 16
	minHiddenPathBytes = 32
)

// HideSecretInPath shortens the path in an error of opening a secret's file, if the part that does not exist is long
// enough to be the secret itself, as in --root-secret "$(cat FILE)". That part may have slashes, as base64 does.
func HideSecretInPath(err error) error {
	failure, ok := errors.AsType[*fs.PathError](err)
	if !ok {
		return err
	}
	path := filepath.Clean(failure.Path)
	existing := path
	for existing != filepath.Dir(existing) {
		if _, err := os.Lstat(existing); err == nil {
			break
		}
		existing = filepath.Dir(existing)
	}
	missing := path[len(existing):]
	if existing == "." { // the path is relative, and has no such prefix
		missing = path
	}
	if len(missing) < minHiddenPathBytes && len(filepath.Base(missing)) < minHiddenNameBytes {
		return err
	}
	return fmt.Errorf("%s %s: %w (the rest of the path is hidden, because it could be the secret: give the path of a "+
		"file, not its content)", failure.Op, filepath.Join(existing, "..."), failure.Err)
}
