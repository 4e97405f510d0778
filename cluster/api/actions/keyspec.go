package actions

import (
	"meridian/crypto"
	"meridian/store"
)

// Key specs of the API.
const (
	SpecAES256  = "Aliyun_AES_256"
	SpecSM4     = "Aliyun_SM4"
	SpecRSA2048 = "RSA_2048"
	SpecRSA3072 = "RSA_3072"
	SpecECP256  = "EC_P256"
	SpecECP256K = "EC_P256K"
	SpecSM2     = "EC_SM2"
)

// keySpec pairs the name of a key spec with the algorithm of its versions.
type keySpec struct {
	Name      string
	Algorithm crypto.Algorithm
}

// KeySpecs lists the key specs in the order of Alibaba Cloud's documentation.
var KeySpecs = []keySpec{
	{SpecAES256, crypto.AlgorithmXAES256GCM},
	{SpecSM4, crypto.AlgorithmXSM4GCM},
	{SpecRSA2048, crypto.AlgorithmRSA2048},
	{SpecRSA3072, crypto.AlgorithmRSA3072},
	{SpecECP256, crypto.AlgorithmECP256},
	{SpecECP256K, crypto.AlgorithmECP256K},
	{SpecSM2, crypto.AlgorithmSM2},
}

// KeySpecNames lists the names of KeySpecs.
var KeySpecNames = func() (names []string) {
	for _, s := range KeySpecs {
		names = append(names, s.Name)
	}
	return names
}()

// AlgorithmOf returns the algorithm of a key spec, or 0 if the spec is unknown.
func AlgorithmOf(spec string) crypto.Algorithm {
	for _, s := range KeySpecs {
		if s.Name == spec {
			return s.Algorithm
		}
	}
	return 0
}

// KeyUsages returns the key usages that an algorithm supports. The first is the default.
func KeyUsages(a crypto.Algorithm) (all []string) {
	if a.Symmetric() || len(a.EncryptionSchemes()) > 0 {
		all = append(all, UsageEncrypt)
	}
	if len(a.SignatureSchemes()) > 0 {
		all = append(all, UsageSign)
	}
	return all
}

// IsSymmetric reports whether the symmetric actions can use a key.
func IsSymmetric(k *store.Key) bool { return k.Spec == SpecAES256 || k.Spec == SpecSM4 }

// Key usages, origins and protection levels of the API.
const (
	UsageEncrypt       = "ENCRYPT/DECRYPT"
	UsageSign          = "SIGN/VERIFY"
	OriginKMS          = "Aliyun_KMS"
	OriginExternal     = "EXTERNAL"
	ProtectionSoftware = "SOFTWARE"
	ProtectionHSM      = "HSM"
)
