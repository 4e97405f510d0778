package crypto

import (
	"cmp"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
)

var (
	// ErrKeyringClosed means that the keyring was closed and its keys were wiped.
	ErrKeyringClosed = errors.New("crypto: the keyring is closed")
	// ErrUnwrap means that a wrapped secret was modified, or was wrapped for another binding or by another keyring.
	ErrUnwrap = errors.New("crypto: cannot unwrap with this keyring and binding")
	// ErrKeyring means that the bytes are not a valid encoded keyring.
	ErrKeyring = errors.New("crypto: not a keyring")
)

// A wrapped secret consists of a format byte, u32(epoch), and the XAES-256-GCM encryption of the secret under that
// epoch's KEK, with the binding as AAD.
const (
	wrappedFormat      = 1
	wrappedHeaderBytes = 1 + 4

	// WrapOverhead is the number of bytes that wrapping adds to a secret.
	WrapOverhead = wrappedHeaderBytes + Overhead
)

// An encoded keyring consists of the magic, u16(number of entries), and for each entry u32(epoch) and the 32-byte KEK.
// Entries are in ascending epoch order, and the last is current.
const (
	keyringMagic      = "meridian/keyring/1\n"
	keyringEntryBytes = 4 + KeyBytes
	maxKeyringEntries = 1024
)

// Keyring holds a region's key-encryption keys (KEKs), each identified by an epoch. The KEK with the highest epoch is
// current and wraps new secrets; every KEK can unwrap. The raw keys are kept in an [Arena], but the AES key schedules
// are on the Go heap, where Close cannot wipe them. A Keyring is safe for concurrent use and must be closed.
type Keyring struct {
	mu      sync.RWMutex
	arena   *Arena // nil once closed
	entries []kek  // ascending by epoch, never empty while open
}

// A kek is one key-encryption key, as raw bytes and as a cipher.
type kek struct {
	epoch uint32
	raw   Secret // in the arena
	xaes  *XGCM
}

// Format implements [fmt.Formatter] and redacts the keys.
func (k *Keyring) Format(f fmt.State, _ rune) { redact(f) }

// GenerateKeyring returns a keyring with one random KEK, of epoch 1.
func GenerateKeyring() (*Keyring, error) {
	k, err := newKeyring(1)
	if err != nil {
		return nil, err
	}
	if err := k.addRandomKEK(1); err != nil {
		k.Close()
		return nil, err
	}
	return k, nil
}

// Rotate returns a new keyring with the same KEKs plus a random KEK for the next epoch, which becomes current. It does
// not modify k, and the caller must close both keyrings. It fails if k is closed or already has 1024 KEKs.
func (k *Keyring) Rotate() (*Keyring, error) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	if k.arena == nil {
		return nil, ErrKeyringClosed
	}
	if len(k.entries) == maxKeyringEntries {
		return nil, fmt.Errorf("crypto: the keyring is full, %d epochs: retire old ones first", maxKeyringEntries)
	}
	next, err := newKeyring(len(k.entries) + 1)
	if err != nil {
		return nil, err
	}
	for _, e := range k.entries {
		if err := next.addKEK(e.epoch, e.raw); err != nil {
			next.Close()
			return nil, err
		}
	}
	if err := next.addRandomKEK(k.entries[len(k.entries)-1].epoch + 1); err != nil {
		next.Close()
		return nil, err
	}
	return next, nil
}

// ParseKeyring parses the output of [Keyring.Marshal]. It copies the keys, and the caller must wipe s.
func ParseKeyring(s []byte) (*Keyring, error) {
	if len(s) < len(keyringMagic)+2 || string(s[:len(keyringMagic)]) != keyringMagic {
		return nil, ErrKeyring
	}
	rest := s[len(keyringMagic):]
	n := int(binary.BigEndian.Uint16(rest))
	rest = rest[2:]
	if n < 1 || n > maxKeyringEntries || len(rest) != n*keyringEntryBytes {
		return nil, fmt.Errorf("%w: its length does not match its number of epochs", ErrKeyring)
	}
	k, err := newKeyring(n)
	if err != nil {
		return nil, err
	}
	for entry := range slices.Chunk(rest, keyringEntryBytes) {
		if err := k.addKEK(binary.BigEndian.Uint32(entry), entry[4:]); err != nil {
			k.Close()
			return nil, err
		}
	}
	return k, nil
}

// Marshal returns the keyring in plaintext, to be wrapped by a root key. The caller must wipe the result. Marshal
// returns nil if the keyring is closed.
func (k *Keyring) Marshal() Secret {
	k.mu.RLock()
	defer k.mu.RUnlock()
	if k.arena == nil {
		return nil
	}
	// Allocate the exact size, because growing the slice would leave copies of the keys in memory.
	s := make(Secret, 0, len(keyringMagic)+2+len(k.entries)*keyringEntryBytes)
	s = append(s, keyringMagic...)
	s = binary.BigEndian.AppendUint16(s, uint16(len(k.entries)))
	for _, e := range k.entries {
		s = binary.BigEndian.AppendUint32(s, e.epoch)
		s = append(s, e.raw...)
	}
	return s
}

