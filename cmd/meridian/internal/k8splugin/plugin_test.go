package k8splugin

import (
	"context"
	"encoding/base64"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	kmsapi "k8s.io/kms/apis/v2"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/healthcheck/healthchecktest"
	"meridian/store/storetest/must"
)

// Kubernetes requires that a key_id is never reused. So the plugin must report a new key_id after a rotation, and
// whenever its alias is moved to another key. If the alias returns to an earlier key, the key_id gets a suffix such as
// "/2". A restart keeps the key_id. A plugin on another host does not know the earlier key_ids, so it starts without a
// suffix, but it can decrypt with all of them.
func TestKeyIDChangesWithTheKeyAndIsNeverReused(t *testing.T) {
	t.Parallel()
	region := startRegion(t)
	socket := socketPath(t)
	plugin := startPlugin(t, region, socket)
	stored := []*kmsapi.DecryptRequest{plugin.encrypt(t)}
	wantNewKeyID := func(cause string) {
		t.Helper()
		next := plugin.encrypt(t)
		for _, earlier := range stored {
			if next.KeyId == earlier.KeyId {
				t.Fatalf("after %s, the key_id %s appeared again", cause, next.KeyId)
			}
		}
		stored = append(stored, next)
	}
	region.call(t, "CreateKeyVersion", region.key)
	wantNewKeyID("a rotation")
	other := region.createKey(t)
	region.call(t, "UpdateAlias", other)
	wantNewKeyID("the alias moved")
	region.call(t, "UpdateAlias", region.key)
	wantNewKeyID("the alias moved back")
	plugin.stop()
	region.call(t, "UpdateAlias", other)
	plugin = startPlugin(t, region, socket)
	wantNewKeyID("the alias moved back while the plugin was stopped")

	plugin.stop()
	plugin = startPlugin(t, region, socket)
	// A plain restart keeps the key_id. This is the second time that the alias points to the key "other". So the expected
	// key_id is the one from the first time, stored[2], with the suffix "/2".
	if got, want := plugin.encrypt(t).KeyId, stored[2].KeyId+"/2"; got != want || want != stored[4].KeyId {
		t.Errorf("a restart changed the key_id from %s to %s, want %s both times", stored[4].KeyId, got, want)
	}
	// The history of key_ids is stored next to the socket, so a plugin with another socket starts without that history.
	otherHost := startPlugin(t, region, socketPath(t))
	for _, request := range stored {
		plugin.decrypts(t, request)
		otherHost.decrypts(t, request)
	}
	if got := otherHost.encrypt(t).KeyId; got != stored[2].KeyId {
		t.Errorf("a new host starts with the key_id %s, want %s", got, stored[2].KeyId)
	}
}

// Decrypt rejects a key_id that is malformed, or whose key or version differs from the ciphertext's. It also rejects a
// ciphertext that is empty, truncated, or encrypted without the plugin's encryption context.
func TestDecryptChecksItsInput(t *testing.T) {
	t.Parallel()
	region := startRegion(t)
	plugin := startPlugin(t, region, socketPath(t))
	old := plugin.encrypt(t)
	region.call(t, "CreateKeyVersion", region.key)
	current := plugin.encrypt(t)
	otherKey := region.createKey(t) + strings.TrimPrefix(current.KeyId, region.key)
	for _, keyID := range []string{"", region.key, old.KeyId, otherKey, current.KeyId + "/", current.KeyId + "/0"} {
		_, err := plugin.Decrypt(patient(t), &kmsapi.DecryptRequest{Ciphertext: current.Ciphertext, KeyId: keyID})
		wantCode(t, "the key_id "+keyID, err, codes.InvalidArgument)
	}
	foreign, err := region.Encrypt(t.Context(), client.EncryptRequest{KeyID: alias, Plaintext: []byte(seed)})
	must.OK(t, err)
	for name, ciphertext := range map[string][]byte{
		"an empty ciphertext":          nil,
		"a truncated ciphertext":       current.Ciphertext[:len(current.Ciphertext)-1],
		"another program's ciphertext": foreign.CiphertextBlob,
	} {
		_, err := plugin.Decrypt(patient(t), &kmsapi.DecryptRequest{Ciphertext: ciphertext, KeyId: current.KeyId})
		wantCode(t, name, err, codes.FailedPrecondition)
	}
	// Decrypt without the plugin, to check which encryption context the plugin uses. That context must never change, or
	// the Kubernetes Secrets that are already stored would no longer decrypt.
	_, err = region.Decrypt(t.Context(), client.DecryptRequest{
		CiphertextBlob:    current.Ciphertext,
		EncryptionContext: map[string]string{"service": "kubernetes"},
	})
	must.OK(t, err)
}

