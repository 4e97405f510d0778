package provider

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/store/seal"
)

const testToken = "hvs.test-token"

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got the error %v, want one with %q", err, text)
	}
}

// startTransit returns a provider whose server is handler.
func startTransit(t *testing.T, handler http.HandlerFunc) Transit {
	t.Helper()
	server := httptest.NewUnstartedServer(handler)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	dir := t.TempDir()
	p := Transit{
		Address:   server.URL,
		Mount:     "team/transit",
		Key:       "meridian",
		Namespace: "kms",
		TokenFile: filepath.Join(dir, "token"),
		CAFile:    filepath.Join(dir, "ca.crt"),
	}
	writeFile(t, p.TokenFile, testToken+"\n")
	writeFile(t, p.CAFile, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	return p
}

// transitEngine imitates Vault. Its ciphertext is the Base64 of the plaintext.
func transitEngine(w http.ResponseWriter, r *http.Request) {
	var input map[string]string
	err := json.NewDecoder(r.Body).Decode(&input)
	switch {
	case r.Header.Get("X-Vault-Token") != testToken || r.Header.Get("X-Vault-Namespace") != "kms":
		http.Error(w, `{"errors": ["1 error occurred:\n\t* permission denied\n\n"]}`, http.StatusForbidden)
	case err == nil && r.URL.Path == "/v1/team/transit/encrypt/meridian":
		fmt.Fprintf(w, `{"data": {"ciphertext": "vault:v1:%s"}}`, input["plaintext"])
	case err == nil && r.URL.Path == "/v1/team/transit/decrypt/meridian":
		fmt.Fprintf(w, `{"data": {"plaintext": %q}}`, strings.TrimPrefix(input["ciphertext"], "vault:v1:"))
	default:
		http.Error(w, `{"errors": ["cipher: message authentication failed"]}`, http.StatusBadRequest)
	}
}

// A test key makes a round trip through a fake Vault. A wrong key name, a missing or invalid CA, and a revoked, empty
// or world-readable token must each give an error that names the cause.
func TestTransitProtectsANodeKey(t *testing.T) {
	p := startTransit(t, transitEngine)
	check := func(p Transit) error { return seal.NewNodeKey("unused", p).CheckProtector(t.Context()) }
	if err := check(p); err != nil {
		t.Fatal(err)
	}

	other := p
	other.Key = "other"
	wantError(t, check(other), "/encrypt/other: HTTP status 400: cipher: message authentication failed")
	other = p
	other.CAFile = ""
	wantError(t, check(other), "certificate")
	other.CAFile = p.TokenFile
	wantError(t, check(other), "contains no PEM certificate")

	// Each call reads the token again.
	writeFile(t, p.TokenFile, "revoked")
	wantError(t, check(p), "HTTP status 403: 1 error occurred: * permission denied")
	writeFile(t, p.TokenFile, "\n")
	wantError(t, check(p), "must contain one token")
	if err := os.Chmod(p.TokenFile, 0o644); err != nil {
		t.Fatal(err)
	}
	wantError(t, check(p), "chmod 0600")
}

func TestTransitRejectsBadResponses(t *testing.T) {
	key := []byte("0123456789abcdefghijklmnopqrstuv")
	echo := fmt.Sprintf(`{"errors": ["bad %s for %s"]}`, base64.StdEncoding.EncodeToString(key), testToken)
	for _, tt := range []struct {
		name       string
		status     int
		body, want string
	}{
		{"not JSON", http.StatusOK, "<html>", "not that of a transit secrets engine"},
		{"no data", http.StatusOK, "{}", "not that of a transit secrets engine"},
		{"too long", http.StatusOK, strings.Repeat(" ", 1<<20), "the response"},
		{"redirect", http.StatusTemporaryRedirect, "", "redirects are not followed"},
		{"sealed", http.StatusServiceUnavailable, `{"errors": ["Vault is sealed"]}`, "503: Vault is sealed"},
		{"control characters", http.StatusBadRequest, `{"errors": ["\u001b[0m"]}`, "400: its error output is not text"},
		{"secrets in the error", http.StatusBadRequest, echo, "400: bad [redacted] for [redacted]"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p := startTransit(t, func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/elsewhere" {
					t.Error("the provider followed a redirect")
					return
				}
				w.Header().Set("Location", "/elsewhere")
				w.WriteHeader(tt.status)
				fmt.Fprint(w, tt.body)
			})
			_, err := p.Protect(t.Context(), key)
			wantError(t, err, tt.want)
		})
	}
}

// manualDeadline is a context whose deadline passes when the test says so.
type manualDeadline struct{ context.Context }

func newManualDeadline(t *testing.T) (ctx context.Context, expire func()) {
	ctx, expire = context.WithCancel(t.Context())
	return manualDeadline{ctx}, expire
}

func (d manualDeadline) Err() error {
	if d.Context.Err() != nil {
		return context.DeadlineExceeded
	}
	return nil
}

func TestTransitGivesUpOnAHangingServer(t *testing.T) {
	ctx, expire := newManualDeadline(t)
	p := startTransit(t, func(http.ResponseWriter, *http.Request) {
		expire()
		<-t.Context().Done()
	})
	_, err := p.Unprotect(ctx, []byte("vault:v1:"))
	wantError(t, err, "/decrypt/meridian: timed out")
}

// The server runs as root, and another user owns its configuration file. That user could name any file as the Vault
// token, and have the server send it anywhere. So the server must reject a token file that root owns, and accept one
// that belongs to the owner of the configuration.
func TestRootSendsOnlyATokenThatTheOwnerOfTheConfigurationCanRead(t *testing.T) {
	p := startTransit(t, transitEngine)
	p.Sources = []string{t.TempDir()}
	if os.Geteuid() != 0 || os.Chown(p.Sources[0], 54321, 0) != nil {
		t.Skip("needs root, and the permission to change a file's owner")
	}
	_, err := p.Protect(t.Context(), []byte("key"))
	wantError(t, err, "does not belong to the owner of the configuration")
	if err := os.Chown(p.TokenFile, 54321, 0); err != nil {
		t.Fatal(err)
	}
	if _, err := p.Protect(t.Context(), []byte("key")); err != nil {
		t.Errorf("with that user's token: %v", err)
	}
}
