package wrapping

import (
	"bytes"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"testing"

	"meridian/ci/sdktest"
)

type region = sdktest.Region

// domainOf returns the seal's setting of that name for one node: host and port.
func domainOf(t *testing.T, r region, node int) string {
	t.Helper()
	u, err := url.Parse(r.Endpoints[node])
	if err != nil || u.Scheme != "https" {
		t.Fatalf("endpoint %s: want https (%v)", r.Endpoints[node], err)
	}
	return u.Host
}

// TestMain has the process trust both regions, as an operator has Vault trust one: the seal has no setting for an
// authority, always speaks HTTPS, and takes the system's, which SSL_CERT_FILE names. That has to be set before anything
// asks for them.
func TestMain(m *testing.M) {
	folder, err := os.MkdirTemp("", "kms-wrapping-")
	if err == nil {
		err = trustRegions(filepath.Join(folder, "ca.pem"))
	}
	code := 1
	if err == nil {
		code = m.Run()
	}
	if err := errors.Join(err, os.RemoveAll(folder)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

func trustRegions(bundle string) error {
	west, east, err := sdktest.ReadRegions()
	if err != nil {
		return err
	}
	var pem bytes.Buffer
	for _, r := range []region{west, east} {
		text, err := os.ReadFile(r.CAFile)
		if err != nil {
			return err
		}
		pem.Write(text)
	}
	if err := os.WriteFile(bundle, pem.Bytes(), 0o600); err != nil {
		return err
	}
	return os.Setenv("SSL_CERT_FILE", bundle)
}
