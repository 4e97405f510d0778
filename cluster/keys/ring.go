package keys

import (
	"crypto/sha256"
	"encoding/hex"

	"meridian/crypto"
)

// Ring is a region's keyring: the Material of a node, or a crypto.Keyring that a command has opened.
type Ring interface {
	Wrap(b crypto.Binding, material []byte) ([]byte, error)
	Unwrap(b crypto.Binding, wrapped []byte) (crypto.Secret, error)
	Fingerprint(b crypto.Binding, material []byte) ([]byte, error)
	SameMaterial(b crypto.Binding, fingerprint, material []byte) (bool, error)
}

// AuthorityBinding is the place of the key of an authority with these certificates.
func AuthorityBinding(region string, chain []byte) crypto.Binding {
	sum := sha256.Sum256(chain)
	return crypto.Binding{Region: region, Purpose: crypto.PurposeAuthority, Name: hex.EncodeToString(sum[:])}
}
