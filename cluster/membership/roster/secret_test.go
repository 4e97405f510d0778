package roster

import (
	"cmp"
	"strings"
	"testing"

	"meridian/store/storepb"
)

var verifier = []byte("verifier")

// A host uses the join secret to join a region of the nodes n1 to n3. If a dead member appears to have run on the same
// host, the new node replaces it. Either of two things counts as evidence: the node id in the host's old configuration
// (the field Former), or the host's name. A matching address alone does not. The field AnyName says that the name is a
// default, which several hosts may share.
func TestWhichMemberAHostWithTheSecretReplaces(t *testing.T) {
	all := []string{"n1:1", "n2:1", "n3:1"}
	for _, tc := range []struct {
		name string
		host string // the host name with which all three nodes have joined; if empty, each used its node id
		dead string // the member that does not respond, if any
		a    Application
		want string // the new node's id and the id of the member that it replaces, or a part of the error
	}{
		{"same name and address", "", "n2", Application{Name: "n2", Address: "n2:1"}, "n2-2 replaces n2"},
		{"same name", "", "n2", Application{Name: "n2", Address: "x:1"}, "n2-2 replaces n2"},
		{"same address", "", "n2", Application{Name: "x", Address: "n2:1"}, "meridian cluster remove n2"},
		{"another's address", "", "n2", Application{Name: "n2", Address: "n3:1"}, "start n3 at its new address"},
		{"old configuration", "", "n2", Application{Name: "x", Address: "x:1", Former: "n2"}, "x replaces n2"},
		{"another host", "", "n2", Application{Name: "x", Address: "x:1"}, "x replaces none"},
		{"the name responds", "", "", Application{Name: "n2", Address: "x:1"}, "still responds at n2:1"},
		{"the address responds", "", "", Application{Name: "x", AnyName: true, Address: "n2:1"},
			"is the address of n2"},
		{"a default name responds", "", "", Application{Name: "n2", AnyName: true, Address: "x:1"},
			"n2-2 replaces none"},
		{"the newest member with this host name", "vm", "n3", Application{Name: "vm", AnyName: true, Address: "x:1"}, "vm replaces n3"},
		{"an older member with this host name", "vm", "n1", Application{Name: "vm", AnyName: true, Address: "x:1"}, "vm replaces none"},
		{"an older member at the same address", "vm", "n1", Application{Name: "vm", AnyName: true, Address: "n1:1"},
			"vm replaces n1"},
		{"a member that the host lists as its peer", "vm", "n3", Application{Name: "vm", AnyName: true, Address: "x:1", Peers: all},
			"vm replaces none"},
	} {
		r := regionOf(3, tc.dead)
		r.JoinSecret = verifier
		for _, n := range r.Members {
			r.EnsureSpec(n.ID).Host = tc.host
		}
		id, err := r.AdmitWithSecret(tc.a, verifier, []byte("key"))
		got := id + " replaces " + cmp.Or(r.findSpec(id).GetReplaces(), "none")
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, tc.want) {
			t.Errorf("%s: got %q; want %q", tc.name, got, tc.want)
		}
	}
}

// Each case changes the region so that a join with the join secret must fail. The error must contain the case's name.
func TestHostWithTheSecretIsRejected(t *testing.T) {
	for want, change := range map[string]func(*Region){
		"does not accept this join secret": func(r *Region) { r.JoinSecret = []byte("another") },
		"revoked, replaced or never set":   func(r *Region) { r.ResetToSingleNode("n1", "n1:1") },
		"still forming":                    func(r *Region) { r.Founders = []string{"n1:1", "n2:1"} },
		"key was revoked": func(r *Region) {
			r.Seats = append(r.Seats, &storepb.Seat{Id: "old", Role: Removed, Key: []byte("key")})
		},
	} {
		r := regionOf(1)
		r.JoinSecret = verifier
		change(r)
		_, err := r.AdmitWithSecret(Application{Name: "x", Address: "x:1"}, verifier, []byte("key"))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v; want %q", err, want)
		}
	}
}

// A host is admitted with the join secret, but stays down for a year before its first start. When it repeats the join,
// it must get the same node id, and its join must still count as unfinished.
func TestInterruptedJoinWithTheSecretKeepsItsID(t *testing.T) {
	r := regionOf(3)
	r.JoinSecret = verifier
	r.Nodes = new(storepb.Authority)
	admit := func() string {
		id, err := r.AdmitWithSecret(Application{Name: "x", Address: "x:1"}, verifier, []byte("key"))
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	admit()
	r.step() // The leader adds the new node "x" as the fourth member.
	r.Members[3].setDead(true)
	r.Now = r.Now.AddDate(1, 0, 0)
	r.step()
	if id := admit(); id != "x" || r.Role(id) != Joiner {
		t.Errorf("got %s with the role %v; want the joiner x", id, r.Role(id))
	}
}

// Node n1 runs on the host "vm". After a loss of quorum, a recovery makes n1 the only member. The recovery must keep
// the host name of n1, so that a new node that later joins from "vm" with the join secret replaces the dead n1.
func TestRecoveredNodeKeepsItsHost(t *testing.T) {
	r := regionOf(3, "n1")
	r.EnsureSpec("n1").Host = "vm"
	r.ResetToSingleNode("n1", "n1:1")
	r.Members[0].setDead(true)
	r.JoinSecret = verifier
	id, err := r.AdmitWithSecret(Application{Name: "vm", Address: "x:1"}, verifier, []byte("key"))
	if replaced := r.findSpec(id).GetReplaces(); err != nil || replaced != "n1" {
		t.Errorf("the host replaces %q (%v); want n1", replaced, err)
	}
}

// IsStranger is true for a node whose id is unknown, or whose public key differs from the one recorded for that id.
func TestIsStranger(t *testing.T) {
	r := regionOf(2)
	r.EnsureSpec("n1").Key = []byte("key")
	r.EnsureSpec("old").Role = Removed
	for _, tc := range []struct {
		id, key string
		want    bool
	}{
		{"n1", "key", false},
		{"n1", "other", true},
		{"n2", "any", false},  // no key is recorded for n2
		{"old", "any", false}, // a removed member is still known
		{"x", "key", true},
	} {
		if got := r.IsStranger(tc.id, []byte(tc.key)); got != tc.want {
			t.Errorf("%s with the key %q: got %v; want %v", tc.id, tc.key, got, tc.want)
		}
	}
}
