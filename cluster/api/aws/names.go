package aws

import (
	"meridian/cluster/api/actions"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store/typo"
)

// nameTable pairs the values of an AWS enumeration with Meridian's. The first pair that matches counts.
type nameTable []struct{ aws, native string }

// symmetricDefault is both the spec of a symmetric key and the name of its encryption algorithm.
const symmetricDefault = "SYMMETRIC_DEFAULT"

// creatableSpecs lists the key specs that CreateKey accepts. The names that AWS uses only in China just describe keys
// from the other API.
var creatableSpecs = func() (t nameTable) {
	for _, spec := range crypto.KeySpecs() {
		if name, chinaOnly := crypto.AlgorithmOf(spec).AWSSpec(); !chinaOnly {
			t = append(t, nameTable{{name, spec}}...)
		}
	}
	return t
}()

var (
	usages  = nameTable{{"ENCRYPT_DECRYPT", crypto.UsageEncrypt}, {"SIGN_VERIFY", crypto.UsageSign}}
	origins = nameTable{{"AWS_KMS", actions.OriginKMS}, {"EXTERNAL", actions.OriginExternal}}

	encryptionAlgorithms = nameTable{
		{symmetricDefault, symmetricDefault},
		{"RSAES_OAEP_SHA_1", string(crypto.RSAESOAEPSHA1)},
		{"RSAES_OAEP_SHA_256", string(crypto.RSAESOAEPSHA256)},
	}
	signingAlgorithms = nameTable{
		{"RSASSA_PKCS1_V1_5_SHA_256", string(crypto.RSAPKCS1SHA256)},
		{"RSASSA_PSS_SHA_256", string(crypto.RSAPSSSHA256)},
		{"ECDSA_SHA_256", string(crypto.ECDSASHA256)},
	}
)

// awsName returns the AWS name for one of Meridian's, or "" if there is none.
func (t nameTable) awsName(native string) string {
	for _, pair := range t {
		if pair.native == native {
			return pair.aws
		}
	}
	return ""
}

// nativeName translates the value of a field, and rejects the request if Meridian has no equivalent.
func (x *Exchange) nativeName(t nameTable, field, value string) string {
	for _, pair := range t {
		if pair.aws == value {
			return pair.native
		}
	}
	var supported []string
	for _, pair := range t {
		supported = append(supported, pair.aws)
	}
	x.reject(errUnsupported(field+" "+actions.Quoted(wire.Truncate(value)), "it must be "+typo.OrList(supported)))
	return ""
}
