package actions

import (
	"testing"

	"meridian/crypto"
)

func TestEachSpecHasAnAlgorithmAndAUsage(t *testing.T) {
	for _, spec := range KeySpecs {
		possible := KeyUsages(spec.Algorithm)
		if len(possible) == 0 || spec.Algorithm.Symmetric() != (spec.Name == SpecAES256 || spec.Name == SpecSM4) {
			t.Errorf("%s: %v", spec.Name, possible)
		}
	}
	if AlgorithmOf("none") != 0 || AlgorithmOf(SpecRSA3072) != crypto.AlgorithmRSA3072 {
		t.Error("algorithmOf")
	}
}
