package roster

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"meridian/store/storepb"
)

// noDeadline is the arrival deadline of a host that joins with the join secret. Such a host is restarted unattended,
// and must find its place in the region however long that takes.
const noDeadline = math.MaxInt64

// CheckJoinSecret returns an error unless the region accepts the join secret with this verifier.
func (r *Region) CheckJoinSecret(verifier []byte) error {
	if len(r.JoinSecret) == 0 || !bytes.Equal(r.JoinSecret, verifier) {
		return Reject("the region does not accept this join secret, because it was revoked, replaced or never set. " +
			"If a node was revoked, first replace the secret on every host, or that node's host can join again. " +
			"To accept a secret, run on a member: meridian cluster secret set FILE")
	}
	return nil
}

// AdmitWithSecret adds a host that has proved the join secret with the given verifier to the desired membership, and
// returns its node id. The host replaces its predecessor (see findPredecessor), and its id is its name with a number
// if the name is taken. Until the node has caught up, the same host gets the same id again.
func (r *Region) AdmitWithSecret(a Application, verifier, key []byte) (string, error) {
	if err := r.CheckJoinSecret(verifier); err != nil {
		return "", err
	}
	if r.isRevokedKey(key) {
		return "", Reject("this host's key was revoked: delete its directory to join with a new key")
	}
	if r.Forming() && !slices.Contains(r.Founders, a.Address) {
		return "", Reject("the region is still forming, and admits only its first hosts until then")
	}
	for _, s := range r.Seats {
		if bytes.Equal(s.Key, key) && s.Address == a.Address && s.ArriveByMs != 0 && !r.isLeaving(s.Id) {
			return s.Id, nil
		}
	}
	replaces, err := r.memberToReplace(a)
	if err != nil {
		return "", err
	}
	for _, n := range r.stayingNodes() {
		if n.Address == a.Address && n.ID != replaces {
			return "", Reject("%s is the address of %s, which joined under another name than this host's, %s: start "+
				"%[2]s at its new address, or if it is lost, run on a member: meridian cluster remove %[2]s",
				a.Address, n.ID, a.Name)
		}
	}
	id := r.numberedID(a.Name, a.Name)
	spec, err := r.addSpec(Application{Name: id, Address: a.Address, Replaces: replaces}, key)
	if err != nil {
		return "", err
	}
	spec.Host = a.Name
	spec.ArriveByMs = noDeadline
	return spec.Id, nil
}

// memberToReplace returns the id of the applicant's predecessor if that node is unresponsive, or "" if the applicant
// joins as an additional node. A predecessor that responds is an error if it has the applicant's address or a name that
// the operator chose. With a default name, it is taken for another node on a machine of the same name.
func (r *Region) memberToReplace(a Application) (string, error) {
	old, found := r.findPredecessor(a)
	switch {
	case !found:
		return "", nil
	case old.Silent:
		return old.ID, nil
	case r.Member(old.ID).ID == "":
		return "", Reject("%s, an earlier node of this host, is still being added", old.ID)
	case old.Address == a.Address || !a.AnyName:
		return "", Reject("%s, an earlier node of this host, still responds at %s: stop it, or give this host "+
			"another --name and --address", old.ID, old.Address)
	}
	return "", nil
}

// findPredecessor returns the node that ran on the applicant's host before the host lost its data. In order of
// preference, that is the node in the host's old configuration, or the last one admitted with both the host's name and
// address, or with its name. An address alone does not match, because it may have been given to another host. Several
// hosts may have the same default name, so such a name does not match a node at the address of another listed peer.
func (r *Region) findPredecessor(a Application) (Node, bool) {
	hasAddress := func(n Node) bool { return n.Address == a.Address }
	hasName := func(n Node) bool {
		isOtherPeer := !hasAddress(n) && slices.Contains(a.Peers, n.Address)
		return cmp.Or(r.findSpec(n.ID).GetHost(), n.ID) == a.Name && !(a.AnyName && isOtherPeer)
	}
	nodes := r.stayingNodes()
	slices.Reverse(nodes)
	for _, matches := range []func(Node) bool{
		func(n Node) bool { return n.ID == a.Former },
		func(n Node) bool { return hasName(n) && hasAddress(n) },
		hasName,
	} {
		if i := slices.IndexFunc(nodes, matches); i >= 0 {
			return nodes[i], true
		}
	}
	return Node{}, false
}

// Forming reports whether the region is new and must not serve yet. It serves once all its founders have joined, so
// that every one of them can later tell a host with an empty disk that the region exists.
func (r *Region) Forming() bool { return len(r.Founders) > 0 }

// MissingFounders returns the addresses of the founders that have no healthy node that has caught up.
func (r *Region) MissingFounders() []string {
	return slices.DeleteFunc(slices.Clone(r.Founders), func(address string) bool {
		return slices.ContainsFunc(r.Seats, func(s *storepb.Seat) bool {
			n := r.Member(s.Id)
			return s.Address == address && !r.isLeaving(s.Id) && s.ArriveByMs == 0 && n.ID != "" && n.Unfit == ""
		})
	})
}
