package actions

import (
	"testing"

	"meridian/crypto"
)

func TestEachSpecHasAnAlgorithmAndAUsage(t *testing.T) {
	for _, spec := range keySpecs {
		possible := usages(spec.algorithm)
		if len(possible) == 0 || spec.algorithm.Symmetric() != (spec.name == specAES256 || spec.name == specSM4) {
			t.Errorf("%s: %v", spec.name, possible)
		}
	}
	if algorithmOf("none") != 0 || algorithmOf(specRSA3072) != crypto.AlgorithmRSA3072 {
		t.Error("algorithmOf")
	}
}
