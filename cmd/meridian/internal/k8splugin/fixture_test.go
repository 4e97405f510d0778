package k8splugin

import (
	"bytes"
	"context"
	"log/slog"
	"net/http/httptest"
	"path/filepath"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	kmsapi "k8s.io/kms/apis/v2"

	"meridian/cluster/access"
	"meridian/cluster/api"
	"meridian/cluster/api/client"
	"meridian/cluster/node/clustertest"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/sockettest"
	"meridian/store/storetest/must"
)

const (
	alias        = "alias/kubernetes"
	accessSecret = "theSecretOfThePluginTests"
	seed         = "a seed of exactly thirty-two b.."
)

// testRegion is a real region of one node. It has one key, with the alias alias/kubernetes.
type testRegion struct {
	*client.Client
	server *httptest.Server
	key    string
}

func startRegion(t *testing.T) *testRegion {
	t.Helper()
	nodes := clustertest.New(t, clustertest.Options{Nodes: 1, Region: "cn-test-1"})
	root, err := access.NewRoot(clustertest.Account, access.RootKey{ID: "root", Secret: []byte(accessSecret)})
	must.OK(t, err)
	server, err := api.New(api.Config{
		Backend:    nodes.Node(0),
		RegionID:   "cn-test-1",
		Account:    clustertest.Account,
		NodeID:     "n1",
		Identities: root,
		FirstStart: true,
		Limits:     api.Limits{VersionInterval: -1},
	})
	must.OK(t, err)
	t.Cleanup(server.Close)
	r := &testRegion{server: httptest.NewUnstartedServer(nil)}
	r.server.Config = server.HTTPServer()
	r.server.Start()
	t.Cleanup(r.server.Close)
	r.Client = connect(t, client.Config{Endpoints: []string{r.server.URL}})
	r.key = r.createKey(t)
	r.call(t, "CreateAlias", r.key)
	return r
}

// connect returns a client that signs as root, unless cfg has another secret.
func connect(t *testing.T, cfg client.Config) *client.Client {
	t.Helper()
	cfg.AccessKeyID = "root"
	if cfg.Secret == nil {
		cfg.Secret = []byte(accessSecret)
	}
	c, err := client.New(cfg)
	must.OK(t, err)
	t.Cleanup(c.Close)
	return c
}

func (r *testRegion) createKey(t *testing.T) string {
	t.Helper()
	created, err := r.CreateKey(t.Context(), client.CreateKeyRequest{})
	must.OK(t, err)
	return created.KeyMetadata.KeyID
}

// call calls an API action with the given key id. For CreateAlias and UpdateAlias, it points alias/kubernetes at that key.
func (r *testRegion) call(t *testing.T, action, key string) {
	t.Helper()
	params := map[string]string{"KeyId": key}
	if action == "CreateAlias" || action == "UpdateAlias" {
		params["AliasName"] = alias
	}
	_, err := r.Call(t.Context(), action, params, nil)
	must.OK(t, err)
}

// socketPath returns a path in a new directory.
func socketPath(t *testing.T) string {
	t.Helper()
	return filepath.Join(sockettest.Dir(t), "kms.sock")
}

// testPlugin is a running plugin, with a gRPC client on its socket.
type testPlugin struct {
	kmsapi.KeyManagementServiceClient
	ops  string
	log  bytes.Buffer // safe to read only after the plugin has been stopped
	stop func()
}

// startPlugin runs a plugin for the key alias/kubernetes, until its function stop is called or the test ends. It fails
// the test if the plugin cannot start.
func startPlugin(t *testing.T, region Region, socket string) *testPlugin {
	t.Helper()
	p := new(testPlugin)
	log := slog.New(slog.NewJSONHandler(&p.log, nil))
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)
	plugin, err := Start(ctx, Config{Region: region, Key: alias, Socket: socket, OpsAddress: "127.0.0.1:0", Log: log})
	must.OK(t, err)
	p.ops = "http://" + plugin.ops.Addr().String()
	served := make(chan error, 1)
	go func() { served <- plugin.Serve(ctx) }()
	p.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-served; err != nil {
			t.Errorf("the plugin stopped with an error: %v", err)
		}
	})
	t.Cleanup(p.stop)
	conn, err := grpc.NewClient("unix://"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	must.OK(t, err)
	t.Cleanup(func() { must.OK(t, conn.Close()) })
	p.KeyManagementServiceClient = kmsapi.NewKeyManagementServiceClient(conn)
	return p
}

// patient returns a context with a timeout so long that only a hanging call reaches it.
func patient(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), clitest.Timeout)
	t.Cleanup(cancel)
	return ctx
}

// encrypt encrypts the test's data key (Kubernetes calls it a seed), as the Kubernetes API server does. Status and
// Encrypt must report the same key_id. It returns the request that decrypts the result.
func (p *testPlugin) encrypt(t *testing.T) *kmsapi.DecryptRequest {
	t.Helper()
	current, err := p.Status(patient(t), &kmsapi.StatusRequest{})
	must.OK(t, err)
	encrypted, err := p.Encrypt(patient(t), &kmsapi.EncryptRequest{Plaintext: []byte(seed)})
	must.OK(t, err)
	if current.Version != "v2" || current.Healthz != "ok" || current.KeyId != encrypted.KeyId {
		t.Fatalf("the status is %v, want v2, ok and the key_id %s", current, encrypted.KeyId)
	}
	if len(encrypted.KeyId) >= 1024 || len(encrypted.Ciphertext) >= 1024 {
		t.Fatalf("Kubernetes rejects a key_id or a ciphertext of 1 kB: %v", encrypted)
	}
	return &kmsapi.DecryptRequest{Ciphertext: encrypted.Ciphertext, KeyId: encrypted.KeyId}
}

func (p *testPlugin) decrypts(t *testing.T, stored *kmsapi.DecryptRequest) {
	t.Helper()
	decrypted, err := p.Decrypt(patient(t), stored)
	if err != nil || string(decrypted.Plaintext) != seed {
		t.Errorf("decrypting under %s: got %v and the error %v, want the seed", stored.KeyId, decrypted, err)
	}
}

func wantCode(t *testing.T, subject string, err error, want codes.Code) {
	t.Helper()
	if status.Code(err) != want {
		t.Errorf("%s: got the error %v, want the code %s", subject, err, want)
	}
}
