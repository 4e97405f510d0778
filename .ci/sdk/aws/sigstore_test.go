package sdkaws

import (
	"bytes"
	"crypto/mldsa"
	"crypto/rand"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/config"
	sigstore "github.com/sigstore/sigstore/pkg/signature/kms/aws"
)

// sigstore's AWS backend creates an ML-DSA key, signs a message that is too long for RAW, and verifies it.
func TestSigstoreSignsWithMLDSA(t *testing.T) {
	root := rootOf(t, west).Options()
	reference := "awskms://" + strings.TrimPrefix(*root.BaseEndpoint, "https://") + "/alias/" + rand.Text()
	signer := must(sigstore.LoadSignerVerifier(t.Context(), reference,
		config.WithRegion(root.Region),
		config.WithCredentialsProvider(root.Credentials),
		config.WithHTTPClient(root.HTTPClient),
	))(t)
	public := must(signer.CreateKey(t.Context(), "ML_DSA_65"))(t).(*mldsa.PublicKey)
	message := make([]byte, 100_000)
	signature := must(signer.SignMessage(bytes.NewReader(message)))(t)
	if err := signer.VerifySignature(bytes.NewReader(signature), bytes.NewReader(message)); err != nil {
		t.Errorf("sigstore rejects the signature: %v", err)
	}
	if err := mldsa.Verify(public, message, signature, nil); err != nil {
		t.Errorf("Go rejects the signature: %v", err)
	}
}
