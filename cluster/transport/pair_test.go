package transport

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestLoadPair reads files that other servers take, or that people make by mistake.
func TestLoadPair(t *testing.T) {
	ca, err := NewCA("here-1")
	if err != nil {
		t.Fatal(err)
	}
	cert, key, err := ca.Issue("n1", []string{"localhost"})
	if err != nil {
		t.Fatal(err)
	}
	const traditional = "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00\n\nAAAA\n-----END RSA PRIVATE KEY-----\n"
	for _, tt := range []struct{ name, cert, key, want string }{
		{"as it should be", string(cert) + string(ca.CertPEM()), string(key), ""},
		{"the authority first", string(ca.CertPEM()) + string(cert), string(key), "chain.pem begins with a CA certificate"},
		{"a key with a password", string(cert), "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n", "openssl pkey -in "},
		{"one of the traditional form", string(cert), traditional, "is password-protected"},
		{"another's key", string(ca.CertPEM()), string(key), "chain.pem and "},
		{"no PEM", "x", string(key), "chain.pem and "},
	} {
		dir := t.TempDir()
		certFile, keyFile := filepath.Join(dir, "chain.pem"), filepath.Join(dir, "own.key")
		for path, text := range map[string]string{certFile: tt.cert, keyFile: tt.key} {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := LoadPair(certFile, keyFile); (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %v, want %q", tt.name, err, tt.want)
		}
	}
	if _, err := LoadPair("none.pem", "none.key"); err == nil || !strings.Contains(err.Error(), "none.pem") {
		t.Errorf(`LoadPair returned %v; want an error that contains "none.pem"`, err)
	}
}
