package provider

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path"
	"strings"
	"syscall"

	"meridian/cluster/keys/transit"
	"meridian/crypto"
	"meridian/store/bounded"
	"meridian/store/seal"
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

// Name implements [seal.Protector].
func (Transit) Name() string { return "transit" }

// Protect implements [seal.Protector].
func (t Transit) Protect(ctx context.Context, key crypto.Secret) ([]byte, error) {
	c, err := t.newClient()
	if err != nil {
		return nil, err
	}
	ciphertext, err := c.Encrypt(ctx, t.Key, key)
	return []byte(ciphertext), t.callError(ctx, "encrypt", err)
}

// Unprotect implements [seal.Protector].
func (t Transit) Unprotect(ctx context.Context, protected []byte) (crypto.Secret, error) {
	c, err := t.newClient()
	if err != nil {
		return nil, err
	}
	key, err := c.Decrypt(ctx, t.Key, string(protected))
	return key, t.callError(ctx, "decrypt", err)
}

func (t Transit) newClient() (*transit.Client, error) {
	token, errToken := t.readToken()
	transport, errTransport := t.newTransport()
	c := &transit.Client{
		Address:          t.Address,
		Mount:            t.Mount,
		Namespace:        t.Namespace,
		Token:            token,
		Transport:        transport,
		MaxResponseBytes: 2 * seal.MaxProtectedBytes,
	}
	return c, errors.Join(errToken, errTransport)
}

// callError adds the endpoint to the error of a call, and removes from the server's message whatever might be a key.
func (t Transit) callError(ctx context.Context, operation string, err error) error {
	rejection, isRejection := errors.AsType[*transit.Error](err)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		err = interrupted(ctx)
	case isRejection:
		err = fmt.Errorf("HTTP status %d%s", rejection.Status, diagnostic([]byte(rejection.Reason)))
	}
	return fmt.Errorf("%s/%s: %w", strings.TrimRight(t.Address, "/"), path.Join("v1", t.Mount, operation, t.Key), err)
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
