package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/membership/authority"
	"meridian/cluster/membership/clusterpb"
	"meridian/crypto/fuzztest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// testCA is a CA that writes node certificates into the test's temporary directories.
type testCA struct {
	t  *testing.T
	ca *CA
}

func newTestCA(t *testing.T, region string) testCA {
	t.Helper()
	ca, err := NewCA(region)
	if err != nil {
		t.Fatal(err)
	}
	return testCA{t, ca}
}

func (c testCA) config(nodeID string) Config {
	c.t.Helper()
	dir := c.t.TempDir()
	cert, key, err := c.ca.Issue(nodeID, []string{"127.0.0.1"})
	if err != nil {
		c.t.Fatal(err)
	}
	write := func(name string, data []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, data, 0o600); err != nil {
			c.t.Fatal(err)
		}
		return path
	}
	return Config{
		Region: c.ca.region, NodeID: nodeID, Address: "127.0.0.1:0",
		CertFile: write("node.pem", cert), KeyFile: write("node.key", key), CAFile: write("ca.pem", c.ca.CertPEM()),
	}
}

// echo is a server that reports the sender of each call on a channel.
type echo struct {
	clusterpb.UnimplementedInternodeServer
	senders chan string
}

func (e *echo) ReadIndex(ctx context.Context, _ *clusterpb.ReadIndexRequest) (*clusterpb.ReadIndexResponse, error) {
	e.senders <- Sender(ctx)
	return &clusterpb.ReadIndexResponse{Index: 7}, nil
}

func open(t *testing.T, cfg Config) (*Transport, *echo) {
	t.Helper()
	tr, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	e := &echo{senders: make(chan string, 16)}
	clusterpb.RegisterInternodeServer(tr.Server(), e)
	tr.Start()
	t.Cleanup(func() { _ = tr.Close() })
	return tr, e
}

// connect calls Connect, and closes the connection at the end of the test.
func connect(t *testing.T, from *Transport, id, address string) (*grpc.ClientConn, error) {
	conn, err := from.Connect(id, address)
	if err == nil {
		t.Cleanup(func() { _ = conn.Close() })
	}
	return conn, err
}

func TestCallNamesItsSenderByCertificate(t *testing.T) {
	ca := newTestCA(t, "r1")
	a, _ := open(t, ca.config("a"))
	b, e := open(t, ca.config("b"))
	conn, err := connect(t, a, "b", b.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	ctx, sent := TrackSend(t.Context())
	response, err := clusterpb.NewInternodeClient(conn).ReadIndex(ctx, &clusterpb.ReadIndexRequest{})
	if err != nil || response.Index != 7 {
		t.Fatalf("got %v and the error %v, want the index 7", response, err)
	}
	if id := <-e.senders; id != "a" {
		t.Errorf("sender %q, want a", id)
	}
	if !sent.Left() {
		t.Error("a call that got a response is not tracked as sent")
	}
}

func TestRaftStreamCarriesDataUntilTheTransportCloses(t *testing.T) {
	ca := newTestCA(t, "r1")
	a, _ := open(t, ca.config("a"))
	b, _ := open(t, ca.config("b"))
	out, err := a.Raft().Dial(raft.ServerAddress(b.Addr().String()), time.Second)
	if err != nil {
		t.Fatal(err)
	}
	in, err := b.Raft().Accept()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := out.Write([]byte("entry")); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 5)
	if _, err := io.ReadFull(in, got); err != nil || string(got) != "entry" {
		t.Fatalf(`read %q, %v; want "entry" and no error`, got, err)
	}
	// Closing a transport also closes the streams that Raft would leave open.
	_ = b.Close()
	if _, err := out.Read(got); err == nil {
		t.Error("stream still open after Close")
	}
}

