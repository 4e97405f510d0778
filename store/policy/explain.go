package policy

import "slices"

// Reason explains why a request is not allowed. It contains no data from the request.
type Reason struct {
	Denied    bool   // true for a matching Deny; false for the Allow that is closest to matching
	Policy    string // the policy's name; empty for the key's policy
	Statement int    // starts at 1; 0 if no Allow applies to the user
	Text      string // the statement's JSON
	// Mismatch lists the parts of the closest Allow that do not match: "Action", "Resource" or "LocalKey" (see
	// Request.NamedOnly), and the operator and key of the first unmet condition.
	Mismatch []string
}

// Explain returns the reason why [Allowed] denied a request: the first matching Deny, or else the Allow that is closest
// to matching. If a Deny overrides an Allow of r.DecryptAction, that Deny is the reason. The result is meaningless for
// a request that is allowed.
func Explain(r *Request, userPolicies []*Policy, key *Policy) (nearest Reason) {
	if r.DecryptAction != "" && isDecryptOverridden(r, userPolicies, key) {
		decrypt := r.asDecryption()
		return Explain(&decrypt, userPolicies, key)
	}
	if key != nil {
		userPolicies = append(slices.Clip(userPolicies), key)
	}
	minDistance := 0
	for _, p := range userPolicies {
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
			case !s.Deny && (nearest.Statement == 0 || distance < minDistance):
				nearest = reason
				minDistance = distance
			}
		}
	}
	return nearest
}

// distance returns the parts of the statement that do not match the request, and a score that is 0 for a full match. A
// wrong resource weighs more than a wrong action, which weighs more than an unmet condition.
func (s *Statement) distance(r *Request) (mismatch []string, distance int) {
	if !s.matchesAction(r) {
		mismatch = append(mismatch, "Action")
		distance += 2
	}
	if !s.resources.match(r.Resource) {
		mismatch = append(mismatch, "Resource")
		distance += 4
	} else if r.NamedOnly && s.allowsByPattern(r.Resource) {
		mismatch = append(mismatch, "LocalKey")
		distance++
	}
	if c := s.firstUnmetCondition(r); c != nil {
		mismatch = append(mismatch, c.Operator+" "+c.Key)
		distance++
	}
	return mismatch, distance
}
