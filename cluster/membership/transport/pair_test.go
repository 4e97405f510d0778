package transport

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// LoadPair explains the common mistakes in a certificate file and its key file.
func TestLoadPair(t *testing.T) {
	ca, err := NewCA("here-1")
	if err != nil {
		t.Fatal(err)
	}
	cert, key, err := ca.Issue("n1", []string{"localhost"})
	if err != nil {
		t.Fatal(err)
	}
	const traditional = "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00\n\n" +
		"AAAA\n-----END RSA PRIVATE KEY-----\n"
	const encrypted = "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n"
	for _, tt := range []struct{ name, cert, key, want string }{
		{"a valid pair", string(cert) + string(ca.CertPEM()), string(key), ""},
		{"the CA comes first", string(ca.CertPEM()) + string(cert), string(key), "chain.pem begins with a CA certificate"},
		{"an encrypted PKCS #8 key", string(cert), encrypted, "openssl pkey -in "},
		{"an encrypted key in OpenSSL's traditional form", string(cert), traditional, "is password-protected"},
		{"the key of another certificate", string(ca.CertPEM()), string(key), "chain.pem and "},
		{"not PEM", "x", string(key), "chain.pem and "},
	} {
		dir := t.TempDir()
		certFile := filepath.Join(dir, "chain.pem")
		keyFile := filepath.Join(dir, "own.key")
		for path, text := range map[string]string{certFile: tt.cert, keyFile: tt.key} {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		_, err := LoadPair(certFile, keyFile)
		if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got the error %v, want %q", tt.name, err, tt.want)
		}
	}
	if _, err := LoadPair("none.pem", "none.key"); err == nil || !strings.Contains(err.Error(), "none.pem") {
		t.Errorf(`LoadPair returned %v; want an error that contains "none.pem"`, err)
	}
}
