package access_test

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha1"
	"crypto/sha256"
	"fmt"
	"hash"
	"slices"
	"strings"
	"sync"
	"testing"

	"meridian/cluster/access"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

const secret = "secretOfTheTest000001"

func rootKey(id, secret string) access.RootKey {
	return access.RootKey{ID: id, Secret: crypto.Secret(secret)}
}

func TestRootAccessKeys(t *testing.T) {
	inactive := rootKey("old", secret)
	inactive.Inactive = true
	inactive.MinSignature = protocol.SignatureV3
	ids, err := access.NewRoot("100000000000001", rootKey("ak", secret), inactive)
	if err != nil {
		t.Fatal(err)
	}
	id, ok := ids.Lookup("ak")
	if !ok {
		t.Fatal("the access key ak is not found")
	}

	t.Run("a key is active and accepts signature V1 by default", func(t *testing.T) {
		if !id.Active || id.MinSignature != protocol.SignatureV1 {
			t.Errorf("got %+v, want an active key that accepts V1", id)
		}
	})
	t.Run("it identifies root", func(t *testing.T) {
		if want := "acs:ram::100000000000001:root"; !id.IsRoot() || id.ARN != want {
			t.Errorf("got %+v, want root with the ARN %s", id, want)
		}
	})
	t.Run("the dummy identity for unknown keys is not root", func(t *testing.T) {
		if ids.Dummy().IsRoot() {
			t.Error("the dummy identity is root")
		}
	})
	t.Run("a key keeps its settings", func(t *testing.T) {
		if old, ok := ids.Lookup("old"); !ok || old.Active || old.MinSignature != protocol.SignatureV3 {
			t.Errorf("got %+v, found: %v; want an inactive key that needs V3", old, ok)
		}
	})
	t.Run("other ids are not found", func(t *testing.T) {
		for _, unknown := range []string{"", "AK", "unknown"} {
			if _, ok := ids.Lookup(unknown); ok {
				t.Errorf("%q was found", unknown)
			}
		}
	})
	t.Run("the secret is never printed", func(t *testing.T) {
		text := fmt.Sprintf("%v %+v %#v", id, id, id)
		if strings.Contains(text, secret) || strings.Contains(text, fmt.Sprint([]byte(secret))) {
			t.Errorf("an identity prints its secret: %s", text)
		}
	})
}

// One call has five mistakes: no account, the same id three times (twice is allowed, for a rotation), an id with a
// space, a short secret, and an id that is too long. The error must list them all, and reveal no secret.
func TestNewRootReportsEveryMistake(t *testing.T) {
	good := rootKey("ak", secret)
	longID := strings.Repeat("x", 129)
	_, err := access.NewRoot("", good, good, good, rootKey("a b", secret), rootKey("short", "tiny"), rootKey(longID, secret))
	if err == nil {
		t.Fatal("NewRoot accepted invalid access keys")
	}
	for _, want := range []string{
		"account", "more than twice", `"a b"`, "secret of short: it is shorter than 16 bytes", longID,
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q is not reported: %v", want, err)
		}
	}
	if strings.Contains(err.Error(), "tiny") {
		t.Errorf("the error reveals a secret: %v", err)
	}
}

func TestSecretNeeds16Bytes(t *testing.T) {
	if err := access.CheckSecret(crypto.Secret(secret[:16])); err != nil {
		t.Errorf("16 bytes: got the error %v, want none", err)
	}
	const want = "it is shorter than 16 bytes"
	if err := access.CheckSecret(crypto.Secret(secret[:15])); fmt.Sprint(err) != want {
		t.Errorf("15 bytes: got the error %v, want %q", err, want)
	}
}

// Root's credentials can be rotated while a node runs: with a new access key, or with a second secret for the same id.
func TestRootCredentialsAreRotated(t *testing.T) {
	const first, second, third = "the first secret", "the second secret", "the third secret"
	ids, err := access.NewRoot("1", rootKey("a", first))
	if err != nil {
		t.Fatal(err)
	}
	secretsOf := func(id string) (all []string) {
		found, _ := ids.Lookup(id)
		for ; found != nil; found = found.Previous {
			all = append(all, string(found.Secret))
		}
		return all
	}
	for _, step := range []struct {
		name         string
		keys         []access.RootKey
		wantErr      bool
		wantA, wantB []string // the secrets that the access keys "a" and "b" must have afterwards
	}{
		{
			name:  "a second key is added",
			keys:  []access.RootKey{rootKey("b", second), rootKey("a", first)},
			wantA: []string{first},
			wantB: []string{second},
		},
		{
			name:  "the first key is removed",
			keys:  []access.RootKey{rootKey("b", second)},
			wantB: []string{second},
		},
		{
			name:  "a key gets a second secret",
			keys:  []access.RootKey{rootKey("b", third), rootKey("b", second)},
			wantB: []string{third, second},
		},
		{
			name:    "a short secret changes nothing",
			keys:    []access.RootKey{rootKey("b", "short")},
			wantErr: true,
			wantB:   []string{third, second},
		},
	} {
		if err := ids.SetRoot("1", step.keys...); (err != nil) != step.wantErr {
			t.Errorf("%s: got the error %v, want one: %t", step.name, err, step.wantErr)
		}
		for id, want := range map[string][]string{"a": step.wantA, "b": step.wantB} {
			if got := secretsOf(id); !slices.Equal(got, want) {
				t.Errorf("%s: %s has the secrets %q, want %q", step.name, id, got, want)
			}
		}
	}
}

// An identity keeps a pool of HMAC instances for checking request signatures. Under concurrent use, a pooled instance
// must give the same result as a new one. The V1 signature scheme appends "&" to the secret.
func TestPooledMACsMatchNewOnes(t *testing.T) {
	ids, err := access.NewRoot("1", rootKey("ak", secret))
	if err != nil {
		t.Fatal(err)
	}
	id, _ := ids.Lookup("ak")
	var wg sync.WaitGroup
	for worker := range 4 {
		wg.Go(func() {
			for i := range 200 {
				text := fmt.Appendf(nil, "text %d of %d", i, worker)
				for kind, want := range map[access.MACKind][]byte{
					access.V1SHA1:   hmacOf(sha1.New, secret+"&", text),
					access.V1SHA256: hmacOf(sha256.New, secret+"&", text),
					access.V3SHA256: hmacOf(sha256.New, secret, text),
				} {
					m := id.MAC(kind)
					m.Write(text)
					if got := m.Sum(nil); !bytes.Equal(got, want) {
						t.Errorf("kind %d: %x, want %x", kind, got, want)
					}
					m.Release()
				}
			}
		})
	}
	wg.Wait()
}

func hmacOf(newHash func() hash.Hash, key string, text []byte) []byte {
	h := hmac.New(newHash, []byte(key))
	h.Write(text)
	return h.Sum(nil)
}

func TestParseSignatureAcceptsOnlyTheNamesOfVersions(t *testing.T) {
	for _, s := range []protocol.Signature{protocol.SignatureV1, protocol.SignatureV3} {
		if got, ok := protocol.ParseSignature(s.String()); !ok || got != s {
			t.Errorf("ParseSignature(%q) = %v, %v; want %v", s.String(), got, ok, s)
		}
	}
	for _, word := range []string{"", "V3", "v2"} {
		if s, ok := protocol.ParseSignature(word); ok {
			t.Errorf("%q is parsed as %v, want it rejected", word, s)
		}
	}
}
