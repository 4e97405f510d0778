package transport

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"meridian/cluster/membership/clusterpb"
)

// Two nodes move to a new CA without a restart. They first trust both CAs, then renew their certificates, and then drop
// the old CA. A node rejects a CA file that would not verify its own certificate.
func TestCAIsRotatedWithoutARestart(t *testing.T) {
	before := newTestCA(t, "r1")
	after := newTestCA(t, "r1")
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
		// A new transport makes a new connection, whose handshake uses the current files.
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

	// Node a must reject a CA file with only the new CA, because its own certificate is from the old one. A file with
	// both CAs works.
	write(cfg["a"].CAFile, after.ca.CertPEM())
	if err := reload("a"); err == nil {
		t.Error("the node accepted a CA file that does not verify its own certificate")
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

	// Only node a has renewed its certificate. The nodes must still reach each other. Node b cannot drop the old CA
	// yet, because its own certificate is from that CA.
	renew("a")
	call("one node renewed", "a", "b")
	call("one node renewed", "b", "a")
	write(cfg["b"].CAFile, after.ca.CertPEM())
	if err := reload("b"); err == nil {
		t.Error("the node dropped the old CA before its own certificate was renewed")
	}

	// Once both nodes have renewed their certificates, they drop the old CA, and reject certificates from it.
	renew("b")
	for id, c := range cfg {
		write(c.CAFile, after.ca.CertPEM())
		if err := reload(id); err != nil {
			t.Fatal(err)
		}
	}
	call("the old CA is dropped", "a", "b")
	call("the old CA is dropped", "b", "a")
	ofOldCA, _ := open(t, before.config("c"))
	conn, err := connect(t, ofOldCA, "a", nodes["a"].Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := clusterpb.NewInternodeClient(conn).ReadIndex(t.Context(), &clusterpb.ReadIndexRequest{}); err == nil {
		t.Error("a certificate of the old CA is still accepted")
	}
}

// A node's certificate and key are replaced with another node's. The reload fails and says why, and the node keeps its
// own.
func TestReloadRejectsTheCertificateOfAnotherNode(t *testing.T) {
	ca := newTestCA(t, "r1")
	own := ca.config("a")
	other := ca.config("b")
	node, _ := open(t, own)
	for from, to := range map[string]string{other.CertFile: own.CertFile, other.KeyFile: own.KeyFile} {
		if err := os.Rename(from, to); err != nil {
			t.Fatal(err)
		}
	}
	if err := node.ReloadCA(); err == nil || !strings.Contains(err.Error(), `names node "b"`) {
		t.Errorf("the reload returned %v, want an error that contains %q", err, `names node "b"`)
	}
	cert, err := node.credentials.certificate()
	if err != nil {
		t.Fatal(err)
	}
	if !strings.HasSuffix(cert.Leaf.URIs[0].Path, "/a") {
		t.Errorf("the node presents a certificate for %v, want its own for a", cert.Leaf.URIs)
	}
}
