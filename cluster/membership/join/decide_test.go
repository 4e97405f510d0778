package join

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

// A host without data decides from its peers' replies whether to create the region, join it, wait, or fail. Of the
// three hosts in the list, only the first may create the region. It must not do so if any reply has evidence that the
// region existed before, such as backups.
func TestDecide(t *testing.T) {
	peers := []string{"a:1", "b:1", "c:1"}
	member := func(region string) func(*peerReply) {
		return func(r *peerReply) { r.status = PeerStatus{State: Member, Region: region, Account: "1"} }
	}
	identity := func(id string) func(*peerReply) {
		return func(r *peerReply) { r.status = PeerStatus{State: Member, Region: "r", Identity: []byte(id)} }
	}
	unreachable := func(r *peerReply) { r.err = errors.New("cannot reach " + r.address) }
	backups := func(r *peerReply) { r.status.Evidence = "has backups" }
	joinOnly := func(r *peerReply) {
		r.status.Evidence = "it exists"
		r.status.JoinOnly = true
	}
	for _, tc := range []struct {
		name string
		self string // the address of the host that decides
		// changes edits the reply of each listed host. By default, all hosts agree, and none has the region yet.
		changes map[string]func(*peerReply)
		want    string // a prefix of the decision
	}{
		{"the first host creates the region", "a:1", nil, "create"},
		{"not first", "b:1", nil, "wait: no peer has the region yet, and a:1"},
		{"unreachable", "a:1", map[string]func(*peerReply){"c:1": unreachable}, "wait: cannot reach c:1"},
		{"one member is enough", "a:1", map[string]func(*peerReply){"b:1": unreachable, "c:1": member("r")},
			"join c:1"},
		{"two members", "a:1", map[string]func(*peerReply){"b:1": member("r"), "c:1": member("r")}, "join b:1 c:1"},
		{"two regions", "a:1", map[string]func(*peerReply){"b:1": member("r"), "c:1": member("s")},
			"fail: b:1 belongs to"},
		{"two regions of one name", "a:1", map[string]func(*peerReply){
			"b:1": identity("x"), "c:1": identity("y"),
		}, "fail: b:1 and c:1 belong to two regions that are both named r"},
		{"one identity", "a:1", map[string]func(*peerReply){"b:1": identity("x"), "c:1": identity("x")},
			"join b:1 c:1"},
		{"an unknown identity", "a:1", map[string]func(*peerReply){"b:1": identity(""), "c:1": identity("x")},
			"join b:1 c:1"},
		{"another region", "a:1", map[string]func(*peerReply){
			"a:1": func(r *peerReply) { r.status.Region = "s" }, "b:1": member("r"),
		}, "fail: b:1 belongs to region r, but this host"},
		{"another account", "a:1", map[string]func(*peerReply){
			"a:1": func(r *peerReply) { r.status.Account = "2" }, "b:1": member("r"),
		}, "fail: the region of b:1 has the account 1"},
		{"joining", "a:1", map[string]func(*peerReply){
			"b:1": func(r *peerReply) { r.status.State = Joining },
		}, "wait: b:1 is joining"},
		{"a state of a later build", "a:1", map[string]func(*peerReply){
			"b:1": func(r *peerReply) { r.status.State = "new" },
		}, "wait"},
		{"one host under two names", "a:1", map[string]func(*peerReply){
			"b:1": func(r *peerReply) { r.status.Address = "c:1" },
		}, "wait: the host at b:1 calls itself c:1"},
		{"another list", "a:1", map[string]func(*peerReply){
			"b:1": func(r *peerReply) { r.status.Peers = peers[1:] },
		}, "wait: b:1 has the peers b:1,c:1"},
		{"a peer wants a region", "a:1", map[string]func(*peerReply){
			"b:1": func(r *peerReply) { r.status.Region = "r" },
		}, "wait: b:1 has --region r"},
		{"a peer wants an account", "a:1", map[string]func(*peerReply){
			"b:1": func(r *peerReply) { r.status.Account = "2" },
		}, "wait: b:1 has --account 2"},
		{"own backups", "a:1", map[string]func(*peerReply){"a:1": backups},
			"fail: refusing to create a new region: has"},
		{"a peer's backups", "a:1", map[string]func(*peerReply){"c:1": backups},
			"fail: refusing to create a new region: on c:1"},
		{"backups, not first", "b:1", map[string]func(*peerReply){"b:1": backups},
			"wait: no peer has the region, and none"},
		{"join only", "a:1", map[string]func(*peerReply){"a:1": joinOnly},
			"wait: no peer has the region, and none may create it: it exists"},
		{"a peer only joins", "a:1", map[string]func(*peerReply){"b:1": joinOnly}, "fail: refusing to create"},
		{"join only, with a member", "a:1", map[string]func(*peerReply){"a:1": joinOnly, "b:1": member("r")},
			"join b:1"},
		{"backups do not prevent joining", "a:1", map[string]func(*peerReply){"a:1": backups, "b:1": member("r")},
			"join b:1"},
	} {
		var all []peerReply
		for _, address := range peers {
			r := peerReply{address: address, status: PeerStatus{State: Empty, Address: address, Peers: peers}}
			if change := tc.changes[address]; change != nil {
				change(&r)
			}
			all = append(all, r)
		}
		i := slices.Index(peers, tc.self)
		self := all[i].status
		members, err := decide(self, slices.Delete(all, i, i+1))
		got := "create"
		switch {
		case errors.As(err, new(TemporaryError)):
			got = "wait: " + err.Error()
		case err != nil:
			got = "fail: " + err.Error()
		case len(members) > 0:
			got = "join " + strings.Join(members, " ")
		}
		if !strings.HasPrefix(got, tc.want) {
			t.Errorf("%s: got %q; want %q", tc.name, got, tc.want)
		}
	}
}
