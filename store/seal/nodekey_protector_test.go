package seal

import (
	"bytes"
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"meridian/crypto"
)

// xorProtector encrypts with a key of one byte. Before each operation, it calls the function in the field fault, if
// that is set.
type xorProtector struct {
	key   byte
	fault func(context.Context) error
}

func (*xorProtector) Name() string { return "xor" }

func (p *xorProtector) Protect(ctx context.Context, key crypto.Secret) ([]byte, error) {
	return p.Unprotect(ctx, key)
}

func (p *xorProtector) Unprotect(ctx context.Context, protected []byte) (crypto.Secret, error) {
	if p.fault != nil {
		if err := p.fault(ctx); err != nil {
			return nil, err
		}
	}
	out := bytes.Clone(protected)
	for i := range out {
		out[i] ^= p.key
	}
	return out, nil
}

var errInjected = errors.New("injected fault")

// The protector, which encrypts the node's key files, changes its own key with every call. So it cannot decrypt what it
// has just encrypted. Prepare must notice that, fail, and leave no file for the new node key.
func TestNodeKeyDiscardsAPendingKeyThatItCannotReadBack(t *testing.T) {
	p := &xorProtector{key: 1}
	n, _ := installedNodeKey(t, p)
	p.fault = func(context.Context) error {
		p.key++
		return nil
	}
	_, err := n.Prepare(t.Context())
	if _, errStat := os.Stat(n.Path() + PendingSuffix); err == nil || !errors.Is(errStat, os.ErrNotExist) {
		t.Errorf("Prepare returned %v, and Stat of the pending key %v; want an error and no file", err, errStat)
	}
}

// A protector encrypts the node's key file. The error of Load says whether the protector has the wrong key, is not
// configured, or timed out. If the key file has been replaced, the error of Verify names the key that is still in use.
func TestNodeKeySaysWhyItCannotBeLoaded(t *testing.T) {
	n, holder := installedNodeKey(t, &xorProtector{key: 1})
	hang := func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	}
	for want, p := range map[string]Protector{
		"32 bytes that are not the key " + holder.KeyID: &xorProtector{key: 2},
		`the "xor" provider, but seal.type is file`:     nil,
		"cannot decrypt it: context deadline exceeded":  &xorProtector{key: 1, fault: hang},
	} {
		synctest.Test(t, func(t *testing.T) {
			if _, err := restarted(t, n, p); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want an error with %q", err, want)
			}
		})
	}
	other, _ := newHolder(t)
	if err := NewNodeKey(n.Path(), nil).Install(t.Context(), other); err != nil {
		t.Fatal(err)
	}
	if err := n.Verify(t.Context()); err == nil || !strings.Contains(err.Error(), "the node uses "+holder.KeyID) {
		t.Errorf("with another key in the file, Verify returned %v; want it to name the key in use", err)
	}
}

// A Protector encrypts the node's key file. After a Protector is first configured, the node can still read its existing
// unencrypted key file, and it encrypts the file of its next key.
func TestNodeKeyGainsAProtector(t *testing.T) {
	n, old := installedNodeKey(t, nil)
	n, err := restarted(t, n, &xorProtector{key: 1})
	if err == nil {
		_, err = n.Prepare(t.Context())
	}
	current, pending := n.Loaded()
	if err != nil {
		t.Fatal(err)
	}
	if want := (KeyState{old.KeyID, "file"}); current != want {
		t.Errorf("the current key is %+v, want %+v", current, want)
	}
	if pending.Protection != "xor" {
		t.Errorf(`the pending key has the protection %q, want "xor"`, pending.Protection)
	}
}

// paddingProtector is an xorProtector that pads or cuts its ciphertext to a size.
type paddingProtector struct {
	xorProtector
	size int
}

func (p *paddingProtector) Protect(ctx context.Context, key crypto.Secret) ([]byte, error) {
	protected, err := p.xorProtector.Protect(ctx, key)
	padded := make([]byte, p.size)
	copy(padded, protected)
	return padded, err
}

func (p *paddingProtector) Unprotect(ctx context.Context, protected []byte) (crypto.Secret, error) {
	return p.xorProtector.Unprotect(ctx, protected[:crypto.KeyBytes])
}

// Install fails and keeps the old key if the protector returns an empty or oversized ciphertext, or the key in
// plaintext.
func TestNodeKeyIsNotReplacedWithAnInvalidCiphertext(t *testing.T) {
	p := &paddingProtector{xorProtector{key: 1}, MaxProtectedBytes}
	n, old := installedNodeKey(t, p) // a ciphertext of exactly MaxProtectedBytes is accepted
	next, _ := newHolder(t)
	for _, tc := range []struct {
		xor  byte // the protector's key; 0 leaves the plaintext unchanged
		size int  // the size of the ciphertext that the protector returns
		want string
	}{
		{1, 0, "returned 0 bytes of ciphertext, but 1 to 32768 are expected"},
		{1, MaxProtectedBytes + 1, "returned 32769 bytes of ciphertext, but 1 to 32768 are expected"},
		{0, crypto.KeyBytes, "returned the key without encrypting it"},
		{0, 2 * crypto.KeyBytes, "returned the key without encrypting it"},
	} {
		p.key = tc.xor
		p.size = tc.size
		if err := n.Install(t.Context(), next); err == nil || !strings.HasSuffix(err.Error(), tc.want) {
			t.Errorf("%d bytes: got the error %v, want %q", tc.size, err, tc.want)
		}
		if !n.IsOnDisk(old.KeyID) {
			t.Fatalf("%d bytes: the node's key is no longer on disk", tc.size)
		}
	}
}

// Commit writes the key from memory. The result must still be encrypted by the protector.
func TestCommittedNodeKeyStaysProtected(t *testing.T) {
	n, _ := installedNodeKey(t, &xorProtector{key: 1})
	_, err := n.Prepare(t.Context())
	if err := errors.Join(err, n.Commit()); err != nil {
		t.Fatal(err)
	}
	if _, err := restarted(t, n, nil); err == nil {
		t.Error("the key's file can be loaded without the protector")
	}
}

// recordingProtector keeps the plaintext keys that it receives and returns, without copying them.
type recordingProtector struct {
	xorProtector
	plaintexts [][]byte
}

func (p *recordingProtector) Protect(ctx context.Context, key crypto.Secret) ([]byte, error) {
	p.plaintexts = append(p.plaintexts, key)
	return p.xorProtector.Protect(ctx, key)
}

func (p *recordingProtector) Unprotect(ctx context.Context, protected []byte) (crypto.Secret, error) {
	key, err := p.xorProtector.Unprotect(ctx, protected)
	p.plaintexts = append(p.plaintexts, key)
	return key, err
}

func TestKeysThatPassThroughAProtectorAreWiped(t *testing.T) {
	p := &recordingProtector{xorProtector: xorProtector{key: 1}}
	n, _ := installedNodeKey(t, p)
	if err := n.CheckProtector(t.Context()); err != nil {
		t.Fatal(err)
	}
	p.key++
	if n.Verify(t.Context()) == nil {
		t.Fatal("the protector decrypts the file with another key")
	}
	for i, key := range p.plaintexts {
		if !bytes.Equal(key, make([]byte, crypto.KeyBytes)) {
			t.Errorf("the key of call %d is not wiped", i+1)
		}
	}
}
