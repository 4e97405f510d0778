// Package transit is a client for the transit secrets engine of Vault and OpenBao. It makes one attempt for each call,
// and follows no redirect. Its errors contain neither the token nor a plaintext of a response.
package transit

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"meridian/crypto"
	"meridian/store/bounded"
)

// Client calls one secrets engine with one token. It is safe for concurrent use.
type Client struct {
	Address   string // such as https://vault.example.com:8200
	Mount     string // the path of the secrets engine
	Namespace string // optional
	Token     string
	Transport http.RoundTripper
	// MaxResponseBytes limits the body of a response.
	MaxResponseBytes int
}

// Error is a response that reports a failure.
type Error struct {
	Status int
	// Reason has the server's messages on one line. It is empty if there are none, as in the response of a proxy.
	Reason string
}

func (e *Error) Error() string {
	if e.Reason == "" {
		return fmt.Sprintf("HTTP status %d", e.Status)
	}
	return fmt.Sprintf("HTTP status %d: %s", e.Status, e.Reason)
}

// TooLarge reports whether the server says that the request exceeds one of its limits. Vault reports its limits on JSON
// with status 500, so only the message tells them from an outage.
func (e *Error) TooLarge() bool {
	exceedsJSONLimit := strings.Contains(e.Reason, "JSON") && strings.Contains(e.Reason, "exceed")
	return e.Status == http.StatusRequestEntityTooLarge || exceedsJSONLimit ||
		strings.Contains(e.Reason, "request body too large")
}

// ErrMalformed means that a response lacks the data that the call asked for.
var ErrMalformed = errors.New("the response is not that of a transit secrets engine")

// Item is a ciphertext of a batch. Context and AssociatedData are in Base64, and optional.
type Item struct {
	Ciphertext     string `json:"ciphertext"`
	Context        string `json:"context,omitempty"`
	AssociatedData string `json:"associated_data,omitempty"`
}

// Result is the plaintext of an Item, or the reason why it has none.
type Result struct {
	Plaintext []byte `json:"plaintext"`
	Error     string `json:"error"`
}

// Key has the attributes of a key that decide which ciphertexts it decrypts.
type Key struct {
	Type                 string `json:"type"`
	Derived              bool   `json:"derived"`
	Convergent           bool   `json:"convergent_encryption"`
	SupportsDecryption   bool   `json:"supports_decryption"`
	MinDecryptionVersion int    `json:"min_decryption_version"`
	LatestVersion        int    `json:"latest_version"`
	SoftDeleted          bool   `json:"soft_deleted"` // only in OpenBao
}

// request has the fields of all requests. JSON has Plaintext in Base64.
type request struct {
	Plaintext  []byte `json:"plaintext,omitempty"`
	Ciphertext string `json:"ciphertext,omitempty"`
	Batch      []Item `json:"batch_input,omitempty"`
}

// data has the fields of all responses.
type data struct {
	Plaintext  []byte   `json:"plaintext"`
	Ciphertext string   `json:"ciphertext"`
	Batch      []Result `json:"batch_results"`
	Key
}

func (d *data) wipe() {
	clear(d.Plaintext)
	for _, result := range d.Batch {
		clear(result.Plaintext)
	}
}

// Encrypt encrypts a plaintext under the named key.
func (c *Client) Encrypt(ctx context.Context, key string, plaintext crypto.Secret) (string, error) {
	d, err := c.call(ctx, &request{Plaintext: plaintext}, c.Mount, "encrypt", key)
	if err == nil && d.Ciphertext == "" {
		err = ErrMalformed
	}
	return d.Ciphertext, err
}

// Decrypt decrypts a ciphertext whose plaintext is not empty.
func (c *Client) Decrypt(ctx context.Context, key, ciphertext string) (crypto.Secret, error) {
	d, err := c.call(ctx, &request{Ciphertext: ciphertext}, c.Mount, "decrypt", key)
	if err == nil && len(d.Plaintext) == 0 {
		err = ErrMalformed
	}
	return d.Plaintext, err
}

