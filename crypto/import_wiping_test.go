package crypto

import (
	"testing"

	"meridian/cluster/node/clustertest/leftover"
	"meridian/store/storetest/tier"
)

// The test searches the heap, and so also finds the copies that a library makes.
func TestImportLeavesNoMaterialInMemory(t *testing.T) {
	tier.Slow(t)
	token, err := GenerateKey(AlgorithmRSA2048)
	if err != nil {
		t.Fatal(err)
	}
	schemes := []EncryptionScheme{RSAESOAEPSHA256}
	for scheme := range keyWrapSchemes {
		schemes = append(schemes, scheme)
	}
	for _, scheme := range schemes {
		t.Run(string(scheme), func(t *testing.T) {
			material := leftover.New(KeyBytes)
			plaintext := material.AppendTo(make([]byte, 0, KeyBytes))
			ciphertext, err := token.Public().WrapImport(scheme, plaintext)
			if notApproved(err) {
				t.Skip("FIPS-only mode rejects this scheme")
			}
			if err != nil {
				t.Fatal(err)
			}
			clear(plaintext)
			heap := leftover.HeapAfter(t, func() {
				imported, err := token.UnwrapImport(scheme, ciphertext, AlgorithmXAES256GCM)
				if err != nil {
					t.Fatal(err)
				}
				imported.Wipe()
			})
			if material.In(heap) {
				t.Error("the imported material is left in memory: wipe each copy that UnwrapImport makes")
			}
		})
	}
}
