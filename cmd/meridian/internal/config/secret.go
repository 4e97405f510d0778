package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"meridian/crypto"
	"meridian/store/textfile"
)

// SecretRef says where a secret is: file://PATH or env://NAME. It is never the
// secret itself, so it may be shown.
type SecretRef string

// maxSecretBytes bounds a secret's file.
const maxSecretBytes = 64 << 10

func parseSecretRef(text string) (SecretRef, error) {
	if text == "" {
		return "", nil // none
	}
	if path, ok := strings.CutPrefix(text, "file://"); ok && path != "" {
		return SecretRef(text), nil
	}
	if name, ok := strings.CutPrefix(text, "env://"); ok && name != "" {
		return SecretRef(text), nil
	}
	// The text may be a secret: it is not repeated.
	return "", errors.New("a secret is never written here; point to it with file://PATH or env://NAME")
}

// within makes a relative file reference count from dir.
func (r SecretRef) within(dir string) SecretRef {
	if path, ok := strings.CutPrefix(string(r), "file://"); ok && !filepath.IsAbs(path) {
		return SecretRef("file://" + filepath.Join(dir, path))
	}
	return r
}

// Read returns the secret without the blanks around it. A file must be
// closed to other users. lookup is os.LookupEnv.
func (r SecretRef) Read(lookup func(string) (string, bool)) (crypto.Secret, error) {
	if name, ok := strings.CutPrefix(string(r), "env://"); ok {
		value, _ := lookup(name)
		value = strings.TrimRight(value, "\r\n")
		if value == "" {
			return nil, fmt.Errorf("%s: the variable is not set", r)
		}
		return crypto.Secret(value), nil
	}
	path, ok := strings.CutPrefix(string(r), "file://")
	if !ok {
		return nil, errors.New("no secret is given")
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a pipe without a writer is empty, and holds nobody up
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !crypto.ClosedToOthers(info) {
		return nil, fmt.Errorf("%s is open to others (mode %04o): chmod go= %s", path, info.Mode().Perm(), path)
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