// Node a has closed its Raft layer, but its transport still runs and can connect to node b. The layer must not return a
// new stream, because nothing would close that stream later.
func TestClosedRaftLayerOpensNoStream(t *testing.T) {
	ca := newTestCA(t, "r1")
	a, _ := open(t, ca.config("a"))
	b, _ := open(t, ca.config("b"))
	if err := a.Raft().Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Raft().Dial(raft.ServerAddress(b.Addr().String()), time.Second); !errors.Is(err, net.ErrClosed) {
		t.Errorf("got the error %v, want net.ErrClosed", err)
	}
}

func TestRaftStreamOfANonMemberIsRejected(t *testing.T) {
	ca := newTestCA(t, "r1")
	cfg := ca.config("b")
	cfg.Member = func(id string) bool { return id == "a" }
	b, _ := open(t, cfg)
	address := raft.ServerAddress(b.Addr().String())
	rogue, _ := open(t, ca.config("retired"))
	out, err := rogue.Raft().Dial(address, time.Second) // The dial can succeed before the server rejects it.
	if err == nil {
		_ = out.SetReadDeadline(time.Now().Add(10 * time.Second))
		if _, err := out.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the read returned %v, want the stream to be closed", err)
		}
	}
	a, _ := open(t, ca.config("a"))
	if _, err := a.Raft().Dial(address, time.Second); err != nil {
		t.Fatal(err)
	}
	conn, err := b.Raft().Accept()
	if err != nil {
		t.Fatal(err)
	}
	if id := conn.(*inboundStream).Conn.(*peerConn).nodeID; id != "a" {
		t.Errorf(`accepted a stream of %s; want "a"`, id)
	}
}

// A restore gives a region a new identity, a value that nodes compare when they connect. A node from before the restore
// must be rejected for its old identity. Nothing else would keep it out: its certificate is still valid, and the
// restored region may never have heard of it. A node that has no identity yet is accepted.
func TestNodeOfAnotherIdentityIsRejected(t *testing.T) {
	ca := newTestCA(t, "r1")
	node := func(id, identity string) *Transport {
		cfg := ca.config(id)
		cfg.Identity = func() []byte { return []byte(identity) }
		opened, _ := open(t, cfg)
		return opened
	}
	address := node("b", "new").Addr().String()
	for identity, want := range map[string]codes.Code{"old": codes.PermissionDenied, "new": codes.OK, "": codes.OK} {
		conn, err := connect(t, node("a", identity), "b", address)
		if err == nil {
			_, err = clusterpb.NewInternodeClient(conn).ReadIndex(t.Context(), new(clusterpb.ReadIndexRequest))
		}
		if status.Code(err) != want {
			t.Errorf("a call with the identity %q returned %v, want the code %v", identity, err, want)
		}
	}
	if out, err := node("a", "old").Raft().Dial(raft.ServerAddress(address), time.Second); err == nil {
		_ = out.SetReadDeadline(time.Now().Add(10 * time.Second))
		if _, err := out.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("with the old identity, a read returned %v; want the Raft stream to be closed", err)
		}
	}
}

