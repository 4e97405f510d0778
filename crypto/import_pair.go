package crypto

import (
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"math/big"
	"slices"
	"strings"
)

// This file reads private keys as other programs write them. It drops the errors of the decoders, which could reveal
// parts of a key.

// foreignECKey is the structure of RFC 5915 section 3, as far as it is needed.
type foreignECKey struct {
	Version int
	Scalar  []byte
	Curve   asn1.ObjectIdentifier `asn1:"optional,explicit,tag:0"`
}

var errNoPrivateKey = badMaterial("it is not a private key in PKCS #8, PKCS #1 or SEC 1 without encryption")

// normalizePrivateKey converts a private key of the algorithm want from DER to the result of [PrivateKey.Marshal].
func normalizePrivateKey(want Algorithm, der []byte) (Secret, error) {
	found, material, err := convertPrivateKey(der)
	switch {
	case err != nil:
	case found != want:
		err = badMaterial("it is a key of spec %s, not %s", found.Spec(), want.Spec())
	default:
		_, err = ParsePrivateKey(want, material)
	}
	if errors.Is(err, ErrPrivateKey) {
		err = badMaterial("it is %s", strings.TrimPrefix(err.Error(), ErrPrivateKey.Error()+": "))
	}
	if err != nil {
		material.Wipe()
		return nil, err
	}
	return material, nil
}

// convertPrivateKey returns the algorithm of a private key in DER, and the key in the form of [PrivateKey.Marshal].
func convertPrivateKey(der []byte) (Algorithm, Secret, error) {
	var value asn1.RawValue
	if rest, err := asn1.Unmarshal(der, &value); err != nil || len(rest) > 0 {
		return 0, nil, errNoPrivateKey
	}
	var info privateKeyInfo
	_, errPKCS8 := asn1.Unmarshal(der, &info)
	defer clear(info.PrivateKey)
	var curve asn1.ObjectIdentifier
	switch oid := info.Algorithm.Algorithm; {
	case errPKCS8 != nil:
		if a, material, err := convertRSA(der); err != errNoPrivateKey {
			return a, material, err
		}
		return convertEC(der, nil)
	case oid.Equal(oidRSA):
		return convertRSA(info.PrivateKey)
	case oid.Equal(oidEC):
		_, _ = asn1.Unmarshal(info.Algorithm.Parameters.FullBytes, &curve) // explicit parameters name no curve
		return convertEC(info.PrivateKey, curve)
	default:
		a := findAlgorithm(func(row *algorithmInfo) bool { return row.oid != nil && row.oid.Equal(oid) })
		family, ok := a.info().pairs.(pkcs8Converter)
		if !ok {
			return 0, nil, badMaterial("it is a key of the algorithm %s, which no key spec can import", oid)
		}
		material, err := family.convertPKCS8(a, der, info.PrivateKey)
		return a, material, err
	}
}

// pkcs8Converter is implemented by a pairFamily whose specs have an oid and can be imported.
type pkcs8Converter interface {
	// convertPKCS8 converts a key in PKCS #8 to the form of [PrivateKey.Marshal]. inner is the field privateKey of der.
	convertPKCS8(a Algorithm, der, inner []byte) (Secret, error)
}

// convertRSA converts a key in PKCS #1.
func convertRSA(der []byte) (Algorithm, Secret, error) {
	key, err := x509.ParsePKCS1PrivateKey(der)
	if err != nil {
		return 0, nil, errNoPrivateKey
	}
	a := findAlgorithm(func(info *algorithmInfo) bool { return info.rsaBits == key.N.BitLen() })
	if a == 0 {
		return 0, nil, badMaterial("it is an RSA key of %d bits, which no key spec has", key.N.BitLen())
	}
	if len(key.Primes) != 2 {
		return 0, nil, badMaterial("it is an RSA key with more than two primes")
	}
	material, err := x509.MarshalPKCS8PrivateKey(canonicalRSA(key))
	return a, material, err
}

// canonicalRSA returns a key with its larger prime first and its smallest private exponent. Programs differ in both,
// but a later import must yield the same material. This runs once for an import, and not in constant time.
func canonicalRSA(key *rsa.PrivateKey) *rsa.PrivateKey {
	primes := slices.SortedFunc(slices.Values(key.Primes), func(a, b *big.Int) int { return b.Cmp(a) })
	one := big.NewInt(1)
	pMinusOne := new(big.Int).Sub(primes[0], one)
	qMinusOne := new(big.Int).Sub(primes[1], one)
	lcm := new(big.Int).Mul(pMinusOne, qMinusOne)
	lcm.Div(lcm, new(big.Int).GCD(nil, nil, pMinusOne, qMinusOne))
	return &rsa.PrivateKey{PublicKey: key.PublicKey, D: new(big.Int).Mod(key.D, lcm), Primes: primes}
}

// convertEC converts a key in SEC 1. curve is nil unless an enclosing structure has named it.
func convertEC(der []byte, curve asn1.ObjectIdentifier) (Algorithm, Secret, error) {
	var key foreignECKey
	_, err := asn1.Unmarshal(der, &key)
	defer clear(key.Scalar)
	if err != nil || key.Version != 1 {
		return 0, nil, errNoPrivateKey
	}
	if curve == nil {
		curve = key.Curve
	}
	a := findAlgorithm(func(info *algorithmInfo) bool { return info.curveOID != nil && info.curveOID.Equal(curve) })
	if a == 0 {
		return 0, nil, badMaterial("it is a key on a curve that it does not name, or that no key spec has")
	}
	nist, isNIST := a.info().pairs.(nistPairs)
	size := scalarBytes
	if isNIST {
		size = (nist.curve.Params().BitSize + 7) / 8
	}
	if len(key.Scalar) > size {
		return 0, nil, errNoPrivateKey
	}
	scalar := make(Secret, size) // old releases of OpenSSL omit leading zeros
	copy(scalar[size-len(key.Scalar):], key.Scalar)
	if !isNIST {
		return a, scalar, nil
	}
	defer scalar.Wipe()
	private, err := ecdsa.ParseRawPrivateKey(nist.curve, scalar)
	if err != nil {
		return 0, nil, errNoPrivateKey
	}
	material, err := x509.MarshalPKCS8PrivateKey(private)
	return a, material, err
}
