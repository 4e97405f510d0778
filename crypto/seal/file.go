package seal

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"sync"

	"meridian/crypto"
)

// fileProvider is a Provider whose root key was read from a file.
type fileProvider struct {
	keyID string
	mu    sync.RWMutex
	xaes  *crypto.XGCM // nil once closed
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
func OpenFile(path string) (Provider, error) { return newFileProvider(readFile(path)) }

// OpenCopy is like OpenFile, but takes the content of a copy of the key file that an operator supplies. It does not
// check ownership or permissions, and uses path only in errors. The caller must wipe text.
func OpenCopy(path string, text []byte) (Provider, error) {
	return newFileProvider(readKey(path, bytes.NewReader(text)))
}

// newFileProvider builds a provider from the results of readFile or readKey, and wipes key.
func newFileProvider(key crypto.Secret, err error) (Provider, error) {
	if err != nil {
		return nil, err
	}
	defer key.Wipe()
	xaes, err := crypto.NewXAES(key)
	if err != nil {
		return nil, err
	}
	return &fileProvider{keyID: fingerprint(key), xaes: xaes}, nil
}

// Name implements [Provider].
func (p *fileProvider) Name() string { return fileProviderName }

// Format implements [fmt.Formatter]. It prints the key's fingerprint, never the key.
func (p *fileProvider) Format(f fmt.State, _ rune) {
	fmt.Fprintf(f, "%s:%s", fileProviderName, p.keyID)
}

// Wrap implements [Provider].
func (p *fileProvider) Wrap(ctx context.Context, plaintext crypto.Secret, aad []byte) (Wrapped, error) {
	if err := ctx.Err(); err != nil {
		return Wrapped{}, err
	}
	p.mu.RLock()
	defer p.mu.RUnlock()
	if p.xaes == nil {
		return Wrapped{}, ErrClosed
	}
	return Wrapped{
		Provider:   fileProviderName,
		KeyID:      p.keyID,
		Ciphertext: p.xaes.Seal([]byte{fileWrapFormat}, plaintext, fileAAD(p.keyID, aad)),
	}, nil
}

// Unwrap implements [Provider].
func (p *fileProvider) Unwrap(ctx context.Context, w Wrapped, aad []byte) (crypto.Secret, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	p.mu.RLock()
	defer p.mu.RUnlock()
	switch {
	case p.xaes == nil:
		return nil, ErrClosed
	case w.Provider != fileProviderName:
		return nil, fmt.Errorf("%w: %q, but this provider is %q", ErrOtherProvider, w.Provider, fileProviderName)
	case w.KeyID != p.keyID:
		return nil, fmt.Errorf("%w: %s, but the file contains %s", ErrOtherKey, w.KeyID, p.keyID)
	case len(w.Ciphertext) < 1+crypto.Overhead || w.Ciphertext[0] != fileWrapFormat:
		return nil, ErrUnwrap
	}
	plaintext, err := p.xaes.Open(nil, w.Ciphertext[1:], fileAAD(p.keyID, aad))
	if err != nil {
		return nil, ErrUnwrap
	}
	return plaintext, nil
}

// Close implements [Provider]. It drops the cipher, whose key schedule it cannot wipe, and returns nil.
func (p *fileProvider) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.xaes = nil
	return nil
}

// fileAAD returns "meridian/seal/file/1" || format || u32(len) || key id || u32(len) || aad.
func fileAAD(keyID string, aad []byte) []byte {
	full := append([]byte("meridian/seal/file/1"), fileWrapFormat)
	full = binary.BigEndian.AppendUint32(full, uint32(len(keyID)))
	full = append(full, keyID...)
	full = binary.BigEndian.AppendUint32(full, uint32(len(aad)))
	return append(full, aad...)
}
