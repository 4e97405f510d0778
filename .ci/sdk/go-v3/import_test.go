package v3

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"net/http"
	"time"

	kms "github.com/alibabacloud-go/kms-20160120/v4/client"
	"github.com/alibabacloud-go/tea/tea"
)

// testImport imports key material with each wrapping algorithm, deletes it, and imports it again. A token works only
// once, and the key accepts only the material that it had before.
func testImport(c, _ *caller) {
	for _, wrapping := range []string{"RSAES_OAEP_SHA_256", "RSAES_OAEP_SHA_1", "RSAES_PKCS1_V1_5"} {
		created := c.createKey(&kms.CreateKeyRequest{Origin: tea.String("EXTERNAL")})
		key := tea.StringValue(created.KeyId)
		material, text := c.random(32), []byte("sealed under imported material")
		c.wantState(key, "PendingImport")
		wantError(c, (*kms.Client).Encrypt, &kms.EncryptRequest{KeyId: &key, Plaintext: encode(text)},
			http.StatusConflict, "Rejected.PendingImport")

		end := time.Now().Add(24 * time.Hour).Truncate(time.Second)
		request := c.importRequest(key, wrapping, material)
		request.KeyMaterialExpireUnix = tea.Int64(end.Unix())
		must(c, (*kms.Client).ImportKeyMaterial, request)
		c.wantState(key, "Enabled")
		if got := c.describe(key).MaterialExpireTime; !c.parseTime(got).Equal(end) {
			c.Errorf("the material expires on %s, want %v", tea.StringValue(got), end.UTC())
		}
		blob := c.encrypt(key, text, payments).CiphertextBlob
		wantError(c, (*kms.Client).ImportKeyMaterial, request, http.StatusBadRequest, "InvalidImportToken")

		must(c, (*kms.Client).DeleteKeyMaterial, &kms.DeleteKeyMaterialRequest{KeyId: &key})
		c.wantState(key, "PendingImport")
		wantError(c, (*kms.Client).Decrypt, &kms.DecryptRequest{CiphertextBlob: blob, EncryptionContext: payments},
			http.StatusConflict, "Rejected.PendingImport")
		wantError(c, (*kms.Client).ImportKeyMaterial, c.importRequest(key, wrapping, c.random(32)),
			http.StatusBadRequest, "InvalidKeyMaterial")
		must(c, (*kms.Client).ImportKeyMaterial, c.importRequest(key, wrapping, material))
		for range c.clients {
			if got := c.decrypt(blob, payments); !bytes.Equal(got, text) {
				c.Errorf("decrypted %q, want %q", got, text)
			}
		}
	}
	// Material that the service has generated cannot be deleted.
	own := c.newKey()
	wantError(c, (*kms.Client).DeleteKeyMaterial, &kms.DeleteKeyMaterialRequest{KeyId: &own},
		http.StatusBadRequest, "Unsupported.Origin")
}

func (c *caller) wantState(key, state string) {
	c.Helper()
	for range c.clients {
		if got := tea.StringValue(c.describe(key).KeyState); got != state {
			c.Errorf("the key is %s, want %s", got, state)
		}
	}
}

// importRequest fetches an import token and its public key, and returns a request with the material wrapped under that
// key.
func (c *caller) importRequest(key, wrapping string, material []byte) *kms.ImportKeyMaterialRequest {
	c.Helper()
	response := must(c, (*kms.Client).GetParametersForImport, &kms.GetParametersForImportRequest{
		KeyId: &key, WrappingAlgorithm: &wrapping, WrappingKeySpec: tea.String("RSA_2048")}).Body
	if left := time.Until(c.parseTime(response.TokenExpireTime)); left < 23*time.Hour || left > 24*time.Hour {
		c.Errorf("the import token expires in %v, want 23 to 24 hours", left)
	}
	der := c.decode(response.PublicKey)
	request := &kms.ImportKeyMaterialRequest{KeyId: &key, ImportToken: response.ImportToken, KeyMaterialExpireUnix: tea.Int64(0)}
	if wrapping != "RSAES_PKCS1_V1_5" {
		request.EncryptedKeyMaterial = encode(encryptOAEP(c, der, wrapping, material))
		return request
	}
	public, err := x509.ParsePKIXPublicKey(der)
	if err != nil {
		c.Fatal(err)
	}
	//lint:ignore SA1019 the API offers this wrapping algorithm
	wrapped, err := rsa.EncryptPKCS1v15(rand.Reader, public.(*rsa.PublicKey), material)
	if err != nil {
		c.Fatal(err)
	}
	request.EncryptedKeyMaterial = encode(wrapped)
	return request
}

func (c *caller) random(n int) []byte {
	c.Helper()
	b := make([]byte, n)
	if _, err := rand.Read(b); err != nil {
		c.Fatal(err)
	}
	return b
}
