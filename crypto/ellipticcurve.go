package crypto

import "encoding/asn1"

// pointBytes is the length of an uncompressed point on any supported curve: 0x04 || x || y (SEC 1 section 2.3.3).
const pointBytes = 1 + 32 + 32

// uncompressed is the first byte of an uncompressed point.
const uncompressed = 0x04

// scalarBytes is the length of a private key on any supported curve.
const scalarBytes = 32

// curve returns the object identifier and the name of an algorithm's curve. An algorithm without a curve gets SM2's.
func (a Algorithm) curve() (oid asn1.ObjectIdentifier, name string) {
	switch a {
	case AlgorithmECP256:
		return oidP256, "NIST P-256"
	case AlgorithmECP256K:
		return oidSecp256k1, "secp256k1"
	}
	return oidSM2, "SM2"
}

// parsePoint parses an elliptic curve public key, which must be an uncompressed point on the algorithm's named curve.
func parsePoint(a Algorithm, info subjectPublicKeyInfo) (*PublicKey, error) {
	want, name := a.curve()
	if !info.Algorithm.Algorithm.Equal(oidEC) {
		return nil, badPublicKey("not an elliptic curve key")
	}
	var oid asn1.ObjectIdentifier
	rest, err := asn1.Unmarshal(info.Algorithm.Parameters.FullBytes, &oid)
	if err != nil || len(rest) != 0 || !oid.Equal(want) {
		return nil, badPublicKey("not on the named curve %s", name)
	}
	point := info.PublicKey.Bytes
	if len(point) != pointBytes || point[0] != uncompressed {
		return nil, badPublicKey("not an uncompressed point")
	}
	var impl publicKeyImpl
	switch a {
	case AlgorithmECP256:
		impl, err = parseP256Public(point)
	case AlgorithmECP256K:
		impl, err = parseSecp256k1Public(point)
	case AlgorithmSM2:
		impl, err = parseSM2Public(point)
	}
	if err != nil {
		return nil, badPublicKey("not a point on the curve %s", name)
	}
	return newPointKey(a, impl, point)
}

// newPointKey builds an elliptic curve PublicKey from its uncompressed point.
func newPointKey(a Algorithm, impl publicKeyImpl, point []byte) (*PublicKey, error) {
	oid, _ := a.curve()
	parameters, err := asn1.Marshal(oid)
	if err != nil {
		return nil, err
	}
	return newPublicKey(a, impl, oidEC, parameters, point)
}
