package crypto

import (
	"bytes"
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
// Entries are in ascending epoch order, and the last is current. Format 2 has the region secret after its magic.
const (
	keyringMagic      = "meridian/keyring/1\n"
	keyringMagic2     = "meridian/keyring/2\n"
	keyringEntryBytes = 4 + KeyBytes
	maxKeyringEntries = 1024
	firstEpoch        = 1
)

// Keyring holds a region's key-encryption keys (KEKs), each identified by an epoch. The KEK with the highest epoch is
// current and wraps new secrets; every KEK can unwrap. The raw keys are kept in an [Arena], but the AES key schedules
// are on the Go heap, where Close cannot wipe them. A Keyring is safe for concurrent use and must be closed.
type Keyring struct {
	mu      sync.RWMutex
	arena   *Arena // nil once closed
	entries []kek  // ascending by epoch, never empty while open
	secret  Secret // the region secret, in the arena; nil in format 1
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
	first := randomKEK(firstEpoch)
	defer first.raw.Wipe()
	return buildKeyring(nil, first)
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
	next := randomKEK(k.currentKEK().epoch + 1)
	defer next.raw.Wipe()
	return buildKeyring(k.secret, append(slices.Clone(k.entries), next)...)
}

// Since returns a copy of the keyring without the KEKs before an epoch, but always with the current one. The caller
// must close both keyrings.
//
// The copy has a region secret, from which [Keyring.Derive] and [Keyring.Fingerprint] compute the same values as the
// first KEK does. The secret is the HKDF-Extract of that KEK, so it unwraps nothing.
func (k *Keyring) Since(epoch uint32) (*Keyring, error) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	if k.arena == nil {
		return nil, ErrKeyringClosed
	}
	secret, err := k.regionSecret()
	if err != nil {
		return nil, err
	}
	defer secret.Wipe()
	epoch = min(epoch, k.currentKEK().epoch)
	kept := slices.DeleteFunc(slices.Clone(k.entries), func(e kek) bool { return e.epoch < epoch })
	return buildKeyring(secret, kept...)
}

// Including returns a copy of the keyring that also has those KEKs of an earlier keyring that precede its own. The
// caller must close all three keyrings.
func (k *Keyring) Including(earlier *Keyring) (*Keyring, error) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	earlier.mu.RLock()
	defer earlier.mu.RUnlock()
	if k.arena == nil || earlier.arena == nil {
		return nil, ErrKeyringClosed
	}
	older := slices.DeleteFunc(slices.Clone(earlier.entries), func(e kek) bool { return e.epoch >= k.entries[0].epoch })
	return buildKeyring(k.secret, append(older, k.entries...)...)
}

// Epochs returns the epochs of the oldest and of the current KEK, or zeros if the keyring is closed.
func (k *Keyring) Epochs() (oldest, current uint32) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	if k.arena == nil {
		return 0, 0
	}
	return k.entries[0].epoch, k.currentKEK().epoch
}

// WrappedEpoch returns the epoch of the KEK that wrapped a secret, or [ErrUnwrap] if wrapped is malformed. The epoch is
// not authenticated until [Keyring.Unwrap] succeeds.
func WrappedEpoch(wrapped []byte) (uint32, error) {
	if len(wrapped) < WrapOverhead {
		return 0, fmt.Errorf("%w: truncated", ErrUnwrap)
	}
	if wrapped[0] != wrappedFormat {
		return 0, fmt.Errorf("%w: format 0x%02x is unknown", ErrUnwrap, wrapped[0])
	}
	return binary.BigEndian.Uint32(wrapped[1:]), nil
}

// ParseKeyring parses the output of [Keyring.Marshal]. It copies the keys, and the caller must wipe s.
func ParseKeyring(s []byte) (*Keyring, error) {
	var secret Secret
	rest, ok := bytes.CutPrefix(s, []byte(keyringMagic))
	if after, isFormat2 := bytes.CutPrefix(s, []byte(keyringMagic2)); isFormat2 && len(after) >= KeyBytes {
		secret = after[:KeyBytes]
		rest = after[KeyBytes:]
		ok = true
	}
	if !ok || len(rest) < 2 {
		return nil, ErrKeyring
	}
	n := int(binary.BigEndian.Uint16(rest))
	rest = rest[2:]
	if n < 1 || n > maxKeyringEntries || len(rest) != n*keyringEntryBytes {
		return nil, fmt.Errorf("%w: its length does not match its number of epochs", ErrKeyring)
	}
	var entries []kek
	for entry := range slices.Chunk(rest, keyringEntryBytes) {
		entries = append(entries, kek{epoch: binary.BigEndian.Uint32(entry), raw: entry[4:]})
	}
	return buildKeyring(secret, entries...)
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
	s := make(Secret, 0, len(keyringMagic)+len(k.secret)+2+len(k.entries)*keyringEntryBytes)
	if k.secret == nil {
		s = append(s, keyringMagic...)
	} else {
		s = append(s, keyringMagic2...)
		s = append(s, k.secret...)
	}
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
	e := k.currentKEK()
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
	epoch, err := WrappedEpoch(wrapped)
	if err != nil {
		return nil, err
	}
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

// currentKEK returns the KEK that wraps new secrets. The caller must hold k.mu.
func (k *Keyring) currentKEK() kek { return k.entries[len(k.entries)-1] }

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
	k.secret = nil
}

// buildKeyring returns a keyring with copies of the region secret, which may be nil, and of the raw KEKs.
func buildKeyring(secret Secret, entries ...kek) (*Keyring, error) {
	arena, err := NewArena(len(secret) + len(entries)*KeyBytes)
	if err != nil {
		return nil, err
	}
	k := &Keyring{arena: arena}
	if secret != nil {
		k.secret, err = arena.Copy(secret)
	}
	for _, e := range entries {
		err = cmp.Or(err, k.addKEK(e.epoch, e.raw))
	}
	if err != nil {
		k.Close()
		return nil, err
	}
	return k, nil
}

// randomKEK generates the raw KEK for an epoch, which the caller must wipe.
func randomKEK(epoch uint32) kek {
	raw := make(Secret, KeyBytes)
	rand.Read(raw)
	return kek{epoch: epoch, raw: raw}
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

// regionSecret returns a copy of the region secret, which the caller must wipe. The caller must hold k.mu.
func (k *Keyring) regionSecret() (Secret, error) {
	if k.secret != nil {
		return bytes.Clone(k.secret), nil
	}
	return k.entries[0].extract()
}

// extract returns the HKDF-Extract of the KEK, which the caller must wipe.
func (e kek) extract() (Secret, error) { return hkdf.Extract(sha256.New, e.raw, nil) }

// Derive returns a 32-byte key for a purpose. The key is the same for all keyrings of a region:
//
//	HKDF-SHA-256(first KEK, no salt, "meridian/derived/1/" || purpose)
//
// The caller must wipe the result. Derive returns [ErrKeyringClosed] if the keyring is closed.
func (k *Keyring) Derive(purpose Purpose) (Secret, error) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	if k.arena == nil {
		return nil, ErrKeyringClosed
	}
	secret, err := k.regionSecret()
	if err != nil {
		return nil, fmt.Errorf("crypto: derive a key: %w", err)
	}
	defer secret.Wipe()
	return hkdf.Expand(sha256.New, secret, "meridian/derived/1/"+string(purpose), KeyBytes)
}
