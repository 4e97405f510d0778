package v3

import (
	"net/http"

	kms "github.com/alibabacloud-go/kms-20160120/v4/client"
	"github.com/alibabacloud-go/tea/tea"
)

// testDryRun sends each action that has the parameter DryRun to each node. A dry run always fails, and its error code
// says whether the real call would succeed.
func testDryRun(c, _ *caller) {
	const wouldSucceed = "DryRunOperationError"
	on, key, text := tea.String("true"), c.newKey(), encode([]byte("text"))
	blob := c.encrypt(key, []byte("text"), nil).CiphertextBlob
	signer, encrypter := newKeyPair(c, "EC_P256", signVerify), newKeyPair(c, "RSA_2048", encryptDecrypt)
	encrypted := encode(encryptOAEP(c, encrypter.der, oaep, []byte("text")))
	rsa2048, algorithm, ecdsa := tea.String("RSA_2048"), tea.String(oaep), tea.String("ECDSA_SHA_256")
	digest := encode(make([]byte, 32))
	for range c.clients {
		wantError(c, (*kms.Client).Encrypt, &kms.EncryptRequest{KeyId: &key, Plaintext: text, DryRun: on},
			http.StatusPreconditionFailed, wouldSucceed)
		wantError(c, (*kms.Client).Decrypt, &kms.DecryptRequest{CiphertextBlob: blob, DryRun: on},
			http.StatusPreconditionFailed, wouldSucceed)
		wantError(c, (*kms.Client).GenerateDataKey, &kms.GenerateDataKeyRequest{KeyId: &key, DryRun: on},
			http.StatusPreconditionFailed, wouldSucceed)
		wantError(c, (*kms.Client).GenerateDataKeyWithoutPlaintext,
			&kms.GenerateDataKeyWithoutPlaintextRequest{KeyId: &key, DryRun: on},
			http.StatusPreconditionFailed, wouldSucceed)
		wantError(c, (*kms.Client).ReEncrypt,
			&kms.ReEncryptRequest{CiphertextBlob: blob, DestinationKeyId: &key, DryRun: on},
			http.StatusPreconditionFailed, wouldSucceed)
		wantError(c, (*kms.Client).ExportDataKey, &kms.ExportDataKeyRequest{
			CiphertextBlob: blob, PublicKeyBlob: encode(encrypter.der),
			WrappingAlgorithm: algorithm, WrappingKeySpec: rsa2048, DryRun: on},
			http.StatusPreconditionFailed, wouldSucceed)
		wantError(c, (*kms.Client).GenerateAndExportDataKey, &kms.GenerateAndExportDataKeyRequest{
			KeyId: &key, PublicKeyBlob: encode(encrypter.der),
			WrappingAlgorithm: algorithm, WrappingKeySpec: rsa2048, DryRun: on},
			http.StatusPreconditionFailed, wouldSucceed)
		wantError(c, (*kms.Client).AsymmetricEncrypt, &kms.AsymmetricEncryptRequest{
			KeyId: &encrypter.id, KeyVersionId: &encrypter.version, Algorithm: algorithm, Plaintext: text, DryRun: on},
			http.StatusPreconditionFailed, wouldSucceed)
		wantError(c, (*kms.Client).AsymmetricDecrypt, &kms.AsymmetricDecryptRequest{
			KeyId: &encrypter.id, KeyVersionId: &encrypter.version, Algorithm: algorithm,
			CiphertextBlob: encrypted, DryRun: on},
			http.StatusPreconditionFailed, wouldSucceed)
		wantError(c, (*kms.Client).AsymmetricSign, &kms.AsymmetricSignRequest{
			KeyId: &signer.id, KeyVersionId: &signer.version, Algorithm: ecdsa, Digest: digest, DryRun: on},
			http.StatusPreconditionFailed, wouldSucceed)
		wantError(c, (*kms.Client).AsymmetricVerify, &kms.AsymmetricVerifyRequest{
			KeyId: &signer.id, KeyVersionId: &signer.version, Algorithm: ecdsa,
			Digest: digest, Value: text, DryRun: on},
			http.StatusPreconditionFailed, wouldSucceed)
		wantError(c, (*kms.Client).GetPublicKey,
			&kms.GetPublicKeyRequest{KeyId: &signer.id, KeyVersionId: &signer.version, DryRun: on},
			http.StatusPreconditionFailed, wouldSucceed)

		// These calls would fail: no plaintext, an empty data key, an unknown key, and a DryRun that is not a Boolean.
		wantError(c, (*kms.Client).Encrypt, &kms.EncryptRequest{KeyId: &key, DryRun: on},
			http.StatusBadRequest, "ValidationError")
		wantError(c, (*kms.Client).GenerateDataKey,
			&kms.GenerateDataKeyRequest{KeyId: &key, NumberOfBytes: tea.Int32(0), DryRun: on},
			http.StatusBadRequest, "ValidationError")
		wantError(c, (*kms.Client).GetPublicKey,
			&kms.GetPublicKeyRequest{KeyId: tea.String(unknownID), KeyVersionId: &signer.version, DryRun: on},
			http.StatusNotFound, "Forbidden.KeyNotFound")
		wantError(c, (*kms.Client).Encrypt,
			&kms.EncryptRequest{KeyId: &key, Plaintext: text, DryRun: tea.String("perhaps")},
			http.StatusBadRequest, "InvalidParameter")
	}
}
