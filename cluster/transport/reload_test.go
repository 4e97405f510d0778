package transport

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"meridian/cluster/internal/clusterpb"
)

// TestAuthorityIsExchanged takes two nodes from one authority to another without a
// restart: both are trusted for a while, then the certificates are renewed, then the
// old authority goes.
func TestAuthorityIsExchanged(t *testing.T) {
	before, after := newTestCA(t, "r1"), newTestCA(t, "r1")
	cfg := map[string]Config{"a": before.config("a"), "b": before.config("b")}
	nodes := map[string]*Transport{}
	echoes := map[string]*echo{}
	for id, c := range cfg {
		nodes[id], echoes[id] = open(t, c)
	}
	write := func(path string, data ...[]byte) {
		t.Helper()
		if err := os.WriteFile(path, bytes.Join(data, nil), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	reload := func(id string) error { return nodes[id].ReloadCA() }
	call := func(step string, from, to string) {
		t.Helper()
		// A caller of its own, for a connection that is judged now.
		c := cfg[from]
		caller, err := Open(c)
		if err != nil {
			t.Fatalf("%s: %v", step, err)
		}
		caller.Start()
		defer caller.Close()
		conn, err := connect(t, caller, to, nodes[to].Addr().String())
		if err != nil {
			t.Fatalf("%s: %v", step, err)
		}
		if _, err := clusterpb.NewInternodeClient(conn).ReadIndex(t.Context(), &clusterpb.ReadIndexRequest{}); err != nil {
			t.Errorf("%s: %s does not reach %s: %v", step, from, to, err)
			return
		}
		<-echoes[to].senders
	}

	write(cfg["a"].CAFile, after.ca.CertPEM())
	if err := reload("a"); err == nil {
		t.Error("an authority was taken that did not sign the node's certificate")
	}
	for id, c := range cfg {
		write(c.CAFile, before.ca.CertPEM(), after.ca.CertPEM())
		if err := reload(id); err != nil {
			t.Fatal(err)
		}
	}
	renew := func(id string) {
		t.Helper()
		renewed := after.config(id)
		for from, to := range map[string]string{renewed.CertFile: cfg[id].CertFile, renewed.KeyFile: cfg[id].KeyFile} {
			if err := os.Rename(from, to); err != nil {
				t.Fatal(err)
			}
		}
	}
	renew("a")
	call("one node renewed", "a", "b")
	call("one node renewed", "b", "a")
	write(cfg["b"].CAFile, after.ca.CertPEM())
	if err := reload("b"); err == nil {
		t.Error("the old authority went while the node's certificate was of it")
	}
	renew("b")
	for id, c := range cfg {
		write(c.CAFile, after.ca.CertPEM())
		if err := reload(id); err != nil {
			t.Fatal(err)
		}
	}
	call("the old authority gone", "a", "b")
	call("the old authority gone", "b", "a")
	stranger, _ := open(t, before.config("c"))
	conn, err := connect(t, stranger, "a", nodes["a"].Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := clusterpb.NewInternodeClient(conn).ReadIndex(t.Context(), &clusterpb.ReadIndexRequest{}); err == nil {
		t.Error("a certificate of the old authority is taken")
	}
}

// TestPairOfAnotherNode puts another node's certificate and key in the place of a node's own: it is named, and the old ones stay.
func TestPairOfAnotherNode(t *testing.T) {
	ca := newTestCA(t, "r1")
	own, other := ca.config("a"), ca.config("b")
	node, _ := open(t, own)
	for from, to := range map[string]string{other.CertFile: own.CertFile, other.KeyFile: own.KeyFile} {
		if err := os.Rename(from, to); err != nil {
			t.Fatal(err)
		}
	}
	if err := node.ReloadCA(); err == nil || !strings.Contains(err.Error(), `names node "b"`) {
		t.Errorf("the pair of another node: %v; want an error that contains %q", err, `names node "b"`)
	}
	if cert, err := node.credentials.certificate(); err != nil || !strings.HasSuffix(cert.Leaf.URIs[0].Path, "/a") {
		t.Errorf(`the node shows %v, %v; want cert.Leaf.URIs[0].Path to end with "/a" and no error`,
			cert.Leaf.URIs, err)
	}
}
