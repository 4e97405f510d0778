package roster

import (
	"time"

	"meridian/store/storepb"
)

// Seat is the former name of [Region.EnsureSpec].
//
// Deprecated: Use [Region.EnsureSpec].
func (r *Region) Seat(id string) *storepb.Seat {
	return r.EnsureSpec(id)
}

// Seated is the former name of [Region.HasSpecWithKey].
//
// Deprecated: Use [Region.HasSpecWithKey].
func (r *Region) Seated(id string, key []byte) bool {
	return r.HasSpecWithKey(id, key)
}

// Succeed is the former name of [Region.ResetToSingleNode].
//
// Deprecated: Use [Region.ResetToSingleNode].
func (r *Region) Succeed(id string, address string) {
	r.ResetToSingleNode(id, address)
}

// Successor is the former name of [Region.PickNextLeader].
//
// Deprecated: Use [Region.PickNextLeader].
func (r *Region) Successor(wanted string) (string, error) {
	return r.PickNextLeader(wanted)
}

// Watched is the former name of [Region.FormerAddresses].
//
// Deprecated: Use [Region.FormerAddresses].
func (r *Region) Watched() []string {
	return r.FormerAddresses()
}

// Known is the former name of [Region.CheckKnown].
//
// Deprecated: Use [Region.CheckKnown].
func (r *Region) Known(id string) error {
	return r.CheckKnown(id)
}

// Revocable is the former name of [Region.CheckRevocable].
//
// Deprecated: Use [Region.CheckRevocable].
func (r *Region) Revocable(id string) error {
	return r.CheckRevocable(id)
}

// Invite is the former name of [Region.AddToken].
//
// Deprecated: Use [Region.AddToken].
func (r *Region) Invite(secret []byte, uses int) (time.Time, error) {
	return r.AddToken(secret, uses)
}