// DecryptBatch decrypts ciphertexts of one key, and returns a result for each. Vault requires that either all items or
// none have a Context. The caller must wipe the plaintexts.
func (c *Client) DecryptBatch(ctx context.Context, key string, items []Item) ([]Result, error) {
	d, err := c.call(ctx, &request{Batch: items}, c.Mount, "decrypt", key)
	if err == nil && len(d.Batch) != len(items) {
		d.wipe()
		return nil, ErrMalformed
	}
	return d.Batch, err
}

// ReadKey describes a key.
func (c *Client) ReadKey(ctx context.Context, key string) (Key, error) {
	d, err := c.call(ctx, nil, c.Mount, "keys", key)
	if err == nil && d.LatestVersion == 0 {
		err = ErrMalformed
	}
	return d.Key, err
}

// CheckToken returns nil if the token is valid and may look itself up, which Vault's default policy allows.
func (c *Client) CheckToken(ctx context.Context) error {
	_, err := c.call(ctx, nil, "auth/token/lookup-self")
	return err
}

// call posts the input to a path, or reads the path if input is nil.
func (c *Client) call(ctx context.Context, input *request, path ...string) (data, error) {
	req, body, err := c.newRequest(ctx, input, path)
	defer clear(body)
	if err != nil {
		return data{}, err
	}
	resp, err := c.Transport.RoundTrip(req)
	if err != nil {
		return data{}, err
	}
	defer resp.Body.Close()
	text, err := bounded.Read(resp.Body, "the response", c.MaxResponseBytes)
	defer clear(text)
	if err != nil {
		return data{}, err
	}
	return parseResponse(resp.StatusCode, text, c.Token)
}

// newRequest returns a request and its body. The body is nil unless it has a plaintext, so that the caller wipes no
// other body while the transport may still read it.
func (c *Client) newRequest(ctx context.Context, input *request, path []string) (*http.Request, []byte, error) {
	endpoint, err := url.JoinPath(c.Address, append([]string{"v1"}, path...)...)
	if err != nil {
		return nil, nil, err
	}
	method := http.MethodGet
	var body, secretBody []byte
	if input != nil {
		method = http.MethodPost
		body, err = json.Marshal(input)
		if err != nil {
			return nil, nil, err
		}
		if input.Plaintext != nil {
			secretBody = body
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, endpoint, bytes.NewReader(body))
	if err != nil {
		return nil, secretBody, err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("X-Vault-Request", "true") // Vault Proxy can require it
	if c.Token != "" {                        // Vault Proxy can add its own
		req.Header.Set("X-Vault-Token", c.Token)
	}
	if c.Namespace != "" {
		req.Header.Set("X-Vault-Namespace", c.Namespace)
	}
	return req, secretBody, nil
}

// parseResponse returns the data of a response, or the server's error without the token. A batch in which an item has
// failed has status 400 or 500, and is no error.
func parseResponse(status int, body []byte, token string) (data, error) {
	var response struct {
		Data   data     `json:"data"`
		Errors []string `json:"errors"`
	}
	err := json.Unmarshal(body, &response)
	hasResults := len(response.Data.Batch) > 0 &&
		(status == http.StatusBadRequest || status == http.StatusInternalServerError)
	if err == nil && (status == http.StatusOK || hasResults) {
		return response.Data, nil
	}
	response.Data.wipe()
	switch {
	case status == http.StatusOK:
		return data{}, ErrMalformed // err may quote the body
	case status/100 == 3:
		return data{}, &Error{status, "redirects are not followed; use the active server's address"}
	}
	reason := strings.Join(strings.Fields(strings.Join(response.Errors, "; ")), " ")
	if token != "" {
		reason = strings.ReplaceAll(reason, token, "[redacted]")
	}
	return data{}, &Error{status, reason}
}