func TestInvalidHandshakesAreRejected(t *testing.T) {
	ca := newTestCA(t, "r1")
	server, _ := open(t, ca.config("server"))
	address := server.Addr().String()

	otherCA := newTestCA(t, "r1") // another CA, for a region that is also named r1
	foreign := newTestCA(t, "r2")
	// This CA signs with the right CA's key, but its certificates name another region.
	misissued := newTestCA(t, "r1")
	misissued.ca = &CA{"r9", ca.ca.issuer}

	valid := ca.config("a")
	keep := func(*tls.Config) {}

	for _, test := range []struct {
		name  string
		from  Config
		adapt func(*tls.Config)
	}{
		{"certificate of another CA", otherCA.config("a"), keep},
		{"another region", foreign.config("a"), keep},
		{"right CA, wrong region", misissued.config("a"), keep},
		{"no certificate", valid, func(c *tls.Config) { c.GetClientCertificate = nil }},
		{"no protocol", valid, func(c *tls.Config) { c.NextProtos = nil }},
		{"unknown protocol", valid, func(c *tls.Config) { c.NextProtos = []string{"h2"} }},
		{"TLS 1.2", valid, func(c *tls.Config) {
			c.MinVersion = tls.VersionTLS12
			c.MaxVersion = tls.VersionTLS12
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			client, _ := open(t, test.from)
			cfg := client.clientTLS(ProtocolRPC, nil)
			cfg.VerifyConnection = nil // The client accepts any server, so that only the server can reject.
			test.adapt(cfg)
			conn, err := tls.Dial("tcp", address, cfg)
			if err == nil {
				// Under TLS 1.3, a client learns of its rejection only at its first read.
				_ = conn.SetReadDeadline(time.Now().Add(5 * time.Second))
				_, err = conn.Read(make([]byte, 1))
				_ = conn.Close()
			}
			if err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
				t.Fatalf("got the error %v, want the connection to be rejected", err)
			}
		})
	}
}

func TestDialFailsIfAnotherNodeResponds(t *testing.T) {
	ca := newTestCA(t, "r1")
	b, _ := open(t, ca.config("b"))
	cfg := ca.config("a")
	cfg.PeerID = func(string) (string, bool) { return "c", true }
	a, _ := open(t, cfg)
	if _, err := a.Raft().Dial(raft.ServerAddress(b.Addr().String()), time.Second); !errors.Is(err, ErrPeer) {
		t.Fatalf("error %v, want ErrPeer", err)
	}
}

// Config.Via overrides the address at which a node is dialed. Nothing listens at the node's recorded address, so the
// connection can succeed only through the override.
func TestViaOverridesTheAddressOfANode(t *testing.T) {
	ca := newTestCA(t, "r1")
	b, _ := open(t, ca.config("b"))
	const unreachable = "127.0.0.1:1"
	cfg := ca.config("a")
	cfg.PeerID = func(string) (string, bool) { return "b", true }
	cfg.Locate = func(string) (string, bool) { return unreachable, false }
	cfg.Via = map[string]string{"b": b.Addr().String()}
	a, _ := open(t, cfg)
	conn, err := a.Raft().Dial(unreachable, 5*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.Close()
	rpc, err := a.Client("b")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := clusterpb.NewInternodeClient(rpc).ReadIndex(t.Context(), &clusterpb.ReadIndexRequest{}); err != nil {
		t.Error(err)
	}
	cfg.Via["b"] = "nowhere"
	if _, err := Open(cfg); err == nil || !strings.Contains(err.Error(), "dialling b") {
		t.Errorf("error %v, want one about dialling b", err)
	}
}

func TestCallWithoutAConnectionIsTrackedAsNotSent(t *testing.T) {
	ca := newTestCA(t, "r1")
	a, _ := open(t, ca.config("a"))
	gone, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := gone.Addr().String()
	_ = gone.Close()
	conn, err := connect(t, a, "b", address)
	if err != nil {
		t.Fatal(err)
	}
	ctx, sent := TrackSend(t.Context())
	_, err = clusterpb.NewInternodeClient(conn).ReadIndex(ctx, &clusterpb.ReadIndexRequest{})
	if status.Code(err) != codes.Unavailable {
		t.Fatalf("error %v, want Unavailable", err)
	}
	if sent.Left() {
		t.Error("the call is tracked as sent, although its connection was refused")
	}
}

func TestOpenExplainsAnInvalidConfig(t *testing.T) {
	ca := newTestCA(t, "r1")
	other := newTestCA(t, "r1").config("a")
	for name, test := range map[string]struct {
		change func(*Config)
		want   string
	}{
		"nothing set":                   {func(c *Config) { *c = Config{} }, "no address"},
		"an address without a port":     {func(c *Config) { c.Address = "127.0.0.1" }, "missing port"},
		"no CA file":                    {func(c *Config) { c.CAFile = "/nowhere" }, "cluster CA"},
		"no certificate in the CA file": {func(c *Config) { c.CAFile = c.KeyFile }, "no certificate"},
		"another node's certificate":    {func(c *Config) { c.NodeID = "z" }, `names node "a"`},
		"another region":                {func(c *Config) { c.Region = "z" }, `region "r1"`},
		"another CA":                    {func(c *Config) { c.CAFile = other.CAFile }, "cannot be verified with the CA"},
		"another certificate's key":     {func(c *Config) { c.KeyFile = other.KeyFile }, "cluster certificate"},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := ca.config("a")
			test.change(&cfg)
			tr, err := Open(cfg)
			if err == nil {
				_ = tr.Close()
				t.Fatalf("Open succeeded, want the error %q", test.want)
			}
			if !strings.Contains(err.Error(), test.want) {
				t.Errorf("error %q does not say %q", err, test.want)
			}
		})
	}
}

