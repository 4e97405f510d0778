package provider

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"syscall"

	"meridian/crypto"
	"meridian/crypto/seal"
	"meridian/store/bounded"
	"meridian/store/textfile"
)

// Transit is a [seal.Protector] that uses the transit secrets engine of Vault or OpenBao. It reads its files on every
// call, so an agent can replace them at any time. It follows no redirect and uses no proxy.
type Transit struct {
	Address   string // such as https://vault.example.com:8200
	Mount     string // the path of the secrets engine
	Key       string // the name of the key
	Namespace string // optional
	TokenFile string
	CAFile    string // optional; replaces the host's trusted CAs
	// Sources are as for Command. Root reads only a token that their owner can read, who could otherwise make root send
	// any file to any address.
	Sources []string
}

// transitData has the fields of both requests and of their responses. JSON has Plaintext in Base64.
type transitData struct {
	Plaintext  []byte `json:"plaintext,omitempty"`
	Ciphertext string `json:"ciphertext,omitempty"`
}

// Name implements [seal.Protector].
func (Transit) Name() string { return "transit" }

// Protect implements [seal.Protector].
func (t Transit) Protect(ctx context.Context, key crypto.Secret) ([]byte, error) {
	data, err := t.call(ctx, "encrypt", transitData{Plaintext: key})
	return []byte(data.Ciphertext), err
}

// Unprotect implements [seal.Protector].
func (t Transit) Unprotect(ctx context.Context, protected []byte) (crypto.Secret, error) {
	data, err := t.call(ctx, "decrypt", transitData{Ciphertext: string(protected)})
	return data.Plaintext, err
}

func (t Transit) call(ctx context.Context, operation string, input transitData) (transitData, error) {
	token, errToken := t.readToken()
	transport, errTransport := t.newTransport()
	endpoint, errURL := url.JoinPath(t.Address, "v1", t.Mount, operation, t.Key)
	body, errBody := json.Marshal(input)
	defer clear(body)
	if err := errors.Join(errToken, errTransport, errURL, errBody); err != nil {
		return transitData{}, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, bytes.NewReader(body))
	if err != nil {
		return transitData{}, err
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("X-Vault-Request", "true") // Vault Proxy can require it
	request.Header.Set("X-Vault-Token", token)
	if t.Namespace != "" {
		request.Header.Set("X-Vault-Namespace", t.Namespace)
	}
	var data transitData
	response, err := transport.RoundTrip(request)
	if err == nil {
		defer response.Body.Close()
		var text []byte
		text, err = bounded.Read(response.Body, "the response", 2*seal.MaxProtectedBytes)
		defer clear(text)
		if err == nil {
			data, err = parseTransitResponse(response.StatusCode, text, token)
		}
	}
	if err != nil && ctx.Err() != nil {
		err = interrupted(ctx)
	}
	if err != nil {
		return transitData{}, fmt.Errorf("%s: %w", endpoint, err)
	}
	return data, nil
}

// parseTransitResponse returns the data of a response, or the server's error without the token.
func parseTransitResponse(status int, body []byte, token string) (transitData, error) {
	var response struct {
		Data   transitData `json:"data"`
		Errors []string    `json:"errors"`
	}
	err := json.Unmarshal(body, &response)
	switch {
	case status/100 == 3:
		return transitData{}, fmt.Errorf("HTTP status %d: redirects are not followed; use the active server's address",
			status)
	case status != http.StatusOK:
		reason := strings.ReplaceAll(strings.Join(response.Errors, "; "), token, redacted)
		return transitData{}, fmt.Errorf("HTTP status %d%s", status, diagnostic([]byte(reason)))
	case err != nil || len(response.Data.Plaintext) == 0 && response.Data.Ciphertext == "":
		clear(response.Data.Plaintext)
		return transitData{}, errors.New("the response is not that of a transit secrets engine") // err may quote it
	}
	return response.Data, nil
}

func (t Transit) readToken() (string, error) {
	f, err := os.OpenFile(t.TokenFile, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a named pipe must not block
	if err != nil {
		return "", fmt.Errorf("cannot read the token: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	switch {
	case err != nil:
		return "", fmt.Errorf("cannot read the token: %w", err)
	case !info.Mode().IsRegular():
		return "", fmt.Errorf("the token file %s is not a regular file", t.TokenFile)
	case !crypto.IsPrivateFile(info) && !crypto.IsSystemdCredential(t.TokenFile, info):
		return "", fmt.Errorf("other users can access the token file: run `chmod 0600 %s`", t.TokenFile)
	}
	if err := checkAuthorMayRead(t.TokenFile, info, t.Sources); err != nil {
		return "", err
	}
	text, err := textfile.Read(f, t.TokenFile, bounded.MaxConfigBytes)
	if err != nil {
		return "", fmt.Errorf("cannot read the token: %w", err)
	}
	words := strings.Fields(string(text))
	if len(words) != 1 {
		return "", fmt.Errorf("the token file %s must contain one token and nothing else", t.TokenFile)
	}
	return words[0], nil
}

func (t Transit) newTransport() (*http.Transport, error) {
	transport := &http.Transport{DisableKeepAlives: true, MaxResponseHeaderBytes: seal.MaxProtectedBytes}
	if t.CAFile == "" {
		return transport, nil
	}
	text, err := textfile.ReadFile(t.CAFile, bounded.MaxConfigBytes)
	if err != nil {
		return nil, fmt.Errorf("cannot read the CA: %w", err)
	}
	transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
	if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s contains no PEM certificate", t.CAFile)
	}
	return transport, nil
}
