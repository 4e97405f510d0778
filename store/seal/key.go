package seal

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"sync"

	"meridian/crypto"
)

// Key is the 32-byte key of a key file, kept in locked memory. It is a Provider, and can hold a keyring of format 2.
type Key struct {
	id        string
	isNodeKey bool // its file has nodeKeyMark

	mu    sync.RWMutex
	arena *crypto.Arena // nil once closed
	raw   crypto.Secret // in the arena
}

const fileProviderName = "file"

// fileWrapFormat is the first byte of Wrapped.Ciphertext. The XAES-256-GCM ciphertext follows, with the AAD from
// fileAAD.
const fileWrapFormat = 1

// OpenFile returns a provider for a root key file that [GenerateFile] created. It follows symbolic links within the
// file's directory, because mounted secrets use them. It returns a [*FileError], which includes a remedy, if the file:
//
//   - is accessible to other users (see [crypto.IsPrivateFile]), or is owned by another user other than root
//   - is not a regular file, or is a symbolic link that leaves its directory
//   - is truncated, corrupt, or not a root key file
func OpenFile(path string) (Provider, error) { return asProvider(readFile(path)) }

// OpenCopy is like OpenFile, but takes the content of a copy of the key file that an operator supplies. It does not
// check ownership or permissions, and uses path only in errors. The caller must wipe text.
func OpenCopy(path string, text []byte) (Provider, error) {
	return asProvider(readKey(path, bytes.NewReader(text)))
}

func asProvider(k *Key, err error) (Provider, error) {
	if err != nil {
		return nil, err
	}
	return k, nil
}

// GenerateKey returns a new key. The caller must close it.
func GenerateKey() (*Key, error) {
	raw := make(crypto.Secret, crypto.KeyBytes)
	rand.Read(raw)
	return newKey(raw, nil)
}

// newKey builds a Key from the results of a function that reads its bytes, and wipes raw.
func newKey(raw crypto.Secret, err error) (*Key, error) {
	defer raw.Wipe()
	if err != nil {
		return nil, err
	}
	k := &Key{id: fingerprint(raw)}
	if k.arena, err = crypto.NewArena(len(raw)); err != nil {
		return nil, err
	}
	k.raw, err = k.arena.Copy(raw)
	return k, err
}

// ID returns the key's fingerprint, which is the "id" line of its file.
func (k *Key) ID() string { return k.id }

// Name implements [Provider].
func (k *Key) Name() string { return fileProviderName }

// Format implements [fmt.Formatter]. It prints the key's fingerprint, never the key.
func (k *Key) Format(f fmt.State, _ rune) { fmt.Fprintf(f, "%s:%s", fileProviderName, k.id) }

// bytes returns a copy of the key, which the caller must wipe.
func (k *Key) bytes() (crypto.Secret, error) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	if k.arena == nil {
		return nil, ErrClosed
	}
	return bytes.Clone(k.raw), nil
}

// Text returns the content of the key's file, which the caller must wipe.
func (k *Key) Text() (crypto.Secret, error) {
	if k.isNodeKey {
		return k.text(nodeKeyComment)
	}
	return k.text(keyFileComment)
}

func (k *Key) text(comment string) (crypto.Secret, error) {
	raw, err := k.bytes()
	if err != nil {
		return nil, err
	}
	defer raw.Wipe()
	return formatKeyFile(comment, raw), nil
}

// Wrap implements [Provider].
func (k *Key) Wrap(ctx context.Context, plaintext crypto.Secret, aad []byte) (Wrapped, error) {
	raw, err := k.bytes()
	defer raw.Wipe()
	if err := cmp.Or(ctx.Err(), err); err != nil {
		return Wrapped{}, err
	}
	xaes, err := crypto.NewXAES(raw)
	if err != nil {
		return Wrapped{}, err
	}
	return Wrapped{
		Provider:   fileProviderName,
		KeyID:      k.id,
		Ciphertext: xaes.Seal([]byte{fileWrapFormat}, plaintext, fileAAD(k.id, aad)),
	}, nil
}

// Unwrap implements [Provider]. It also decrypts the output of [Holder.Wrap].
func (k *Key) Unwrap(ctx context.Context, w Wrapped, aad []byte) (crypto.Secret, error) {
	raw, err := k.bytes()
	defer raw.Wipe()
	switch err := cmp.Or(ctx.Err(), err); {
	case err != nil:
		return nil, err
	case w.Provider != fileProviderName && w.Provider != holderProviderName:
		return nil, fmt.Errorf("%w: %q, but this provider is %q", ErrOtherProvider, w.Provider, fileProviderName)
	case w.KeyID != k.id:
		return nil, fmt.Errorf("%w: %s, but the file contains %s", ErrOtherKey, w.KeyID, k.id)
	case w.Provider == holderProviderName:
		return unwrapHolderCopy(raw, w, aad)
	case len(w.Ciphertext) < 1+crypto.Overhead || w.Ciphertext[0] != fileWrapFormat:
		return nil, ErrUnwrap
	}
	xaes, err := crypto.NewXAES(raw)
	if err != nil {
		return nil, err
	}
	plaintext, err := xaes.Open(nil, w.Ciphertext[1:], fileAAD(k.id, aad))
	if err != nil {
		return nil, ErrUnwrap
	}
	return plaintext, nil
}

// Close implements [Provider]. It wipes the key and returns nil.
func (k *Key) Close() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.arena != nil {
		k.arena.Close()
	}
	k.arena = nil
	k.raw = nil
	return nil
}

// Path is a Provider that reads a key file on every use. Uses are rare. The file's current content therefore always
// applies, and the key is not in memory between uses.
type Path string

// Name implements [Provider].
func (Path) Name() string { return fileProviderName }

// Wrap implements [Provider].
func (p Path) Wrap(ctx context.Context, plaintext crypto.Secret, aad []byte) (Wrapped, error) {
	k, err := readFile(string(p))
	if err != nil {
		return Wrapped{}, err
	}
	defer k.Close()
	return k.Wrap(ctx, plaintext, aad)
}

// Unwrap implements [Provider].
func (p Path) Unwrap(ctx context.Context, w Wrapped, aad []byte) (crypto.Secret, error) {
	k, err := readFile(string(p))
	if err != nil {
		return nil, err
	}
	defer k.Close()
	plaintext, err := k.Unwrap(ctx, w, aad)
	if err != nil {
		return nil, fmt.Errorf("%s: %w; copy the region's root.key there", string(p), err)
	}
	return plaintext, nil
}

// Holder returns the holder that the file's key is.
func (p Path) Holder() (Holder, error) {
	k, err := readFile(string(p))
	if err != nil {
		return Holder{}, err
	}
	defer k.Close()
	return k.Holder()
}

// Close implements [Provider].
func (Path) Close() error { return nil }

// fileAAD returns "meridian/seal/file/1" || format || u32(len) || key id || u32(len) || aad.
func fileAAD(keyID string, aad []byte) []byte {
	full := append([]byte("meridian/seal/file/1"), fileWrapFormat)
	full = binary.BigEndian.AppendUint32(full, uint32(len(keyID)))
	full = append(full, keyID...)
	full = binary.BigEndian.AppendUint32(full, uint32(len(aad)))
	return append(full, aad...)
}
