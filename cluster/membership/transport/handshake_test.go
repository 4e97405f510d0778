package transport

import (
	"crypto/x509"
	"strings"
	"testing"

	"meridian/cluster/membership/authority"
)

// If the region has recorded a node's public key, that key alone identifies the node, whichever CA has signed it. Other
// nodes are identified by the CA.
func TestRecordedKeyTakesPrecedenceOverTheCA(t *testing.T) {
	ca := newTestCA(t, "r1")
	other := newTestCA(t, "r1")
	chainOf := func(c Config) []*x509.Certificate {
		certs, err := authority.ReadFile(c.CertFile)
		if err != nil {
			t.Fatal(err)
		}
		return certs
	}
	known := chainOf(other.config("b"))
	cfg := ca.config("a")
	keys := map[string][]byte{"b": authority.Fingerprint(known[0])}
	cfg.Key = func(id string) []byte { return keys[id] }
	a, _ := open(t, cfg)
	for name, test := range map[string]struct {
		chain []*x509.Certificate
		want  string // empty if the node is rejected
	}{
		"the recorded key, from another CA": {known, "b"},
		"another key, from the region's CA": {chainOf(ca.config("b")), ""},
		"no recorded key, the region's CA":  {chainOf(ca.config("c")), "c"},
		"no recorded key, another CA":       {chainOf(other.config("c")), ""},
	} {
		if id, err := a.Identify(test.chain, x509.ExtKeyUsageClientAuth); id != test.want || (err == nil) != (id != "") {
			t.Errorf("%s: Identify returned %q, %v; want %q, and an error exactly if that is empty",
				name, id, err, test.want)
		}
	}
	impostor := ca.config("b")
	impostor.Key = cfg.Key
	const want = "is not the key that the region has on record for b"
	if _, err := Open(impostor); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("opening a node with another key returned %v, want %q", err, want)
	}
}
