//go:build e2e

package e2e

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
)

// awsCaller sends requests to the AWS API, and collects the headers of all responses and the bodies of errors.
type awsCaller struct {
	t       *testing.T
	client  *http.Client
	signer  harness.AWSSigner
	now     time.Time
	printed strings.Builder
}

// call sends a request that must get this type of error, or succeed if errorType is empty.
func (c *awsCaller) call(errorType, operation, body string) (result harness.CryptResponse) {
	c.t.Helper()
	response, err := c.client.Do(c.signer.Request(c.t, c.now, operation, body))
	if err != nil {
		c.t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.Header.Get("X-Amzn-Errortype") != errorType || json.Unmarshal(text, &result) != nil {
		c.t.Fatalf("%s %.100s: got %s, %v; want the error type %q", operation, body, text, err, errorType)
	}
	fmt.Fprintln(&c.printed, response.Header)
	if errorType != "" {
		c.printed.Write(text)
	}
	return result
}

// exerciseAWSAPI sends good, rejected and malformed requests to the AWS API. It returns the errors and all response
// headers. The callback "plant" registers a value as a secret that the test later searches for, and returns it in
// Base64.
func exerciseAWSAPI(t *testing.T, region *devregion.Region, key string, plant func(string, []byte) string) string {
	t.Helper()
	c := &awsCaller{
		t:      t,
		client: &http.Client{Transport: &http.Transport{TLSClientConfig: harness.TLSConfig(t, region)}},
		signer: harness.AWSSigner{
			Node: region.Nodes[0], AccessKeyID: devregion.AccessKeyID, Secret: devregion.AccessKeySecret,
		},
		now: time.Now(),
	}
	defer c.client.CloseIdleConnections()
	for _, derived := range c.signer.Keys(c.now) {
		plant("a key that is derived for AWS signatures", derived)
	}
	// fill replaces KEY in a request with the key's id, and SECRET with a new secret.
	fill := func(form string) string {
		secret := plant("the secret in the AWS request "+form[:min(len(form), 80)], randomBytes(48))
		return strings.NewReplacer("KEY", key, "SECRET", secret).Replace(form)
	}
	const encrypt = `{"KeyId":"KEY","Plaintext":"SECRET"}`

	context := fmt.Sprintf(`{"app":%q}`, plant("an encryption context of the AWS API", randomLetters(24)))
	withContext := fill(`{"KeyId":"KEY","Plaintext":"SECRET","EncryptionContext":`) + context + "}"
	blob := c.call("", "Encrypt", withContext).CiphertextBlob
	plant("a ciphertext of the AWS API", []byte(blob))
	c.call("", "Decrypt", fmt.Sprintf(`{"CiphertextBlob":%q,"EncryptionContext":%s}`, blob, context))
	c.call("", "ReEncrypt", fmt.Sprintf(
		`{"CiphertextBlob":%q,"SourceEncryptionContext":%s,"DestinationKeyId":%q}`, blob, context, key))
	dataKey := c.call("", "GenerateDataKey", fmt.Sprintf(`{"KeyId":%q,"KeySpec":"AES_256"}`, key))
	plantEncoded(t, plant, "a data key of the AWS API", dataKey.Plaintext)
	plantEncoded(t, plant, "random bytes", c.call("", "GenerateRandom", `{"NumberOfBytes":32}`).Plaintext)
	c.call("InvalidCiphertextException", "Decrypt", fmt.Sprintf(`{"CiphertextBlob":%q}`, blob))

	tooLong := base64.StdEncoding.EncodeToString(make([]byte, 4096))
	for _, tc := range []struct{ errorType, operation, form string }{
		{"NotFoundException", "Encrypt", `{"KeyId":"alias/none","Plaintext":"SECRET"}`},
		{"DryRunOperationException", "Encrypt", `{"KeyId":"KEY","Plaintext":"SECRET","DryRun":true}`},
		{"InvalidCiphertextException", "Decrypt", `{"CiphertextBlob":"SECRET"}`},
		{"InvalidKeyUsageException", "Sign", `{"KeyId":"KEY","Message":"SECRET","SigningAlgorithm":"ECDSA_SHA_256"}`},
		{"InvalidKeyUsageException", "GenerateMac", `{"KeyId":"KEY","Message":"SECRET","MacAlgorithm":"HMAC_SHA_256"}`},
		{"ValidationException", "ImportKeyMaterial", `{"KeyId":"KEY","EncryptedKeyMaterial":"SECRET"}`},
		{"UnsupportedOperationException", "ImportKeyMaterial",
			`{"KeyId":"KEY","EncryptedKeyMaterial":"SECRET","ImportToken":"SECRET","ValidTo":4102444800}`},
		{"UnsupportedOperationException", "Encrypt", `{"KeyId":"KEY","Plaintext":"AAAA","GrantTokens":["SECRET"]}`},
		{"UnknownOperationException", "Encrpyt", encrypt},
		{"ValidationException", "Encrypt", `{"KeyId":"KEY","Plaintext":"SECRET` + tooLong + `"}`},
		{"ValidationException", "Encrypt", encrypt + strings.Repeat(" ", 64<<10)},
		{"ValidationException", "Encrypt", `{"KeyId":"KEY","Plaintext":"AAAA","Plaintxet":"SECRET"}`},
		{"ValidationException", "Encrypt", `{"KeyId":"KEY","Plaintext":"AAAA","EncryptionContext":{"a":["SECRET"]}}`},
		{"SerializationException", "Encrypt", `SECRET`},
		{"SerializationException", "Encrypt", `{"KeyId":"KEY","Plaintext":"SECRET`},
		{"SerializationException", "Encrypt", `{"KeyId":"KEY","Plaintext":"SECRET!"}`},
		{"SerializationException", "Encrypt", `{"KeyId":"KEY","Plaintext":["SECRET"]}`},
		{"SerializationException", "Encrypt", `{"KeyId":"KEY","Plaintext":"SECRET","Plaintext":"SECRET"}`},
		{"SerializationException", "Encrypt", `{"KeyId":"KEY","Plaintext":"SECRET` + "\xff" + `"}`},
	} {
		c.call(tc.errorType, tc.operation, fill(tc.form))
	}

	c.signer.Secret = plant("a wrong secret for the AWS API", randomLetters(32))
	c.call("InvalidSignatureException", "Encrypt", fill(encrypt))
	c.signer.AccessKeyID = "nobody"
	c.call("UnrecognizedClientException", "Encrypt", fill(encrypt))
	printed := c.printed.String()

	// The following requests put a secret where a name belongs, such as a key id or an alias. An error may quote that
	// name back to the caller, so these responses are not searched for secrets. The servers must still not store it.
	c.signer.AccessKeyID = devregion.AccessKeySecret
	c.call("UnrecognizedClientException", "ListKeys", "{}")
	c.signer.AccessKeyID = devregion.AccessKeyID
	c.signer.Secret = devregion.AccessKeySecret
	c.call("NotFoundException", "Encrypt", fill(`{"KeyId":"SECRET","Plaintext":"AAAA"}`))
	c.call("ValidationException", "CreateAlias", fill(`{"TargetKeyId":"KEY","AliasName":"SECRET"}`))
	c.call("ValidationException", "CreateKey", fill(`{"KeySpec":"SECRET"}`))
	c.call("ValidationException", "ListKeys", fill(`{"SECRET":1}`))
	c.call("UnknownOperationException", fill("SECRET"), "{}")
	return printed
}
