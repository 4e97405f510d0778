package v3

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"net/http"

	kms "github.com/alibabacloud-go/kms-20160120/v4/client"
	"github.com/alibabacloud-go/tea/tea"
)

// oaep is the only wrapping algorithm that these exports use. The tests of the classic SDK cover the others.
const oaep = "RSAES_OAEP_SHA_256"

// testExport exports data keys under a public key whose private key the test holds. It then moves them to the other
// region without exposing their plaintext: the first region exports each under a public key of the second, which
// re-encrypts it.
func testExport(west, east *caller) {
	from, to := west.newKey(), east.newKey()
	privateKey, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		west.Fatal(err)
	}
	der, err := x509.MarshalPKIXPublicKey(privateKey.Public())
	if err != nil {
		west.Fatal(err)
	}
	transportKey := newKeyPair(east, "RSA_2048", encryptDecrypt)
	for range west.clients {
		created := must(west, (*kms.Client).GenerateAndExportDataKey, generateRequest(from, der)).Body
		got, err := rsa.DecryptOAEP(sha256.New(), nil, privateKey, west.decode(created.ExportedDataKey), nil)
		if err != nil || len(got) != 32 {
			west.Errorf("the export decrypts to %d bytes (%v), want 32", len(got), err)
		}
		if want := west.decrypt(created.CiphertextBlob, payments); !bytes.Equal(got, want) {
			west.Errorf("the export decrypts to %x, but the ciphertext to %x", got, want)
		}
		exported := must(west, (*kms.Client).ExportDataKey, &kms.ExportDataKeyRequest{
			CiphertextBlob: created.CiphertextBlob, EncryptionContext: payments,
			PublicKeyBlob:     encode(transportKey.public(east)),
			WrappingAlgorithm: tea.String(oaep), WrappingKeySpec: tea.String("RSA_2048")}).Body
		moved := must(east, (*kms.Client).ReEncrypt, &kms.ReEncryptRequest{
			CiphertextBlob: exported.ExportedDataKey, SourceKeyId: &transportKey.id, SourceKeyVersionId: &transportKey.version,
			SourceEncryptionAlgorithm: tea.String(oaep), DestinationKeyId: &to, DestinationEncryptionContext: reports}).Body
		if decrypted := east.decrypt(moved.CiphertextBlob, reports); !bytes.Equal(decrypted, got) {
			west.Errorf("in the other region the data key is %x, want %x", decrypted, got)
		}
	}
	wrong := generateRequest(from, der[1:])
	wantError(west, (*kms.Client).GenerateAndExportDataKey, wrong, http.StatusBadRequest, "InvalidParameter")
	long := generateRequest(from, der)
	long.NumberOfBytes = tea.Int32(191) // OAEP with SHA-256 and RSA-2048 can wrap at most 190 bytes.
	wantError(west, (*kms.Client).GenerateAndExportDataKey, long, http.StatusBadRequest, "InvalidParameter")
}

func generateRequest(key string, der []byte) *kms.GenerateAndExportDataKeyRequest {
	return &kms.GenerateAndExportDataKeyRequest{
		KeyId: &key, EncryptionContext: payments, PublicKeyBlob: encode(der),
		WrappingAlgorithm: tea.String(oaep), WrappingKeySpec: tea.String("RSA_2048"),
	}
}
