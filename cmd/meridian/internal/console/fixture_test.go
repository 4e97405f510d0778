package console

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api"
	"meridian/cluster/api/client"
	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/sockettest"
	"meridian/cmd/meridian/internal/target"
	"meridian/store/storetest/must"
)

const (
	regionID   = "cn-test-1"
	rootSecret = "theSecretOfTheConsoleTests"
)

// testRegion is a real region of one node, without an audit log, behind a proxy that counts the calls.
type testRegion struct {
	*cli.Session
	proxy *httptest.Server
	calls atomic.Int64
	edit  atomic.Pointer[strings.Replacer] // if set, it is applied to each response
}

func startRegion(t *testing.T) *testRegion {
	t.Helper()
	var started atomic.Pointer[api.Server]
	// On a busy machine, the node's read lease could expire. The console's overview page would then retry a call, which
	// would upset the tests that count calls.
	configure := func(_ int, c *node.Config) {
		c.Timing.Lease = time.Minute
		c.Timing.LeaseRenewal = 100 * time.Millisecond
		c.CalledKeys = func() []protocol.CalledKey {
			if server := started.Load(); server != nil {
				return server.CalledKeys()
			}
			return nil
		}
	}
	nodes := clustertest.New(t, clustertest.Options{Nodes: 1, Region: regionID, Configure: configure})
	root, err := access.NewRoot(clustertest.Account, access.RootKey{ID: "root", Secret: []byte(rootSecret)})
	must.OK(t, err)
	server, err := api.New(api.Config{
		Backend:    nodes.Node(0),
		RegionID:   regionID,
		Account:    clustertest.Account,
		NodeID:     "n1",
		Identities: root,
		FirstStart: true,
	})
	must.OK(t, err)
	t.Cleanup(server.Close)
	started.Store(server)
	node := httptest.NewUnstartedServer(nil)
	node.Config = server.HTTPServer()
	node.Start()
	t.Cleanup(node.Close)

	r := new(testRegion)
	address, err := url.Parse(node.URL)
	must.OK(t, err)
	proxy := httputil.NewSingleHostReverseProxy(address)
	proxy.ModifyResponse = r.countAndEdit
	r.proxy = httptest.NewServer(sockettest.BufferRequests(proxy))
	t.Cleanup(r.proxy.Close)
	cfg := client.Config{Endpoints: []string{r.proxy.URL}, AccessKeyID: "root", Secret: []byte(rootSecret)}
	r.Session, err = new(cli.Session).WithTarget(&target.Target{Config: cfg})
	must.OK(t, err)
	t.Cleanup(r.Client.Close)
	return r
}

func (r *testRegion) countAndEdit(resp *http.Response) error {
	r.calls.Add(1)
	edit := r.edit.Load()
	if edit == nil {
		return nil
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	resp.Body = io.NopCloser(bytes.NewBufferString(edit.Replace(string(body))))
	resp.Header.Del("Content-Length")
	resp.ContentLength = -1
	return err
}

// params converts alternating names and values to the parameters of a call.
func params(pairs ...string) map[string]string {
	all := map[string]string{}
	for i := 0; i < len(pairs); i += 2 {
		all[pairs[i]] = pairs[i+1]
	}
	return all
}

// kms calls an action on keys, which must succeed. The trailing arguments are the names and values of the action's
// parameters, in turn.
func (r *testRegion) kms(t *testing.T, action string, pairs ...string) {
	t.Helper()
	_, err := r.CallRaw(t.Context(), action, params(pairs...), nil)
	must.OK(t, err)
}

// ram is like the method kms, but calls an action on users and policies (RAM is Alibaba Cloud's IAM).
func (r *testRegion) ram(t *testing.T, action string, pairs ...string) {
	t.Helper()
	_, err := r.CallRaw(t.Context(), action, params(pairs...), nil)
	must.OK(t, err)
}

func (r *testRegion) createKey(t *testing.T, description string) (id string) {
	t.Helper()
	created, err := r.Conn.CreateKey(t.Context(), client.CreateKeyRequest{Description: description})
	must.OK(t, err)
	return created.KeyMetadata.KeyID
}

// startConsole serves a console on a free port until the test ends.
func startConsole(t *testing.T, regions ...Region) *Console {
	t.Helper()
	address, err := ParseAddress("127.0.0.1:0")
	must.OK(t, err)
	// Let the overview page wait for a region longer than usual, so that it is complete even on a busy machine.
	c, err := listen(address, regions, pageTimeout)
	must.OK(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- c.Serve(ctx) }()
	t.Cleanup(func() {
		cancel()
		must.OK(t, <-served)
	})
	return c
}

// browser is a client that has opened a console's one-time URL.
type browser struct {
	*http.Client
	home string // the URL of the overview
}

func logIn(t *testing.T, c *Console) browser {
	t.Helper()
	jar, err := cookiejar.New(nil)
	must.OK(t, err)
	b := browser{Client: &http.Client{Jar: jar}}
	resp, err := b.Get(c.URL())
	must.OK(t, err)
	must.OK(t, resp.Body.Close())
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("the one-time URL led to status %d; want http.StatusOK", resp.StatusCode)
	}
	b.home = resp.Request.URL.String()
	return b
}

// page returns a page, which must have the given status.
func (b browser) page(t *testing.T, path string, status int) string {
	t.Helper()
	resp, err := b.Get(b.home + path)
	must.OK(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	must.OK(t, err)
	if resp.StatusCode != status {
		t.Fatalf("%s has status %d, want %d:\n%s", path, resp.StatusCode, status, body)
	}
	return string(body)
}

// shows checks that a page contains all the strings. Any run of white space in the page counts as one space.
func (b browser) shows(t *testing.T, path string, status int, texts ...string) {
	t.Helper()
	page := strings.Join(strings.Fields(b.page(t, path, status)), " ")
	for _, text := range texts {
		if !strings.Contains(page, text) {
			t.Errorf("%s lacks %q:\n%s", path, text, page)
		}
	}
}
