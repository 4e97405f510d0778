package roster

import (
	"bytes"
	"slices"

	"meridian/store/storepb"
)

// Succeed makes the roster that of a region which is restored or recovered, with one node. All others are removed, and keep their
// address to be Watched, and their key to be told why they are turned away.
func (r *Region) Succeed(id, address string) {
	for _, n := range r.Members {
		r.Seat(n.ID).Address = n.Address
	}
	for _, s := range r.Seats {
		*s = storepb.Seat{Id: s.Id, Role: Removed, Address: s.Address, Key: s.Key}
	}
	seat := r.Seat(id)
	seat.Role = Voter
	seat.Address = address
	r.Revision = r.Revision + 1
	r.Tokens = nil
	r.Members = []Node{{ID: id, Address: address, Voter: true}}
}

// Watched returns the addresses at which nodes from before a succession may still serve.
func (r *Region) Watched() (addresses []string) {
	for _, s := range r.Seats {
		taken := slices.ContainsFunc(r.Members, func(n Node) bool { return n.Address == s.Address })
		if s.Role == Removed && s.Address != "" && !taken && !slices.Contains(addresses, s.Address) {
			addresses = append(addresses, s.Address)
		}
	}
	return addresses
}

// Seated reports whether the holder of a key takes part under an id, or is about to.
func (r *Region) Seated(id string, key []byte) bool {
	s := r.findSeat(id)
	return s != nil && s.Role != Removed && (s.Key == nil || bytes.Equal(s.Key, key))
}
