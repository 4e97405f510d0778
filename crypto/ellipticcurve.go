package crypto

import "encoding/asn1"

// pointBytes is the length of an uncompressed point on a 256-bit curve: 0x04 || x || y (SEC 1 section 2.3.3).
const pointBytes = 1 + 32 + 32

// uncompressed is the first byte of an uncompressed point.
const uncompressed = 0x04

// scalarBytes is the length of a private key on a 256-bit curve.
const scalarBytes = 32

// parsePoint parses an elliptic curve public key, which must be an uncompressed point of size bytes on the algorithm's
// named curve. decode checks that the point is on the curve.
func parsePoint(
	a Algorithm, info subjectPublicKeyInfo, size int, decode func(point []byte) (publicKeyImpl, error),
) (*PublicKey, error) {
	name := a.info().curveName
	if !info.Algorithm.Algorithm.Equal(oidEC) {
		return nil, badPublicKey("not an elliptic curve key")
	}
	var oid asn1.ObjectIdentifier
	rest, err := asn1.Unmarshal(info.Algorithm.Parameters.FullBytes, &oid)
	if err != nil || len(rest) != 0 || !oid.Equal(a.info().curveOID) {
		return nil, badPublicKey("not on the named curve %s", name)
	}
	point := info.PublicKey.Bytes
	if len(point) != size || point[0] != uncompressed {
		return nil, badPublicKey("not an uncompressed point")
	}
	impl, err := decode(point)
	if err != nil {
		return nil, badPublicKey("not a point on the curve %s", name)
	}
	return newPointKey(a, impl, point)
}

// newPointKey builds an elliptic curve PublicKey from its uncompressed point.
func newPointKey(a Algorithm, impl publicKeyImpl, point []byte) (*PublicKey, error) {
	parameters, err := asn1.Marshal(a.info().curveOID)
	if err != nil {
		return nil, err
	}
	return newPublicKey(a, impl, oidEC, parameters, point)
}
