package v3

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	kms "github.com/alibabacloud-go/kms-20160120/v4/client"
	"github.com/alibabacloud-go/tea/tea"
)

// must sends a request to the next node and returns the response. An error ends the test.
func must[Q, A any](c *caller, send func(*kms.Client, *Q) (*A, error), request *Q) *A {
	c.Helper()
	response, err := send(c.node(), request)
	if err != nil {
		c.Fatalf("%T: %v", request, err)
	}
	return response
}

// wantError sends a request to the next node, and checks that it fails with this HTTP status and error code.
func wantError[Q, A any](c *caller, send func(*kms.Client, *Q) (*A, error), request *Q, status int, code string) {
	c.Helper()
	_, err := send(c.node(), request)
	c.checkError(request, err, status, code)
}

func (c *caller) checkError(request any, err error, status int, code string) {
	c.Helper()
	var response *tea.SDKError
	switch {
	case !errors.As(err, &response):
		c.Errorf("%T: error %v, want %s", request, err, code)
	case tea.StringValue(response.Code) != code || tea.IntValue(response.StatusCode) != status:
		c.Errorf("%T: code %s, status %d, want %s, %d: %v",
			request, tea.StringValue(response.Code), tea.IntValue(response.StatusCode), code, status, err)
	}
}

// wantField checks a string field of a response.
func wantField(t testing.TB, name string, field *string, want string) {
	t.Helper()
	if got := tea.StringValue(field); got != want {
		t.Errorf("%s is %q, want %q", name, got, want)
	}
}

// node returns the client for the next node, in round-robin order.
func (c *caller) node() *kms.Client {
	client := c.clients[c.next]
	c.next = (c.next + 1) % len(c.clients)
	return client
}

// The following calls are shared by several tests.

func (c *caller) createKey(request *kms.CreateKeyRequest) *kms.CreateKeyResponseBodyKeyMetadata {
	c.Helper()
	return must(c, (*kms.Client).CreateKey, request).Body.KeyMetadata
}

// newKey creates a symmetric key and returns its id.
func (c *caller) newKey() string {
	c.Helper()
	return tea.StringValue(c.createKey(&kms.CreateKeyRequest{}).KeyId)
}

func (c *caller) describe(key string) *kms.DescribeKeyResponseBodyKeyMetadata {
	c.Helper()
	return must(c, (*kms.Client).DescribeKey, &kms.DescribeKeyRequest{KeyId: &key}).Body.KeyMetadata
}

// createAlias creates an alias and deletes it when the test ends, because a region limits the number of aliases.
func (c *caller) createAlias(name, key string) {
	c.Helper()
	must(c, (*kms.Client).CreateAlias, &kms.CreateAliasRequest{AliasName: &name, KeyId: &key})
	c.Cleanup(func() {
		_, err := c.node().DeleteAlias(&kms.DeleteAliasRequest{AliasName: &name})
		if err != nil && !strings.Contains(err.Error(), "Forbidden.AliasNotFound") {
			c.Errorf(`DeleteAlias: %v; want no error or one that contains "Forbidden.AliasNotFound"`, err)
		}
	})
}

func (c *caller) encrypt(key string, text []byte, context map[string]any) *kms.EncryptResponseBody {
	c.Helper()
	request := &kms.EncryptRequest{KeyId: &key, Plaintext: encode(text), EncryptionContext: context}
	return must(c, (*kms.Client).Encrypt, request).Body
}

func (c *caller) decrypt(blob *string, context map[string]any) []byte {
	c.Helper()
	request := &kms.DecryptRequest{CiphertextBlob: blob, EncryptionContext: context}
	return c.decode(must(c, (*kms.Client).Decrypt, request).Body.Plaintext)
}

func encode(bytes []byte) *string {
	return tea.String(base64.StdEncoding.EncodeToString(bytes))
}

func (c *caller) decode(text *string) []byte {
	c.Helper()
	bytes, err := base64.StdEncoding.DecodeString(tea.StringValue(text))
	if err != nil {
		c.Fatalf("%q is not Base64: %v", tea.StringValue(text), err)
	}
	return bytes
}

func (c *caller) json(value any) *string {
	c.Helper()
	text, err := json.Marshal(value)
	if err != nil {
		c.Fatal(err)
	}
	return tea.String(string(text))
}

// parseTime parses a timestamp of the API.
func (c *caller) parseTime(text *string) time.Time {
	c.Helper()
	parsed, err := time.Parse("2006-01-02T15:04:05Z", tea.StringValue(text))
	if err != nil {
		c.Fatalf("parsing a timestamp: %v", err)
	}
	return parsed
}
