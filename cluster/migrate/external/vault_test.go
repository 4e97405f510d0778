package external

import (
	"encoding/pem"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cluster/migrate/remote"
)

const vaultCiphertext = "vault:v1:AAAA"

var (
	vaultPlaintext = response{200, `{"data":{"batch_results":[{"plaintext":"` + secretBase64 + `"}]}}`}
	vaultKey       = response{200, `{"data":{"latest_version":1}}`}
	vaultDenial    = response{403, `{"errors":["permission denied"]}`}
)

// Each case gives Vault's responses to the decryption of one row. The expected result is "secret", an error code, or
// other text.
//
// "secret" means that the failure is transient, and a retry yields this plaintext. An error code means that only the
// row fails, with that code. Other text means that the whole run stops, with an error that contains the text.
func TestResponseOfVaultFailsTheRowOrStopsTheRun(t *testing.T) {
	for name, tc := range map[string]struct {
		responses []response
		want      string
	}{
		"throttled":         {[]response{{429, `{"errors":["quota"]}`}, vaultPlaintext, vaultKey}, "secret"},
		"sealed":            {[]response{{503, `{"errors":["sealed"]}`}, vaultPlaintext, vaultKey}, "secret"},
		"lagging standby":   {[]response{{412, ``}, vaultPlaintext, vaultKey}, "secret"},
		"failed item":       {[]response{{400, `{"data":{"batch_results":[{"error":"no"}]}}`}}, codeVault},
		"denied key":        {[]response{vaultDenial, {200, `{}`}}, remote.CodeDenied},
		"expired token":     {[]response{vaultDenial}, "log in to Vault again"},
		"error of a proxy":  {[]response{{400, `<html>`}}, "HTTP status 400"},
		"redirect":          {[]response{{301, ``}}, "redirects are not followed"},
		"row above a limit": {[]response{{500, `{"errors":["JSON string value exceeds allowed length"]}`}}, codeVault},
		"no results":        {[]response{{200, `{"data":{"plaintext":"` + secretBase64 + `"}}`}}, "not that of a transit"},
		"cut off":           {[]response{{200, vaultPlaintext.body[:50]}}, "not that of a transit"},
	} {
		t.Run(name, func(t *testing.T) {
			isolate(t)
			server := httptest.NewServer(&script{responses: tc.responses})
			defer server.Close()
			t.Setenv("VAULT_ADDR", server.URL)
			t.Setenv("VAULT_TOKEN", "hvs.test")
			source, _ := open(t, "vault:transit/orders")
			if got := outcome(t, source, vaultCiphertext); !strings.Contains(got, tc.want) {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}

// The address, CA, namespace and token come from the variables and the ~/.vault-token file that Vault's CLI uses.
// BAO_ADDR overrides VAULT_ADDR, and VAULT_SKIP_VERIFY is ignored with a warning.
func TestVaultIsFoundAsItsOwnToolsFindIt(t *testing.T) {
	isolate(t)
	vault := &script{responses: []response{vaultPlaintext, vaultKey}}
	server := httptest.NewUnstartedServer(vault)
	server.Config.ErrorLog = log.New(io.Discard, "", 0) // Do not log the TLS handshake that fails on purpose.
	server.StartTLS()
	defer server.Close()
	write := func(name string, content []byte) string {
		path := filepath.Join(os.Getenv("HOME"), name)
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	write(".vault-token", []byte("from-login\n"))
	t.Setenv("VAULT_ADDR", "https://127.0.0.1:1")
	t.Setenv("BAO_ADDR", server.URL)
	t.Setenv("VAULT_NAMESPACE", "team")
	t.Setenv("VAULT_SKIP_VERIFY", "true")
	untrusting, warnings := open(t, "vault:nested/transit/orders")
	if got := outcome(t, untrusting, vaultCiphertext); !strings.Contains(got, "certificate") ||
		!strings.Contains(warnings.String(), "VAULT_SKIP_VERIFY is ignored") {
		t.Errorf("without the CA: %q, and the warnings %q; want the certificate to be checked", got, warnings)
	}

	t.Setenv("VAULT_CACERT", write("ca.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	source, _ := open(t, "vault:nested/transit/orders")
	if got := outcome(t, source, vaultCiphertext); got != "secret" {
		t.Fatalf("with the CA: %q", got)
	}
	r := vault.requests[0]
	if r.URL.Path != "/v1/nested/transit/decrypt/orders" || r.Header.Get("X-Vault-Token") != "from-login" ||
		r.Header.Get("X-Vault-Namespace") != "team" {
		t.Errorf("Vault received %s with %v", r.URL, r.Header)
	}
	if text := source.Describe(); !strings.Contains(text, server.URL+" (from BAO_ADDR)") || strings.Contains(text, "from-login") {
		t.Errorf("the description is %q; want the address and its variable, and no token", text)
	}
}

func TestNetworkWithoutTLSGetsAWarning(t *testing.T) {
	isolate(t)
	for address, warns := range map[string]bool{"http://vault.invalid": true, "http://[::1]:8200": false} {
		t.Setenv("VAULT_ADDR", address)
		if _, warnings := open(t, "vault:transit/orders"); strings.Contains(warnings.String(), "unencrypted") != warns {
			t.Errorf("%s: the warnings are %q", address, warnings)
		}
	}
}

// startVault serves a handler as Vault, and opens it without a token.
func startVault(t *testing.T, handler http.Handler) Source {
	isolate(t)
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	t.Setenv("VAULT_ADDR", server.URL)
	source, _ := open(t, "vault:transit/orders")
	return source
}

func TestRedirectOfAStandbyIsRetriedAndNotFollowed(t *testing.T) {
	leader := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("the redirect was followed")
	}))
	defer leader.Close()
	standby := &script{responses: []response{{307, ``}, vaultPlaintext, {307, ``}, vaultKey}}
	source := startVault(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", leader.URL+r.URL.Path)
		standby.ServeHTTP(w, r)
	}))
	if got := outcome(t, source, vaultCiphertext); got != "secret" {
		t.Errorf("got %q, want the plaintext", got)
	}
}

func TestDenialSaysThatNoTokenWasFound(t *testing.T) {
	got := outcome(t, startVault(t, &script{responses: []response{vaultDenial}}), vaultCiphertext)
	if !strings.Contains(got, "no token was found") || !strings.Contains(got, "vault print token") {
		t.Errorf("got %q, want advice for a token helper", got)
	}
}

func TestSoftDeletedKeyIsNotUsable(t *testing.T) {
	deleted := response{200, `{"data":{"latest_version":1,"supports_decryption":true,"soft_deleted":true}}`}
	source := startVault(t, &script{responses: []response{deleted}})
	err := source.CheckKey(t.Context(), remote.SourceKey{Name: "orders", Version: "1"})
	if err == nil || !strings.Contains(err.Error(), "soft-deleted") {
		t.Errorf("got %v, want the key to be soft-deleted", err)
	}
}

// If VAULT_AGENT_ADDR is set, the calls go to that agent. The address that the journal records is still VAULT_ADDR.
func TestAgentOnASocketTakesTheCalls(t *testing.T) {
	isolate(t)
	t.Chdir(t.TempDir()) // the path of a socket must be short
	listener, err := net.Listen("unix", "agent.sock")
	if err != nil {
		t.Fatal(err)
	}
	handler := &script{responses: []response{vaultPlaintext, vaultKey}}
	agent := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
	agent.Start()
	defer agent.Close()
	vault := httptest.NewServer(http.NotFoundHandler())
	defer vault.Close()
	t.Setenv("VAULT_ADDR", vault.URL)
	t.Setenv("VAULT_AGENT_ADDR", "unix://agent.sock")
	source, _ := open(t, "vault:transit/orders")
	if got := outcome(t, source, vaultCiphertext); got != "secret" || source.Address() != vault.URL {
		t.Errorf("got %q from %s; want the plaintext, and VAULT_ADDR for the journal", got, source.Address())
	}
}