// wantPage fetches a path from the ops listener, and checks the status and that the body contains the lines.
func (p *testPlugin) wantPage(t *testing.T, path string, status int, lines ...string) {
	t.Helper()
	resp, err := http.Get(p.ops + path)
	must.OK(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	must.OK(t, err)
	for _, line := range lines {
		if resp.StatusCode != status || !strings.Contains(string(body), line+"\n") {
			t.Errorf("%s: want status %d and %q, got status %d and:\n%s", path, status, line, resp.StatusCode, body)
		}
	}
}

// While the key is disabled, calls fail and /readyz returns 503, but /healthz still returns 200. Once the key is
// enabled again, the calls, /readyz and the metrics recover without a restart.
func TestHealthAndMetricsFollowTheKeyState(t *testing.T) {
	t.Parallel()
	region := startRegion(t)
	plugin := startPlugin(t, region, socketPath(t))
	stored := plugin.encrypt(t)
	region.call(t, "DisableKey", region.key)
	_, err := plugin.Status(patient(t), &kmsapi.StatusRequest{})
	wantCode(t, "Status with a disabled key", err, codes.FailedPrecondition)
	_, err = plugin.Decrypt(patient(t), stored)
	wantCode(t, "Decrypt with a disabled key", err, codes.FailedPrecondition)
	plugin.wantPage(t, "/metrics", http.StatusOK,
		"meridian_k8s_plugin_healthy 0",
		`meridian_k8s_plugin_requests_total{method="Decrypt",result="error"} 1`,
		`meridian_k8s_plugin_requests_total{method="Encrypt",result="ok"} 1`,
		`meridian_k8s_plugin_request_duration_seconds_count{method="Status"} 2`)
	plugin.wantPage(t, "/healthz", http.StatusOK, "healthy")
	plugin.wantPage(t, "/readyz", http.StatusServiceUnavailable, "see the plugin's log")
	healthchecktest.Expect(t, strings.TrimPrefix(plugin.ops, "http://"), http.StatusServiceUnavailable)

	region.call(t, "EnableKey", region.key)
	plugin.decrypts(t, stored)
	plugin.encrypt(t)
	plugin.wantPage(t, "/metrics", http.StatusOK,
		"meridian_k8s_plugin_healthy 1", `meridian_k8s_plugin_key_info{key_id="`+stored.KeyId+`"} 1`)
	plugin.wantPage(t, "/readyz", http.StatusOK, "ready")
	healthchecktest.Expect(t, strings.TrimPrefix(plugin.ops, "http://"), http.StatusOK)
}

// hangingNode returns the endpoint of a node whose kernel accepts connections, but which never responds.
func hangingNode(t *testing.T) (net.Listener, string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.OK(t, err)
	t.Cleanup(func() { must.OK(t, listener.Close()) })
	return listener, "http://" + listener.Addr().String()
}

func TestHangingNodeIsSkipped(t *testing.T) {
	t.Parallel()
	region := startRegion(t)
	_, hanging := hangingNode(t)
	c := connect(t, client.Config{Endpoints: []string{hanging, region.server.URL}, Timeout: AttemptTimeout})
	plugin := startPlugin(t, c, socketPath(t))
	plugin.decrypts(t, plugin.encrypt(t))
	if c.Endpoint() == hanging {
		t.Error("the next call would wait for the hanging node again")
	}
}

// The plugin starts while its only node does not respond. Status fails but /healthz returns 200, and calls succeed as
// soon as the node begins to serve.
func TestPluginWaitsForTheRegion(t *testing.T) {
	t.Parallel()
	region := startRegion(t)
	listener, endpoint := hangingNode(t)
	c := connect(t, client.Config{Endpoints: []string{endpoint}, Timeout: AttemptTimeout})
	plugin := startPlugin(t, c, socketPath(t))
	brief, cancel := context.WithTimeout(t.Context(), 2*responseMargin)
	defer cancel()
	if current, err := plugin.Status(brief, &kmsapi.StatusRequest{}); err == nil {
		t.Errorf("without a region, the status is %v", current)
	}
	plugin.wantPage(t, "/healthz", http.StatusOK, "healthy")
	// The node now begins to serve. Serve returns when the listener that hangingNode opened is closed.
	go region.server.Config.Serve(uncloseable{listener})
	plugin.decrypts(t, plugin.encrypt(t))
}

type uncloseable struct{ net.Listener }

func (uncloseable) Close() error { return nil }

// The plugin makes calls that fail because of a wrong access key secret, and calls that succeed. Neither its log nor
// its errors may contain an access key secret or the plaintext (the constant seed), in any encoding.
func TestLogAndErrorsHaveNoSecret(t *testing.T) {
	t.Parallel()
	const wrongSecret = "aSecretThatTheRegionRejects"
	region := startRegion(t)
	var text string
	// When the server rejects a V1 signature, its error quotes the request's parameters, including the plaintext.
	for _, signature := range []client.Signature{client.V1SHA256, client.V3} {
		cfg := client.Config{Endpoints: []string{region.server.URL}, Secret: []byte(wrongSecret), Signature: signature}
		plugin := startPlugin(t, connect(t, cfg), socketPath(t))
		_, err := plugin.Encrypt(patient(t), &kmsapi.EncryptRequest{Plaintext: []byte(seed), Uid: "call-7"})
		if err == nil {
			t.Fatal("Encrypt succeeded with a wrong secret")
		}
		plugin.stop()
		if !strings.Contains(plugin.log.String(), `"uid":"call-7","error":"SignatureDoesNotMatch`) {
			t.Errorf("the log does not explain the failure:\n%s", &plugin.log)
		}
		text += err.Error() + plugin.log.String()
	}
	plugin := startPlugin(t, region, socketPath(t))
	plugin.decrypts(t, plugin.encrypt(t))
	plugin.stop()
	text += plugin.log.String()
	encoded := base64.StdEncoding.EncodeToString([]byte(seed))[:16]
	for _, secret := range []string{accessSecret, wrongSecret, seed, encoded, url.QueryEscape(encoded)} {
		if strings.Contains(text, secret) {
			t.Errorf("%q appears in:\n%s", secret, text)
		}
	}
}

// heldRegion blocks the decryption of the test's plaintext (the constant seed) until the channel release is closed. It
// does not block health checks.
type heldRegion struct {
	Region
	entered, release chan struct{}
}

func (r heldRegion) Decrypt(ctx context.Context, req client.DecryptRequest) (*client.DecryptResponse, error) {
	resp, err := r.Region.Decrypt(ctx, req)
	if err == nil && string(resp.Plaintext) == seed {
		close(r.entered)
		<-r.release
	}
	return resp, err
}

// The plugin is stopped during a Decrypt call, which is blocked until the socket has been removed. The call must still
// succeed.
func TestStopFinishesCallsAndRemovesTheSocket(t *testing.T) {
	t.Parallel()
	region := heldRegion{startRegion(t), make(chan struct{}), make(chan struct{})}
	socket := socketPath(t)
	plugin := startPlugin(t, region, socket)
	stored := plugin.encrypt(t)
	go func() {
		defer close(region.release)
		<-region.entered
		go plugin.stop() // The test's cleanup waits for it.
		removed := clitest.Eventually(func() bool {
			_, err := os.Lstat(socket)
			return os.IsNotExist(err)
		})
		if !removed {
			t.Error("the socket still exists")
		}
	}()
	plugin.decrypts(t, stored)
}

// encryptOnly is a region in which the access key lacks the permission to decrypt.
type encryptOnly struct{ Region }

func (encryptOnly) Decrypt(context.Context, client.DecryptRequest) (*client.DecryptResponse, error) {
	return nil, &client.Error{Code: protocol.CodeForbiddenNoPermission}
}

// If the plugin may encrypt but not decrypt, Status fails while /healthz still returns 200. If the socket file is
// deleted, /healthz and /readyz both fail and advise a restart.
func TestHealthNeedsDecryptionAndTheSocket(t *testing.T) {
	t.Parallel()
	socket := socketPath(t)
	plugin := startPlugin(t, encryptOnly{startRegion(t)}, socket)
	_, err := plugin.Status(patient(t), &kmsapi.StatusRequest{})
	wantCode(t, "Status without the permission to decrypt", err, codes.FailedPrecondition)
	plugin.wantPage(t, "/healthz", http.StatusOK, "healthy")
	must.OK(t, os.Remove(socket))
	plugin.wantPage(t, "/healthz", http.StatusServiceUnavailable, "restart the plugin")
	plugin.wantPage(t, "/readyz", http.StatusServiceUnavailable, "restart the plugin")
}
