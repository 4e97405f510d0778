package actions

import (
	"testing"

	"meridian/crypto"
)

func TestEachSpecHasAnAlgorithmAndAUsage(t *testing.T) {
	for _, spec := range keySpecs {
		possible := keyUsages(spec.Algorithm)
		if len(possible) == 0 || spec.Algorithm.Symmetric() != (spec.Name == specAES256 || spec.Name == specSM4) {
			t.Errorf("%s: %v", spec.Name, possible)
		}
	}
	if algorithmOf("none") != 0 || algorithmOf(specRSA3072) != crypto.AlgorithmRSA3072 {
		t.Error("algorithmOf")
	}
}
