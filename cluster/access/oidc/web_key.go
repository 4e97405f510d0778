package oidc

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"meridian/store/storepb"
	"meridian/store/workload"
)

const (
	minRSABits      = 2048
	maxRSABits      = 4096 // limits the cost of an exchange
	maxExponentBits = 31   // the limit of crypto/rsa
	p256Bytes       = 32
)

// These errors complete a sentence that starts with the key.
var (
	errOtherPurpose = errors.New("is not for signing tokens")
	errSecretKey    = errors.New("is a secret key")
	errMalformedKey = errors.New("is malformed")
)

// webKey is a JSON Web Key. Certificates and thumbprints are left out, because nothing relies on them.
type webKey struct {
	Type      string `json:"kty"`
	ID        string `json:"kid"`
	Use       string `json:"use"`
	Algorithm string `json:"alg"`
	N         string `json:"n"`
	E         string `json:"e"`
	Curve     string `json:"crv"`
	X         string `json:"x"`
	Y         string `json:"y"`
	Private   string `json:"d"`
	Symmetric string `json:"k"`
}

// parseWebKey returns a key for RS256 or ES256. With an error, it returns only the key's id, which may be empty, and
// the public part of a secret key.
func parseWebKey(text []byte) (*storepb.IssuerKey, error) {
	var k webKey
	syntaxErr := json.Unmarshal(text, &k) // fills the other fields even if one has the wrong type
	key := &storepb.IssuerKey{Id: k.ID}
	switch {
	case k.Private != "" || k.Symmetric != "":
		k.Algorithm = ""
		key.Public, _ = k.encodePublicKey() // it may have none
		return key, errSecretKey
	case k.Use != "" && k.Use != "sig" && k.Use != "jwt-svid": // a SPIFFE bundle has the latter
		return key, errOtherPurpose
	case syntaxErr != nil:
		return key, errMalformedKey
	case len(k.ID) > workload.MaxKeyIDBytes:
		return key, fmt.Errorf("has an id of more than %d bytes", workload.MaxKeyIDBytes)
	}
	var err error
	key.Public, err = k.encodePublicKey()
	return key, err
}

func (k *webKey) encodePublicKey() ([]byte, error) {
	public, err := k.publicKey()
	if err != nil {
		return nil, err
	}
	return x509.MarshalPKIXPublicKey(public)
}

func (k *webKey) publicKey() (any, error) {
	allows := func(a jose.SignatureAlgorithm) bool { return k.Algorithm == "" || k.Algorithm == string(a) }
	switch {
	case k.Type == "RSA" && allows(jose.RS256):
		return k.rsaKey()
	case k.Type == "EC" && k.Curve == "P-256" && allows(jose.ES256):
		return k.p256Key()
	}
	return nil, errors.New("is not for RS256 or ES256")
}

func (k *webKey) rsaKey() (*rsa.PublicKey, error) {
	n := decodeInteger(k.N)
	e := decodeInteger(k.E)
	switch {
	case n == nil || e == nil:
		return nil, errMalformedKey
	case n.BitLen() < minRSABits || n.BitLen() > maxRSABits:
		return nil, fmt.Errorf("has %d bits, but must have %d to %d", n.BitLen(), minRSABits, maxRSABits)
	case n.Bit(0) == 0 || e.Bit(0) == 0 || e.BitLen() < 2 || e.BitLen() > maxExponentBits:
		return nil, errMalformedKey
	}
	return &rsa.PublicKey{N: n, E: int(e.Int64())}, nil
}

func (k *webKey) p256Key() (*ecdsa.PublicKey, error) {
	point := []byte{4} // the uncompressed form
	for _, text := range []string{k.X, k.Y} {
		coordinate := decodeInteger(text)
		if coordinate == nil || coordinate.BitLen() > 8*p256Bytes {
			return nil, errMalformedKey
		}
		point = append(point, coordinate.FillBytes(make([]byte, p256Bytes))...)
	}
	key, err := ecdsa.ParseUncompressedPublicKey(elliptic.P256(), point)
	if err != nil {
		return nil, errMalformedKey
	}
	return key, nil
}

var toURLAlphabet = strings.NewReplacer("+", "-", "/", "_")

// decodeInteger returns the number in a field of a key, or nil. Issuers depart from RFC 7518, so it accepts both Base64
// alphabets, padding, and any number of leading zeros.
func decodeInteger(text string) *big.Int {
	decoded, err := base64.RawURLEncoding.DecodeString(toURLAlphabet.Replace(strings.TrimRight(text, "=\r\n")))
	if err != nil || len(decoded) == 0 {
		return nil
	}
	return new(big.Int).SetBytes(decoded)
}
