package keys

import (
	"errors"
	"testing"

	"meridian/crypto"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// wantClosed requires that a keyring has wiped its KEKs.
func wantClosed(t *testing.T, name string, ring *crypto.Keyring) {
	t.Helper()
	if _, err := ring.Derive(crypto.PurposeDigest); !errors.Is(err, crypto.ErrKeyringClosed) {
		t.Errorf("%s is still in memory: its use gives the error %v, want ErrKeyringClosed", name, err)
	}
}

// A keyring is rotated because its KEKs may be known, so no copy of a retired KEK may stay in memory.
func TestReplacedKEKsAreWiped(t *testing.T) {
	u := newUnsealer(t, newRegionConfig(t))
	u.Refresh(t.Context())
	next := must.Get(u.Keyring())

	before := next.Keyring
	if err := next.AddKEK(new(storepb.StatePosition)); err != nil {
		t.Fatal(err)
	}
	wantClosed(t, "the keyring from before AddKEK", before)

	before = next.Keyring
	if err := next.RetireKEKs(); err != nil {
		t.Fatal(err)
	}
	wantClosed(t, "the keyring from before RetireKEKs", before)

	before = u.current.Keyring
	inUse := u.ring.Load()
	if err := u.install(next); err != nil {
		t.Fatal(err)
	}
	wantClosed(t, "the node's previous keyring", before)
	wantClosed(t, "the working copy of the previous keyring", inUse)

	inUse = u.ring.Load()
	u.dropRetiredKEKs()
	wantClosed(t, "the working copy with the retired KEK", inUse)

	inUse = u.ring.Load()
	u.Close()
	wantClosed(t, "the keyring of a stopped node", next.Keyring)
	wantClosed(t, "the working copy of a stopped node", inUse)
}
