package sdkaws

import (
	"crypto/mlkem"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
)

// Decapsulate recovers the secrets of Encapsulate, and of the test's own encapsulation with the public key.
func TestEncapsulation(t *testing.T) {
	root := rootOf(t, west)
	k := root.newKey(t, types.KeySpecMlKem768, types.KeyUsageTypeEncapsulateDecapsulate)
	_, user := newUser(t, k, "encapsulate,decapsulate")
	algorithms := []types.EncapsulationAlgorithmSpec{"ML_KEM"}
	same(t, root.describe(t, k.id).EncapsulationAlgorithms, algorithms)
	public := must(user.GetPublicKey(t.Context(), &kms.GetPublicKeyInput{KeyId: k.id}))(t)
	same(t, public.EncapsulationAlgorithms, algorithms)
	wantSecret := func(secret, ciphertext []byte) {
		t.Helper()
		got := must(user.Decapsulate(t.Context(), &kms.DecapsulateInput{
			KeyId: k.id, EncapsulationAlgorithm: "ML_KEM", SharedSecretCiphertextBlob: ciphertext,
		}))(t)
		same(t, got, &kms.DecapsulateOutput{KeyId: k.arn, EncapsulationAlgorithm: "ML_KEM", SharedSecret: secret})
	}

	raw := public.PublicKey[len(public.PublicKey)-mlkem.EncapsulationKeySize768:] // crypto/x509 lacks ML-KEM
	wantSecret(must(mlkem.NewEncapsulationKey768(raw))(t).Encapsulate())
	sent := must(user.Encapsulate(t.Context(), &kms.EncapsulateInput{KeyId: k.id, EncapsulationAlgorithm: "ML_KEM"}))(t)
	same(t, sent.KeyId, k.arn)
	same(t, sent.EncapsulationAlgorithm, "ML_KEM")
	wantSecret(sent.SharedSecret, sent.SharedSecretCiphertextBlob)
}
