package transport

import (
	"crypto/x509"
	"strings"
	"testing"

	"meridian/cluster/authority"
)

func TestTheKeyThatTheRegionHasCountsAlone(t *testing.T) {
	ca, other := newTestCA(t, "r1"), newTestCA(t, "r1")
	shown := func(c Config) []*x509.Certificate {
		certs, err := authority.ReadFile(c.CertFile)
		if err != nil {
			t.Fatal(err)
		}
		return certs
	}
	known := shown(other.config("b"))
	cfg := ca.config("a")
	keys := map[string][]byte{"b": authority.Fingerprint(known[0])}
	cfg.Key = func(id string) []byte { return keys[id] }
	a, _ := open(t, cfg)
	for name, test := range map[string]struct {
		shown []*x509.Certificate
		want  string
	}{
		"its key, another authority": {known, "b"},
		"another key, the authority": {shown(ca.config("b")), ""},
		"no key, the authority":      {shown(ca.config("c")), "c"},
		"no key, another authority":  {shown(other.config("c")), ""},
	} {
		if id, err := a.Identify(test.shown, x509.ExtKeyUsageClientAuth); id != test.want || (err == nil) != (id != "") {
			t.Errorf("%s: Identify returned %q, %v; want %q, and an error exactly if that is empty",
				name, id, err, test.want)
		}
	}
	impostor := ca.config("b")
	impostor.Key = cfg.Key
	if _, err := Open(impostor); err == nil || !strings.Contains(err.Error(), "is not the key that the region has on record for b") {
		t.Errorf("a node with another key starts: %v; "+
			`want an error that contains "is not the key that the region has on record for b"`, err)
	}
}
