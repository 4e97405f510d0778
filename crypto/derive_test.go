package crypto

import (
	"bytes"
	"encoding/hex"
	"errors"
	"slices"
	"testing"
)

// Checkpoints and digests of years rest on these bytes, which another implementation of HKDF has made.
func TestDerivedKeysStay(t *testing.T) {
	first, err := ParseKeyring(slices.Concat([]byte(keyringMagic), []byte{0, 1, 0, 0, 0, 1}, bytes.Repeat([]byte{7}, KeyBytes)))
	if err != nil {
		t.Fatal(err)
	}
	rotated, err := first.Rotate()
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range []*Keyring{first, rotated} {
		for purpose, want := range map[Purpose]string{
			PurposeCheckpoint: "286d91cfa715a225d2fdfb770d88f39ff352a0fa5ba7e7c2997abe100fc40d23",
			PurposeDigest:     "c9c2f2e5c1ccbfedebba310dc2e6ce406499c49fecab5e681af89fd75a0f0193",
		} {
			if got, err := k.Derive(purpose); err != nil || hex.EncodeToString(got) != want {
				t.Errorf("%s: %x, %v", purpose, []byte(got), err)
			}
		}
		k.Close()
		if _, err := k.Derive(PurposeDigest); !errors.Is(err, ErrKeyringClosed) {
			t.Error(err)
		}
	}
}