func TestRenewedCertificateIsUsed(t *testing.T) {
	ca := newTestCA(t, "r1")
	cfg := ca.config("a")
	creds, err := loadCredentials(&cfg)
	if err != nil {
		t.Fatal(err)
	}
	before, _ := creds.certificate()
	renewed := ca.config("a")
	later := time.Now().Add(time.Minute)
	for from, to := range map[string]string{renewed.KeyFile: cfg.KeyFile, renewed.CertFile: cfg.CertFile} {
		data, err := os.ReadFile(from)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(to, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chtimes(cfg.CertFile, later, later); err != nil {
		t.Fatal(err)
	}
	after, err := creds.certificate()
	if err != nil || before.Leaf.SerialNumber.Cmp(after.Leaf.SerialNumber) == 0 {
		t.Fatalf("the old certificate is still in use after the files were replaced (error %v)", err)
	}
	if err := os.Remove(cfg.CertFile); err != nil {
		t.Fatal(err)
	}
	if again, err := creds.certificate(); err != nil || again != after {
		t.Fatalf("after its file was removed, the certificate is no longer in use (error %v)", err)
	}
}

func TestIssueRejectsNodeIDsThatDoNotFitIntoAURI(t *testing.T) {
	ca := newTestCA(t, "r1")
	for _, id := range []string{"", "a/b"} {
		if _, _, err := ca.ca.Issue(id, nil); err == nil {
			t.Errorf("node id %q accepted", id)
		}
	}
}

// FuzzNodeName checks that a certificate's URI is accepted only in the exact form that Issue writes.
func FuzzNodeName(f *testing.F) {
	fuzztest.AddSeeds(f)
	for _, uri := range []string{
		"spiffe://meridian/r1/n1", "spiffe://meridian/r1", "spiffe://meridian/r1/n1/x", "spiffe://meridian//n1",
		"spiffe://other/r1/n1", "https://meridian/r1/n1", "spiffe://u@meridian/r1/n1", "spiffe://meridian/r1/n1?x",
		"spiffe://meridian/r%2f1/n1",
	} {
		f.Add(uri)
	}
	f.Fuzz(func(t *testing.T, uri string) {
		u, err := url.Parse(uri)
		if err != nil {
			return
		}
		region, id, err := authority.NodeName(&x509.Certificate{URIs: []*url.URL{u}})
		if err != nil {
			return
		}
		if region == "" || id == "" || strings.ContainsRune(region+id, '/') {
			t.Errorf("%q names the region %q and the node %q, want two non-empty names without a slash", uri, region, id)
		}
		want := "/" + region + "/" + id
		if u.Path != want || u.Scheme != "spiffe" || u.Host != "meridian" || u.RawQuery != "" {
			t.Errorf("%q was accepted as the node %s; "+
				"want only a URI of the form spiffe://meridian/... without a query to be accepted", uri, want)
		}
	})
}
