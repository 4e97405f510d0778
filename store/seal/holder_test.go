package seal

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"meridian/crypto"
)

const testGenerationKey = "a generation key of 32 bytes...."

func newHolder(t testing.TB) (*Key, Holder) {
	t.Helper()
	key, err := GenerateKey()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = key.Close() })
	holder, err := key.Holder()
	if err != nil {
		t.Fatal(err)
	}
	return key, holder
}

// A Holder holds two keys that are derived from a Key: a public key and an authentication key. These are enough to wrap
// a secret. Only the original Key can unwrap the result, and only with the same additional data.
func TestSecretWrappedForAHolderUnwrapsOnlyWithItsKey(t *testing.T) {
	key, holder := newHolder(t)
	otherKey, other := newHolder(t)
	aad := []byte("generation 1")
	wrap := func(h Holder) Wrapped {
		w, err := h.Wrap(crypto.Secret(testGenerationKey), aad)
		if err != nil {
			t.Fatal(err)
		}
		return w
	}
	good := wrap(holder)
	if got, err := key.Unwrap(t.Context(), good, aad); err != nil || string(got) != testGenerationKey {
		t.Fatalf("the holder's key cannot unwrap its copy: %v", err)
	}
	if _, err := otherKey.Unwrap(t.Context(), good, aad); !errors.Is(err, ErrOtherKey) {
		t.Errorf("another key: got %v, want ErrOtherKey", err)
	}
	if _, err := key.Unwrap(t.Context(), good, []byte("generation 2")); !errors.Is(err, ErrUnwrap) {
		t.Errorf("other additional data: got %v, want ErrUnwrap", err)
	}

	bad := map[string][]byte{
		"forged from the public key": wrap(Holder{holder.KeyID, holder.PublicKey, other.AuthKey}).Ciphertext,
		"made for another key":       wrap(Holder{holder.KeyID, other.PublicKey, holder.AuthKey}).Ciphertext,
		"empty":                      nil,
		"truncated":                  good.Ciphertext[:len(good.Ciphertext)-1],
	}
	for _, i := range []int{0, len(good.Ciphertext) - 40, len(good.Ciphertext) - 1} {
		changed := bytes.Clone(good.Ciphertext)
		changed[i] ^= 1
		bad[fmt.Sprintf("changed in byte %d", i)] = changed
	}
	for name, ciphertext := range bad {
		w := good
		w.Ciphertext = ciphertext
		if _, err := key.Unwrap(t.Context(), w, aad); !errors.Is(err, ErrUnwrap) {
			t.Errorf("a copy that is %s: got %v, want ErrUnwrap", name, err)
		}
	}
}

// A request that SealRequest has encrypted can be decrypted only with the same authentication key and the same
// additional data.
func TestHolderRequestNeedsTheAuthenticationKey(t *testing.T) {
	_, holder := newHolder(t)
	_, other := newHolder(t)
	request, err := holder.SealRequest([]byte("add"), []byte("region 1"))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := holder.OpenRequest(request, []byte("region 1")); err != nil || string(got) != "add" {
		t.Errorf("got %q and %v, want the request", []byte(got), err)
	}
	if _, err := holder.OpenRequest(request, []byte("region 2")); !errors.Is(err, ErrUnwrap) {
		t.Errorf("another region: got %v, want ErrUnwrap", err)
	}
	holder.AuthKey = other.AuthKey
	if _, err := holder.OpenRequest(request, []byte("region 1")); !errors.Is(err, ErrUnwrap) {
		t.Errorf("another authentication key: got %v, want ErrUnwrap", err)
	}
}

// Check rejects a Holder with a malformed field. Formatting a Holder shows only its id, and none of its keys.
func TestHolderCheck(t *testing.T) {
	_, h := newHolder(t)
	if err := h.Check(); err != nil {
		t.Error(err)
	}
	if got := fmt.Sprintf("%+v %#v", h, h); got != h.KeyID+" "+h.KeyID {
		t.Errorf("a holder prints as %q, want only its id", got)
	}
	for name, malformed := range map[string]Holder{
		"id":                 {h.KeyID[2:], h.PublicKey, h.AuthKey},
		"end of the id":      {h.KeyID + "zz", h.PublicKey, h.AuthKey},
		"public key":         {h.KeyID, h.PublicKey[1:], h.AuthKey},
		"authentication key": {h.KeyID, h.PublicKey, nil},
	} {
		if malformed.Check() == nil {
			t.Errorf("a malformed %s is accepted", name)
		}
	}
}

// CheckNewHolder checks a key before it is added to those that can unseal the region. It rejects a key that belongs to
// one node, which it recognizes by the comment line in the key file. It accepts the same key if the file's comment says
// that it is a root key.
func TestNodeKeyCannotBecomeASharedOrRecoveryKey(t *testing.T) {
	key, _ := newHolder(t)
	checkFileWith := func(text crypto.Secret, err error) error {
		if err != nil {
			t.Fatal(err)
		}
		p, err := OpenCopy("key", text)
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		return CheckNewHolder(p)
	}
	want := "the key " + key.ID() + " is a node key, which cannot become a shared or recovery key: " +
		"generate a new key with meridian seal keygen"
	if err := checkFileWith(key.text(nodeKeyComment)); fmt.Sprint(err) != want {
		t.Errorf("the file of a node key: got the error %v, want %q", err, want)
	}
	if err := checkFileWith(key.Text()); err != nil {
		t.Errorf("the same key in the file of a root key: %v", err)
	}
}
