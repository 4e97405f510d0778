package keys

import (
	"crypto/sha256"
	"encoding/hex"

	"meridian/crypto"
)

// Ring is a region's keyring: either a running node's Material, or a crypto.Keyring that a CLI command has unwrapped.
type Ring interface {
	Wrap(b crypto.Binding, material []byte) ([]byte, error)
	Unwrap(b crypto.Binding, wrapped []byte) (crypto.Secret, error)
	Fingerprint(b crypto.Binding, material []byte) ([]byte, error)
	SameMaterial(b crypto.Binding, fingerprint, material []byte) (bool, error)
}

// CABinding returns the binding under which the private key of the CA with this certificate chain is wrapped.
func CABinding(region string, chain []byte) crypto.Binding {
	sum := sha256.Sum256(chain)
	return crypto.Binding{Region: region, Purpose: crypto.PurposeCA, Name: hex.EncodeToString(sum[:])}
}
