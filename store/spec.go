package store

import (
	"cmp"

	"meridian/crypto"
)

// originExternal is the origin of keys whose material is imported.
const originExternal = "EXTERNAL"

// specAlgorithms maps the API's key specs to their algorithms.
var specAlgorithms = map[string]crypto.Algorithm{
	"Aliyun_AES_256": crypto.AlgorithmXAES256GCM,
	"Aliyun_SM4":     crypto.AlgorithmXSM4GCM,
	"RSA_2048":       crypto.AlgorithmRSA2048,
	"RSA_3072":       crypto.AlgorithmRSA3072,
	"EC_P256":        crypto.AlgorithmECP256,
	"EC_P256K":       crypto.AlgorithmECP256K,
	"EC_SM2":         crypto.AlgorithmSM2,
}

// specAlgorithm returns the algorithm of a key spec, or 0 if the spec is unknown. An empty spec means the default spec.
func specAlgorithm(spec string) crypto.Algorithm { return specAlgorithms[cmp.Or(spec, defaultSpec)] }

// Algorithm returns the algorithm that every version of the key has.
func (k *Key) Algorithm() crypto.Algorithm { return specAlgorithm(k.Spec) }

// isSymmetric reports whether the keys of a spec are symmetric.
func isSymmetric(spec string) bool { return specAlgorithm(spec).Symmetric() }

// checkAlgorithmMatchesSpec rejects a version whose algorithm is not the algorithm of its key's spec.
func checkAlgorithmMatchesSpec(spec string, algorithm uint32) error {
	if a := specAlgorithm(spec); a == 0 || uint32(a) != algorithm {
		return rejectInvalid("algorithm %d of a version, spec %q of its key", algorithm, spec)
	}
	return nil
}
