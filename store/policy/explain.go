package policy

import "slices"

// Reason says why a request is not allowed. It repeats nothing of the request.
type Reason struct {
	Denied    bool   // by the statement; else it is the Allow that came nearest
	Policy    string // empty: the key's
	Statement int    // from 1; 0: none allows the user anything
	Text      string
	// Mismatch is what keeps the nearest from allowing: Action, Resource, and the operator and key of a condition.
	Mismatch []string
}

// Explain is for a request that is not Allowed.
func Explain(r *Request, own []*Policy, key *Policy) (nearest Reason) {
	if r.DecryptAction != "" && decryptionTakenAway(r, own, key) {
		decrypt := r.asDecryption()
		return Explain(&decrypt, own, key)
	}
	if key != nil {
		own = append(slices.Clip(own), key)
	}
	least := 0
	for _, p := range own {
		for i := range p.Statements {
			s := &p.Statements[i]
			if !s.appliesTo(r) {
				continue
			}
			mismatch, distance := s.distance(r)
			reason := Reason{s.Deny, p.Name, i + 1, s.Text, mismatch}
			switch {
			case s.Deny && distance == 0:
				return reason
			case !s.Deny && (nearest.Statement == 0 || distance < least):
				nearest = reason
				least = distance
			}
		}
	}
	return nearest
}

// distance takes another resource for further away than another action, and that for further than a condition.
func (s *Statement) distance(r *Request) (mismatch []string, distance int) {
	if !s.actions.match(r.Action) {
		mismatch = append(mismatch, "Action")
		distance = distance + 2
	}
	if !s.resources.match(r.Resource) {
		mismatch = append(mismatch, "Resource")
		distance = distance + 4
	}
	if c := s.unmet(r); c != nil {
		mismatch = append(mismatch, c.Operator+" "+c.Key)
		distance = distance + 1
	}
	return mismatch, distance
}
