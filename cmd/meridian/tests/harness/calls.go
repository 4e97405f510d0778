package harness

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/crypto"
	"meridian/store/storetest/must"
)

// Poll repeats an operation until it succeeds. After the time limit, it returns the last error.
func Poll(limit, pause time.Duration, try func() error) error {
	for deadline := time.Now().Add(limit); ; time.Sleep(pause) {
		if err := try(); err == nil || time.Now().After(deadline) {
			return err
		}
	}
}

// Retry repeats an operation until it succeeds, as an operator would. The test fails after clitest.Timeout.
func Retry(t testing.TB, what string, try func() error) {
	t.Helper()
	if err := Poll(clitest.Timeout, 50*time.Millisecond, try); err != nil {
		t.Fatalf("%s still fails with %v; want success", what, err)
	}
}

// PlainClient returns a client for one node. It uses plain HTTP, so it still works after a restore has replaced the CA.
func PlainClient(n *devregion.Node, accessKeyID, secret string) (*client.Client, error) {
	return client.New(client.Config{
		Endpoints:   []string{n.HTTPEndpoint()},
		AccessKeyID: accessKeyID,
		Secret:      crypto.Secret(secret),
		Timeout:     clitest.Timeout,
	})
}

// RootClient returns a PlainClient with the root access key, which is closed when the test ends.
func RootClient(t testing.TB, n *devregion.Node) *client.Client {
	t.Helper()
	c, err := PlainClient(n, devregion.AccessKeyID, devregion.AccessKeySecret)
	must.OK(t, err)
	t.Cleanup(c.Close)
	return c
}

// ErrorResponse returns the API's response in an error, or the zero value if there is none.
func ErrorResponse(err error) client.Error {
	if response, ok := errors.AsType[*client.Error](err); ok {
		return *response
	}
	return client.Error{}
}

// GetOps requests a path from a node's ops listener. Any status but 200 is a *client.Error, with the body as its
// message.
func GetOps(n *devregion.Node, path string, timeout time.Duration) (string, error) {
	resp, err := (&http.Client{Timeout: timeout}).Get(n.OpsURL() + path)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		message := strings.TrimSpace(string(body))
		return "", &client.Error{Code: client.CodeHTTP, Status: resp.StatusCode, Message: message}
	}
	return string(body), err
}

// CreateKeys creates many keys, with concurrent calls.
func CreateKeys(t testing.TB, c *client.Client, count int) {
	t.Helper()
	const callers = 32
	errs := make([]error, callers)
	var running sync.WaitGroup
	for i := range callers {
		running.Go(func() {
			for n := i; n < count && errs[i] == nil; n += callers {
				_, errs[i] = c.CreateKey(t.Context(), client.CreateKeyRequest{})
			}
		})
	}
	running.Wait()
	must.OK(t, errors.Join(errs...))
}

// Ciphertext is the result of an Encrypt call, with the plaintext that it must decrypt to.
type Ciphertext struct {
	Blob, Plaintext []byte
	Version         string // the id of the key version
}

// ErrWrongPlaintext means that a Decrypt call has succeeded, but returned other bytes than were encrypted.
var ErrWrongPlaintext = errors.New("the plaintext is wrong")

// Encrypt encrypts a random plaintext.
func Encrypt(ctx context.Context, at *client.Client, keyID string) (Ciphertext, error) {
	plaintext := []byte(rand.Text())
	made, err := at.Encrypt(ctx, client.EncryptRequest{KeyID: keyID, Plaintext: plaintext})
	if err != nil {
		return Ciphertext{}, err
	}
	return Ciphertext{Blob: made.CiphertextBlob, Plaintext: plaintext, Version: made.KeyVersionID}, nil
}

// Decrypt decrypts the ciphertext, and checks the plaintext.
func (c Ciphertext) Decrypt(ctx context.Context, at *client.Client) error {
	opened, err := at.Decrypt(ctx, client.DecryptRequest{CiphertextBlob: c.Blob})
	if err == nil && !bytes.Equal(opened.Plaintext, c.Plaintext) {
		return fmt.Errorf("%w: %q, want %q", ErrWrongPlaintext, opened.Plaintext, c.Plaintext)
	}
	return err
}