// Wrap encrypts material under the current KEK and binds it to b.
func (k *Keyring) Wrap(b Binding, material []byte) ([]byte, error) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	if k.arena == nil {
		return nil, ErrKeyringClosed
	}
	e := k.entries[len(k.entries)-1]
	out := make([]byte, 0, WrapOverhead+len(material))
	out = append(out, wrappedFormat)
	out = binary.BigEndian.AppendUint32(out, e.epoch)

	w := getWorkspace()
	defer w.release()
	w.aad = b.appendTo(w.aad, wrapDomain, wrappedFormat, e.epoch)
	return e.xaes.seal(w, out, material, w.aad), nil
}

// Unwrap decrypts the output of Wrap, given the same binding. The caller must wipe the result. It can fail with
// [ErrUnwrap] or [ErrKeyringClosed].
func (k *Keyring) Unwrap(b Binding, wrapped []byte) (Secret, error) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	if k.arena == nil {
		return nil, ErrKeyringClosed
	}
	if len(wrapped) < WrapOverhead {
		return nil, fmt.Errorf("%w: truncated", ErrUnwrap)
	}
	if wrapped[0] != wrappedFormat {
		return nil, fmt.Errorf("%w: format 0x%02x is unknown", ErrUnwrap, wrapped[0])
	}
	epoch := binary.BigEndian.Uint32(wrapped[1:])
	e, found := k.findKEK(epoch)
	if !found {
		return nil, fmt.Errorf("%w: there is no KEK for epoch %d", ErrUnwrap, epoch)
	}
	w := getWorkspace()
	defer w.release()
	w.aad = b.appendTo(w.aad, wrapDomain, wrappedFormat, epoch)
	material, err := e.xaes.open(w, make([]byte, 0, len(wrapped)-WrapOverhead), wrapped[wrappedHeaderBytes:], w.aad)
	if err != nil {
		return nil, ErrUnwrap
	}
	return material, nil
}

// findKEK returns the KEK of an epoch. The caller must hold k.mu.
func (k *Keyring) findKEK(epoch uint32) (kek, bool) {
	i, found := slices.BinarySearchFunc(k.entries, epoch, func(e kek, epoch uint32) int {
		return cmp.Compare(e.epoch, epoch)
	})
	if !found {
		return kek{}, false
	}
	return k.entries[i], true
}

// Close waits for calls in progress and wipes the raw keys. Later calls fail with [ErrKeyringClosed], except that
// Marshal returns nil and Close does nothing.
func (k *Keyring) Close() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.arena != nil {
		k.arena.Close()
	}
	k.arena = nil
	k.entries = nil
}

// newKeyring returns an empty keyring with space for the given number of KEKs.
func newKeyring(entries int) (*Keyring, error) {
	arena, err := NewArena(entries * KeyBytes)
	if err != nil {
		return nil, err
	}
	return &Keyring{arena: arena}, nil
}

// addRandomKEK generates a KEK for an epoch and adds it to the keyring.
func (k *Keyring) addRandomKEK(epoch uint32) error {
	raw := make(Secret, KeyBytes)
	defer raw.Wipe()
	rand.Read(raw)
	return k.addKEK(epoch, raw)
}

// addKEK adds a copy of a KEK. Its epoch must be positive and higher than all existing epochs.
func (k *Keyring) addKEK(epoch uint32, raw []byte) error {
	if epoch == 0 || len(k.entries) > 0 && epoch <= k.entries[len(k.entries)-1].epoch {
		return fmt.Errorf("%w: epoch %d is out of order", ErrKeyring, epoch)
	}
	xaes, err := NewXAES(raw)
	if err != nil {
		return err
	}
	kept, err := k.arena.Copy(raw)
	if err != nil {
		return err
	}
	k.entries = append(k.entries, kek{epoch, kept, xaes})
	return nil
}

// Derive returns a 32-byte key for a purpose. The key stays the same as long as the keyring has its oldest KEK:
//
//	HKDF-SHA-256(oldest KEK, no salt, "meridian/derived/1/" || purpose)
//
// The caller must wipe the result. Derive returns [ErrKeyringClosed] if the keyring is closed.
func (k *Keyring) Derive(purpose Purpose) (Secret, error) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	if k.arena == nil {
		return nil, ErrKeyringClosed
	}
	derived, err := hkdf.Key(sha256.New, k.entries[0].raw, nil, "meridian/derived/1/"+string(purpose), KeyBytes)
	if err != nil {
		return nil, fmt.Errorf("crypto: derive a key: %w", err)
	}
	return derived, nil
}
