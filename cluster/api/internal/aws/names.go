package aws

import (
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/crypto"
	"meridian/store/typo"
)

// nameTable pairs the values of an AWS enumeration with Meridian's. The first pair that matches counts.
type nameTable []struct{ aws, native string }

// symmetricDefault is both the spec of a symmetric key and the name of its encryption algorithm.
const symmetricDefault = "SYMMETRIC_DEFAULT"

// specsOf returns the key specs of the given kinds that a request may name. It omits SM2 and SM4, which AWS offers only
// in China: such keys are created through Alibaba Cloud's API, and their AWS names appear only in responses.
func specsOf(kinds ...crypto.Kind) (t nameTable) {
	for _, spec := range crypto.KeySpecs() {
		a := crypto.AlgorithmOf(spec)
		name, chinaOnly := a.AWSSpec()
		if !chinaOnly && slices.Contains(kinds, a.Kind()) {
			t = append(t, nameTable{{name, spec}}...)
		}
	}
	return t
}

// sharedNames lists values that have the same name in both APIs.
func sharedNames[Name ~string](names ...Name) (t nameTable) {
	for _, name := range names {
		t = append(t, nameTable{{string(name), string(name)}}...)
	}
	return t
}

var (
	creatableSpecs = specsOf(crypto.KindCipher, crypto.KindKeyPair, crypto.KindMAC)
	pairSpecs      = specsOf(crypto.KindKeyPair)

	usages = append(
		nameTable{{"ENCRYPT_DECRYPT", crypto.UsageEncrypt}, {"SIGN_VERIFY", crypto.UsageSign}},
		sharedNames(crypto.UsageMAC, crypto.UsageKeyAgreement, crypto.UsageEncapsulate)...)
	origins = nameTable{{"AWS_KMS", actions.OriginKMS}, {"EXTERNAL", actions.OriginExternal}}

	messageTypes = sharedNames(messageRaw, messageDigest, messagePreHash, messageMu)

	encryptionAlgorithms = sharedNames(symmetricDefault, crypto.RSAESOAEPSHA1, crypto.RSAESOAEPSHA256)
	wrappingAlgorithms   = sharedNames(
		crypto.RSAAESKeyWrapSHA256, crypto.RSAAESKeyWrapSHA1, crypto.RSAESOAEPSHA256, crypto.RSAESOAEPSHA1)
	wrappingSpecs           = sharedNames("RSA_2048", "RSA_3072", "RSA_4096")
	macAlgorithms           = sharedNames(crypto.SchemeNames(crypto.UsageMAC, crypto.KeySpecs()...)...)
	agreementAlgorithms     = sharedNames(crypto.ECDH)
	encapsulationAlgorithms = sharedNames(crypto.MLKEM)
	signingAlgorithms       = func() (t nameTable) {
		for _, s := range crypto.AWSSignatureSchemes() {
			t = append(t, nameTable{{s.AWSName(), string(s)}}...)
		}
		return t
	}()
)

// algorithmsByUsage gives the field that lists the algorithms of a key, and their names.
var algorithmsByUsage = map[string]struct {
	field string
	names nameTable
}{
	crypto.UsageEncrypt:      {"EncryptionAlgorithms", encryptionAlgorithms},
	crypto.UsageSign:         {"SigningAlgorithms", signingAlgorithms},
	crypto.UsageMAC:          {"MacAlgorithms", macAlgorithms},
	crypto.UsageKeyAgreement: {"KeyAgreementAlgorithms", agreementAlgorithms},
	crypto.UsageEncapsulate:  {"EncapsulationAlgorithms", encapsulationAlgorithms},
}

// awsName returns the AWS name for one of Meridian's, or "" if there is none.
func (t nameTable) awsName(native string) string {
	for _, pair := range t {
		if pair.native == native {
			return pair.aws
		}
	}
	return ""
}

var unsupportedSpecs = []string{"SM2", "ML_KEM_512"}

// unsupportedValues lists, by field, the values of AWS's enumerations for which Meridian has no equivalent.
var unsupportedValues = map[string][]string{
	"KeySpec":                    unsupportedSpecs,
	fieldResourceOwners:          {"OTHER_ACCOUNTS_VIA_RAM"},
	"CustomerMasterKeySpec":      {"SM2"},
	fieldPairSpec:                unsupportedSpecs,
	fieldAlgorithm:               {"SM2PKE"},
	actions.ParamSourceAlgorithm: {"SM2PKE"},
	fieldDestinationAlgorithm:    {"SM2PKE"},
	fieldSigningAlgorithm:        {"SM2DSA"},
	fieldWrappingAlgorithm:       {"RSAES_PKCS1_V1_5", "SM2PKE"},
	fieldWrappingSpec:            {"SM2"},
}

// nativeName translates the value of a field. It rejects any other value: as unsupported if AWS has it, and otherwise
// as invalid.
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
	reason := "it must be " + typo.OrList(supported)
	if slices.Contains(unsupportedValues[field], value) {
		x.reject(errUnsupported(field+" "+value, reason).WithCause(field, reason))
	} else {
		x.reject(wire.InvalidQuoting(field, reason+", not "+actions.Quoted(wire.Truncate(value)), reason))
	}
	return ""
}
