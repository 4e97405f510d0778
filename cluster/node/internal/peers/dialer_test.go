package peers

import (
	"testing"

	"meridian/cluster/membership/transport"
	"meridian/cluster/node/internal/admission"
)

// Without the pinned keys and the identity, a node would trust any certificate of the CA, and nodes from before a
// restore.
func TestTransportConfigHasThePeerListsAddressesKeysAndIdentity(t *testing.T) {
	list, err := admission.ParsePeerList([]byte(`{
		"identity": "AQ==",
		"members": [{"id": "a", "address": "first:1"}, {"id": "b", "address": "b:1"}],
		"nodes": {"b": {"address": "b:2", "start": 1, "key": "Ag=="}}
	}`))
	if err != nil {
		t.Fatal(err)
	}
	dialer := Dialer{NodeID: "a", Region: "r1", Transport: transport.Config{CertFile: "node.crt"}}
	c := dialer.TransportConfig(list)
	address, _ := c.Locate("b")
	for name, field := range map[string]struct{ got, want string }{
		"NodeID":   {c.NodeID, "a"},
		"Region":   {c.Region, "r1"},
		"CertFile": {c.CertFile, "node.crt"},
		"Label":    {c.Label, "first:1"},
		"Locate":   {address, "b:2"},
		"Identity": {string(c.Identity()), "\x01"},
		"Key":      {string(c.Key("b")), "\x02"},
	} {
		if field.got != field.want {
			t.Errorf("%s gives %q; want %q", name, field.got, field.want)
		}
	}
}
