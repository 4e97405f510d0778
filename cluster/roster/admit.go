package roster

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"meridian/store/storepb"
)

// leastToArrive is the time that a joiner has at least, also in the last moment of its token.
const leastToArrive = 2 * time.Minute

// Application is what a host asks for that wants to join.
type Application struct {
	Secret   []byte `json:"secret"` // of its token
	Name     string `json:"name"`
	AnyName  bool   `json:"any_name"` // a number may be put behind a name that is taken
	Address  string `json:"address"`
	NonVoter bool   `json:"non_voter"`
	Replaces string `json:"replaces"`
	Former   string `json:"former"` // the node that the host was: it is replaced if the region still waits for it
}

// Admit gives the holder of a key a seat, the same one again until it has arrived, and returns its id.
func (r *Region) Admit(a Application, key []byte) (string, error) {
	token, err := r.Token(a.Secret, key)
	if err != nil {
		return "", err
	}
	seat := r.unfinished(key)
	switch use := useBy(token, key); {
	case r.revoked(key):
		return "", Refuse("the key of this host was revoked: join with a new one")
	case seat == nil && use != nil: // it may have voted, or was turned out
		return "", Refuse("this host has used the token before, as %s; %s", use.Node, anotherToken)
	case seat == nil:
		seat, err = r.newSeat(a, key)
		if err != nil {
			return "", err
		}
	case seat.Address != a.Address || !a.AnyName && seat.Id != a.Name:
		return "", Refuse("this host began to join as %s at %s: go on with that name and address, or first, on a member: meridian cluster remove %[1]s", seat.Id, seat.Address)
	}
	if useBy(token, key) == nil {
		token.Used = append(token.Used, &storepb.TokenUse{Key: key, Node: seat.Id})
	}
	seat.ArriveByMs = max(token.ExpiresMs, r.Now.Add(leastToArrive).UnixMilli())
	return seat.Id, nil
}

// unfinished returns the seat of a join with a key that has broken off.
func (r *Region) unfinished(key []byte) *storepb.Seat {
	for _, t := range r.Tokens {
		if s := r.findSeat(useBy(t, key).GetNode()); s.GetArriveByMs() != 0 && !r.leaves(s.Id) {
			return s
		}
	}
	return nil
}

func (r *Region) newSeat(a Application, key []byte) (*storepb.Seat, error) {
	if a.Replaces == "" && r.Member(a.Former).Silent {
		a.Replaces = a.Former
	}
	id, err := r.FreeName(a)
	if err = cmp.Or(r.replaceable(a), err, r.room(a)); err != nil {
		return nil, err
	}
	seat := &storepb.Seat{Id: id, Role: Joiner, Address: a.Address, Replaces: a.Replaces}
	if a.NonVoter || r.Role(a.Replaces) == NonVoter {
		seat.Role = NonVoter
	}
	if r.Nodes != nil { // else keys are the operator's to change
		seat.Key = key
	}
	r.Seats = append(r.Seats, seat)
	return seat, nil
}

func (r *Region) replaceable(a Application) error {
	if a.Replaces == "" {
		return nil
	}
	for _, s := range r.Seats {
		if s.Replaces == a.Replaces {
			return Refuse("%s is being replaced by %s already: wait for that, or first meridian cluster remove %[2]s", a.Replaces, s.Id)
		}
	}
	if a.NonVoter && r.votes(r.Member(a.Replaces)) {
		return Refuse("%s is a voter, which a non-voter can't replace: leave --non-voter out, or first meridian cluster demote %[1]s", a.Replaces)
	}
	return r.Known(a.Replaces)
}

// FreeName returns the id that an applicant gets.
func (r *Region) FreeName(a Application) (string, error) {
	if r.taken(a.Name) && !a.AnyName {
		return "", Refuse("the name %s is taken: a node has or had it, and ids are never used again. Give another with --name, or in a ready certificate", a.Name)
	}
	id := a.Name
	stem := a.Name
	if first, numbered := strings.CutSuffix(strings.TrimRight(id, "0123456789"), "-"); numbered && r.taken(first) {
		stem = first // after hz-3-2 comes hz-3-3
	}
	for i := 2; r.taken(id); i++ {
		id = fmt.Sprintf("%.58s-%d", stem, i)
	}
	return id, nil
}

// room refuses an address that a member has, and a member too many.
func (r *Region) room(a Application) error {
	staying := r.those(func(n Node) bool { return !r.leaves(n.ID) && n.ID != a.Replaces })
	for _, s := range r.Seats {
		if !r.leaves(s.Id) && r.Member(s.Id).ID == "" {
			staying = append(staying, Node{ID: s.Id, Address: s.Address})
		}
	}
	for _, n := range staying {
		if n.Address == a.Address {
			return Refuse("%s is the address of %s. If this host takes its place, add: --replace %[2]s", a.Address, n.ID)
		}
	}
	if len(staying) >= MaxMembers {
		return Refuse("the region has %d members, the most there can be: first remove one (meridian cluster remove NODE)", MaxMembers)
	}
	return nil
}
