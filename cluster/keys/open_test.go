package keys

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storetest/must"
)

// wantError checks that err wraps target and contains text.
func wantError(t *testing.T, err, target error, text string) {
	t.Helper()
	if !errors.Is(err, target) || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v, want %q with %q", err, target, text)
	}
}

// tryOpen returns the error with which a host fails to open a region's keyring, or nil.
func tryOpen(t *testing.T, host HostKeys, region store.Region) error {
	k, err := host.Open(t.Context(), region)
	if err == nil {
		k.Close()
	}
	return err
}

// The canary is a known text that the region stores wrapped under its keyring. If it unwraps to any other text, the
// node must stay sealed.
func TestKeyringDoesNotOpenIfItsCanaryHasAnotherPlaintext(t *testing.T) {
	region, key := newRegionWithHolder(t)
	k := must.Get(Open(t.Context(), region, key))
	defer k.Close()
	openWithCanary := func(text string) error {
		region.Canary = must.Get(k.Wrap(canaryBinding(region.Region, region.ClusterID), []byte(text)))
		return tryOpen(t, HostKeys{Seal: key}, region)
	}
	wantError(t, openWithCanary(canary+"."), ErrSealed, "the region's canary decrypts to an unexpected value")
	if err := openWithCanary(canary); err != nil {
		t.Errorf("with the right plaintext: %v", err)
	}
}

// The keyring has two layers: the root key wraps a random key (the "generation key"), and that key encrypts the
// keyring's content. In each case here, the random key unwraps correctly. Open must still fail if the content is
// encrypted with another key, or does not parse.
func TestKeyringDoesNotOpenIfItsContentIsInvalid(t *testing.T) {
	region, key := newRegionWithHolder(t)
	k := must.Get(Open(t.Context(), region, key))
	defer k.Close()
	content := []byte(must.Get(k.marshal()))
	generationKey := bytes.Repeat([]byte{1}, crypto.KeyBytes)
	otherKey := bytes.Repeat([]byte{2}, crypto.KeyBytes)
	for name, tc := range map[string]struct {
		key, content []byte
		want         error
	}{
		"valid":                        {generationKey, content, nil},
		"encrypted with another key":   {otherKey, content, seal.ErrUnwrap},
		"followed by an invalid field": {generationKey, slices.Concat(content, []byte{0xff}), seal.ErrUnwrap},
	} {
		aad := contentAAD(region.Region, region.ClusterID, region.Keyring)
		region.Keyring.Ciphertext = must.Get(crypto.NewXAES(tc.key)).Seal(nil, tc.content, aad)
		aad = copyAAD(region.Region, region.ClusterID, region.Keyring)
		region.Keyrings[0] = store.WrappedKeyring(must.Get(must.Get(key.Holder()).Wrap(generationKey, aad)))
		if err := tryOpen(t, HostKeys{Seal: key}, region); !errors.Is(err, tc.want) {
			t.Errorf("%s: got the error %v, want %v", name, err, tc.want)
		}
	}
}

func TestHostWithoutARootKeyCannotOpenOrCreateAKeyring(t *testing.T) {
	region, key := newRegionWithHolder(t)
	var host HostKeys
	wantError(t, tryOpen(t, host, region), ErrSealed, "no root key is configured")
	_, err := host.Provider(t.Context(), key.ID())
	wantError(t, err, ErrSealed, "creating the region requires a root key")

	host.Seal = key
	if err := tryOpen(t, host, region); err != nil {
		t.Errorf("with the root key, the keyring does not open: %v", err)
	}
	if got, err := host.Provider(t.Context(), key.ID()); got != key || err != nil {
		t.Errorf("with the root key, Provider returned %v, %v; want %v", got, err, key)
	}
}

// A host's own key for unsealing (its node key) is corrupt, and the host has no root key file. The error must name only
// the node key. A host with a node key needs no root key file, so an error about that file would mislead the operator.
func TestCorruptNodeKeyIsReportedInsteadOfTheMissingRootKey(t *testing.T) {
	region, _ := newRegionWithHolder(t)
	dir := t.TempDir()
	host := HostKeys{
		NodeKey: seal.NewNodeKey(filepath.Join(dir, "node.key"), nil),
		Seal:    seal.Path(filepath.Join(dir, "root.key")),
	}
	wantError(t, tryOpen(t, host, region), fs.ErrNotExist, "root.key") // neither file exists

	if err := os.WriteFile(host.NodeKey.Path(), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	err := tryOpen(t, host, region)
	wantError(t, err, ErrSealed, "node.key: the file is corrupt")
	if errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the error %q also reports the missing root key", err)
	}
}

// corruptingProvider changes the last byte of everything that it unwraps.
type corruptingProvider struct{ seal.Provider }

func (p corruptingProvider) Unwrap(ctx context.Context, w seal.Wrapped, aad []byte) (crypto.Secret, error) {
	plaintext, err := p.Provider.Unwrap(ctx, w, aad)
	if err == nil {
		plaintext[len(plaintext)-1] ^= 1
	}
	return plaintext, err
}

func TestKeyringIsNotGeneratedUnderARootKeyThatCorruptsIt(t *testing.T) {
	// This helper also shows that the root key works as long as nothing corrupts its output.
	region, key := newRegionWithHolder(t)
	wrapped, _, err := Generate(t.Context(), corruptingProvider{key}, region.Region, region.ClusterID)
	const want = "cluster: unwrapping with the root key returned a different keyring than was wrapped"
	if fmt.Sprint(err) != want {
		t.Errorf("got the error %v, want %q", err, want)
	}
	if wrapped.Ciphertext != nil {
		t.Error("Generate returned a keyring, want none")
	}
}
