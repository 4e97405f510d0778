package authority

import "time"

// Authority is the former name of [CA].
//
// Deprecated: Use [CA].
type Authority = CA

// End is the former name of [CA.NotAfter].
//
// Deprecated: Use [CA.NotAfter].
func (ca *CA) End() time.Time {
	return ca.NotAfter()
}

// Succeed is the former name of [CA.CrossSignWith].
//
// Deprecated: Use [CA.CrossSignWith].
func (ca *CA) Succeed(old *CA, s Subject, now time.Time) (bool, error) {
	return ca.CrossSignWith(old, s, now)
}

// Usable is the former name of [CA.CheckUsable].
//
// Deprecated: Use [CA.CheckUsable].
func (ca *CA) Usable(now time.Time) error {
	return ca.CheckUsable(now)
}
