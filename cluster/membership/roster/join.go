package roster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"meridian/store/storepb"
)

// minCatchUpTime is the minimum time that a joining node gets to come up, even if its token is about to expire.
const minCatchUpTime = 2 * time.Minute

// Application is a host's request to join the region.
type Application struct {
	Secret   []byte `json:"secret"` // the secret of the join token
	Name     string `json:"name"`
	AnyName  bool   `json:"any_name"` // a number may be appended if Name is taken
	Address  string `json:"address"`
	NonVoter bool   `json:"non_voter"`
	Replaces string `json:"replaces"` // the id of a member that this host replaces
	Former   string `json:"former"`   // the host's previous id; replaced if that member is unresponsive
	// Peers are the addresses of all hosts that this host knows. Only a host with the join secret sends them.
	Peers []string `json:"peers,omitempty"`
}

// Admit adds the host with the given key fingerprint to the desired membership, records the use of its token, and
// returns its node id. Until the node has caught up, an interrupted join can be repeated with the same name and
// address, which returns the same id and renews the deadline.
func (r *Region) Admit(a Application, key []byte) (string, error) {
	token, err := r.Token(a.Secret, key)
	if err != nil {
		return "", err
	}
	spec := r.findUnfinishedJoin(key)
	switch use := findTokenUse(token, key); {
	case r.isRevokedKey(key):
		return "", Reject("this host's key was revoked: join with a new key")
	case spec == nil && use != nil: // the host may have voted under that id, or was removed
		return "", Reject("this host has already used the token, as %s; %s", use.Node, newTokenAdvice)
	case spec == nil:
		spec, err = r.addSpec(a, key)
		if err != nil {
			return "", err
		}
	case spec.Address != a.Address || !a.AnyName && spec.Id != a.Name:
		return "", Reject("this host started joining as %s at %s: resume with that name and address, or first run on a "+
			"member: meridian cluster remove %[1]s", spec.Id, spec.Address)
	}
	if findTokenUse(token, key) == nil {
		token.Used = append(token.Used, &storepb.TokenUse{Key: key, Node: spec.Id})
	}
	spec.ArriveByMs = max(token.ExpiresMs, r.Now.Add(minCatchUpTime).UnixMilli())
	return spec.Id, nil
}

// findUnfinishedJoin returns the spec of a node that began to join with key and has not caught up yet, or nil.
func (r *Region) findUnfinishedJoin(key []byte) *storepb.Seat {
	for _, t := range r.Tokens {
		if s := r.findSpec(findTokenUse(t, key).GetNode()); s.GetArriveByMs() != 0 && !r.isLeaving(s.Id) {
			return s
		}
	}
	return nil
}

// addSpec validates an application and appends a spec for it. If the application replaces no member, it replaces
// a.Former if that member is unresponsive. The replacement of a non-voter is a non-voter too.
func (r *Region) addSpec(a Application, key []byte) (*storepb.Seat, error) {
	if a.Replaces == "" && r.Member(a.Former).Silent {
		a.Replaces = a.Former
	}
	id, err := r.FreeName(a)
	if err = cmp.Or(r.checkReplaceable(a), err, r.checkAddressAndSize(a)); err != nil {
		return nil, err
	}
	spec := &storepb.Seat{Id: id, Role: Joiner, Address: a.Address, Replaces: a.Replaces}
	if a.NonVoter || r.Role(a.Replaces) == NonVoter {
		spec.Role = NonVoter
	}
	if r.Nodes != nil { // without a built-in CA, the operator may change keys, so none is pinned
		spec.Key = key
	}
	r.Seats = append(r.Seats, spec)
	return spec, nil
}

// checkReplaceable returns an error if the member that the applicant wants to replace is unknown, is already being
// replaced, or is a voter while the applicant is not.
func (r *Region) checkReplaceable(a Application) error {
	if a.Replaces == "" {
		return nil
	}
	for _, s := range r.Seats {
		if s.Replaces == a.Replaces && !r.isLeaving(a.Replaces) {
			return Reject("%s is already being replaced by %s: wait for that to finish, or first run meridian cluster remove %[2]s",
				a.Replaces, s.Id)
		}
	}
	if a.NonVoter && r.staysVoter(r.Member(a.Replaces)) {
		return Reject("%s is a voter and cannot be replaced by a non-voter: omit --non-voter, or first run meridian "+
			"cluster demote %[1]s", a.Replaces)
	}
	return r.CheckKnown(a.Replaces)
}

// FreeName returns an unused node id for an applicant: the requested name or, if that is taken and AnyName is set, the
// name with a numeric suffix. Without AnyName, a taken name is an error.
func (r *Region) FreeName(a Application) (string, error) {
	if r.isIDTaken(a.Name) && !a.AnyName {
		return "", Reject("the name %s is taken by a current or former node, and ids cannot be reused. Choose another "+
			"with --name, or in the certificate that you supply", a.Name)
	}
	stem := a.Name
	if first, numbered := strings.CutSuffix(strings.TrimRight(a.Name, "0123456789"), "-"); numbered && r.isIDTaken(first) {
		stem = first // after hz-3-2 comes hz-3-3
	}
	return r.numberedID(a.Name, stem), nil
}

// numberedID returns id if it is free, and otherwise the first free one of stem-2, stem-3 and so on.
func (r *Region) numberedID(id, stem string) string {
	for i := 2; r.isIDTaken(id); i++ {
		id = fmt.Sprintf("%.58s-%d", stem, i)
	}
	return id
}

// checkAddressAndSize returns an error if the applicant's address belongs to a node that stays in the region, or if the
// region is full. Nodes that are still being added count too.
func (r *Region) checkAddressAndSize(a Application) error {
	staying := slices.DeleteFunc(r.stayingNodes(), func(n Node) bool { return n.ID == a.Replaces })
	for _, n := range staying {
		if n.Address == a.Address {
			return Reject("%s is the address of %s. If this host replaces that node, pass --replace %[2]s",
				a.Address, n.ID)
		}
	}
	if len(staying) >= MaxMembers {
		return Reject("the region already has the maximum of %d members: remove one first (meridian cluster remove NODE)", MaxMembers)
	}
	return nil
}

// stayingNodes returns the members that are not leaving and the nodes that are still being added, in the order of their
// admission.
func (r *Region) stayingNodes() []Node {
	staying := r.filterMembers(func(n Node) bool { return !r.isLeaving(n.ID) })
	for _, s := range r.Seats {
		if !r.isLeaving(s.Id) && r.Member(s.Id).ID == "" {
			staying = append(staying, Node{ID: s.Id, Address: s.Address})
		}
	}
	return staying
}
