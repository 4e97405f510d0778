//go:build databases

package e2e

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"sync/atomic"
	"testing"

	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/sockettest"
	"meridian/cmd/meridian/internal/target"
	"meridian/store/storetest/must"
)

// vaultServer is a Vault server in dev mode, with a transit secrets engine. It runs the "vault" binary from PATH.
type vaultServer struct {
	t       testing.TB
	address string
	pid     int
}

const vaultRootToken = "root"

func startVault(t testing.TB) *vaultServer {
	t.Helper()
	free, err := net.Listen("tcp", "127.0.0.1:0")
	must.OK(t, err)
	must.OK(t, free.Close())
	c := exec.CommandContext(t.Context(), "vault", "server", "-dev", "-dev-no-store-token",
		"-dev-root-token-id="+vaultRootToken, "-dev-listen-address="+free.Addr().String())
	// Ignore the user's Vault settings, and turn off Vault's check for updates.
	c.Env = []string{"HOME=" + t.TempDir(), "CHECKPOINT_DISABLE=1"}
	var log lockedBuffer
	c.Stdout = &log
	c.Stderr = &log
	must.OK(t, c.Start())
	t.Cleanup(func() { _ = c.Wait() }) // the end of the test kills Vault
	v := &vaultServer{t: t, address: "http://" + free.Addr().String(), pid: c.Process.Pid}
	if !clitest.Eventually(func() bool { return v.try("sys/mounts/transit", `{"type":"transit"}`, nil) == nil }) {
		t.Fatalf("Vault did not start:\n%s", &log)
	}
	return v
}

// try posts JSON as root, and decodes the response into result unless that is nil.
func (v *vaultServer) try(path, body string, result any) error {
	request, err := http.NewRequest(http.MethodPost, v.address+"/v1/"+path, bytes.NewBufferString(body))
	must.OK(v.t, err)
	request.Header.Set("X-Vault-Token", vaultRootToken)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch {
	case err != nil || response.StatusCode >= 300:
		return fmt.Errorf("%s: %s: %s %v", path, response.Status, text, err)
	case result != nil:
		return json.Unmarshal(text, result)
	}
	return nil
}

func (v *vaultServer) post(path, body string) {
	v.t.Helper()
	must.OK(v.t, v.try(path, body, nil))
}

// vaultItem is one item of a batch request to Vault's transit engine. encoding/json writes its byte slices in Base64.
type vaultItem struct {
	Plaintext      []byte `json:"plaintext"`
	Context        []byte `json:"context,omitempty"`
	AssociatedData []byte `json:"associated_data,omitempty"`
}

func (v *vaultServer) encrypt(key string, items []vaultItem) (ciphertexts []string) {
	v.t.Helper()
	body, err := json.Marshal(map[string][]vaultItem{"batch_input": items})
	must.OK(v.t, err)
	var response struct {
		Data struct {
			Results []struct{ Ciphertext string } `json:"batch_results"`
		}
	}
	must.OK(v.t, v.try("transit/encrypt/"+key, string(body), &response))
	for _, result := range response.Data.Results {
		ciphertexts = append(ciphertexts, result.Ciphertext)
	}
	return ciphertexts
}

// logIn creates a Vault token that may only decrypt and read transit keys, as the migration guide advises. It puts the
// token into the environment, and returns a function that revokes it.
func (v *vaultServer) logIn() (revoke func()) {
	v.t.Helper()
	v.post("sys/policies/acl/move", `{"policy":"path \"transit/decrypt/*\" { capabilities = [\"update\"] }\n`+
		`path \"transit/keys/*\" { capabilities = [\"read\"] }"}`)
	var created struct {
		Auth struct {
			Token string `json:"client_token"`
		}
	}
	must.OK(v.t, v.try("auth/token/create", `{"policies":["move"]}`, &created))
	// BAO_ variables take precedence over any VAULT_ variables that the user has set.
	v.t.Setenv("BAO_ADDR", v.address)
	v.t.Setenv("BAO_TOKEN", created.Auth.Token)
	return func() { v.post("auth/token/revoke", `{"token":"`+created.Auth.Token+`"}`) }
}

// awsProxy is a proxy for the AWS API of a region. It throttles some calls, as AWS would, and can simulate expired
// credentials.
type awsProxy struct {
	calls, throttled atomic.Int64
	hasExpired       atomic.Bool
}

// startAWSProxy starts an awsProxy for a region, and points the AWS SDK's environment variables to it.
func startAWSProxy(t testing.TB, region target.ReadyRegion) *awsProxy {
	t.Helper()
	endpoint, err := url.Parse(region.Endpoints[0])
	must.OK(t, err)
	ca, err := os.ReadFile(region.CAFile)
	must.OK(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	forward := httputil.NewSingleHostReverseProxy(endpoint)
	forward.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, MaxIdleConnsPerHost: 64}
	// Forwarding fails when the test kills the client. That needs no log message.
	forward.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) {
		w.WriteHeader(http.StatusBadGateway)
	}
	p := &awsProxy{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case p.hasExpired.Load():
			http.Error(w, `{"__type":"ExpiredTokenException","message":"The token has expired"}`, http.StatusBadRequest)
		case p.calls.Add(1)%1000 < 5:
			p.throttled.Add(1)
			http.Error(w, `{"__type":"ThrottlingException","message":"Rate exceeded"}`, http.StatusBadRequest)
		default:
			sockettest.BufferRequests(forward).ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	t.Setenv("AWS_ENDPOINT_URL_KMS", server.URL)
	t.Setenv("AWS_ACCESS_KEY_ID", region.AccessKeyID)
	t.Setenv("AWS_SECRET_ACCESS_KEY", region.AccessKeySecret)
	for _, name := range []string{"AWS_SESSION_TOKEN", "AWS_PROFILE", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"} {
		t.Setenv(name, "")
	}
	t.Setenv("AWS_CONFIG_FILE", t.TempDir()+"/absent")
	return p
}
