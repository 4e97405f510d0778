package keys

import (
	"bytes"
	"errors"
	"testing"

	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// newRegionWithHolder returns a region and its root key. The region's keyring has format 2, which lists the keys that
// can unlock it (its holders). Here the root key is the only one.
func newRegionWithHolder(t testing.TB) (store.Region, *seal.Key) {
	t.Helper()
	key, err := seal.GenerateKey()
	must.OK(t, err)
	t.Cleanup(func() { must.OK(t, key.Close()) })
	region := store.Region{Region: "r1", ClusterID: []byte("cluster id 00001")}
	wrapped, canary, err := Generate(t.Context(), key, region.Region, region.ClusterID)
	must.OK(t, err)
	region.Keyrings = []store.WrappedKeyring{store.WrappedKeyring(wrapped)}
	region.Canary = canary
	k, err := Open(t.Context(), region, key)
	must.OK(t, err)
	defer k.Close()
	h, err := key.Holder()
	must.OK(t, err)
	k.Content.Holders = []*storepb.KeyHolder{{Name: "root", KeyId: h.KeyID, PublicKey: h.PublicKey, AuthKey: h.AuthKey}}
	next, err := k.Next()
	must.OK(t, err)
	return region.WithKeyring(next), key
}

// A keyring opens in its own region. It must not open if the stored record has another region name or cluster id, or if
// the keyring's version number (generation), the number of its current KEK (epoch) or its format has been changed.
func TestKeyringIsBoundToItsRegionAndGeneration(t *testing.T) {
	region, key := newRegionWithHolder(t)
	k, err := Open(t.Context(), region, key)
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	if k.Generation != 1 {
		t.Errorf("the generation is %d, want 1", k.Generation)
	}
	if name := k.Content.Holders[0].Name; name != "root" {
		t.Errorf("the holder is %q, want root", name)
	}
	if k.Content.Keks != nil {
		t.Error("the keyring's content still has its KEKs after Open")
	}
	for name, change := range map[string]func(*store.Region){
		"region":     func(r *store.Region) { r.Region = "r2" },
		"cluster":    func(r *store.Region) { r.ClusterID = []byte("cluster id 00002") },
		"generation": func(r *store.Region) { r.Keyring.Generation++ },
		"format 1":   func(r *store.Region) { r.Keyring = store.EncryptedKeyring{} },
		"epoch":      func(r *store.Region) { r.Keyring.Epoch++ },
	} {
		changed := region
		change(&changed)
		if _, err := Open(t.Context(), changed, key); !errors.Is(err, seal.ErrUnwrap) || !errors.Is(err, ErrSealed) {
			t.Errorf("with another %s: %v; want seal.ErrUnwrap and ErrSealed", name, err)
		}
	}
}

// FuzzOpen checks that a keyring opens only if neither its ciphertext nor the wrapped key that decrypts it is altered.
func FuzzOpen(f *testing.F) {
	region, key := newRegionWithHolder(f)
	f.Add(region.Keyring.Ciphertext, region.Keyrings[0].Ciphertext)
	f.Add(region.Keyring.Ciphertext[1:], region.Keyrings[0].Ciphertext[:31])
	f.Fuzz(func(t *testing.T, keyring, holderCopy []byte) {
		changed := region
		changed.Keyring.Ciphertext = keyring
		changed.Keyrings = []store.WrappedKeyring{region.Keyrings[0]}
		changed.Keyrings[0].Ciphertext = holderCopy
		k, err := Open(t.Context(), changed, key)
		if err == nil {
			k.Close()
		}
		isOriginal := bytes.Equal(keyring, region.Keyring.Ciphertext) &&
			bytes.Equal(holderCopy, region.Keyrings[0].Ciphertext)
		if isOriginal != (err == nil) {
			t.Fatalf("Open returned %v; want success only for the original keyring (this one is: %v)", err, isOriginal)
		}
	})
}
