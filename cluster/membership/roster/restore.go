package roster

import (
	"bytes"
	"slices"

	"meridian/store/storepb"
)

// ResetToSingleNode rewrites the membership for a restored or recovered region whose only member is the given node, and
// drops all join tokens and the join secret, which may have been revoked since. Every other node is marked as removed.
// Those nodes keep their address for FormerAddresses, and their key so that they can connect and learn why they are rejected.
func (r *Region) ResetToSingleNode(id, address string) {
	for _, n := range r.Members {
		r.EnsureSpec(n.ID).Address = n.Address
	}
	host := r.findSpec(id).GetHost()
	for _, s := range r.Seats {
		*s = storepb.Seat{Id: s.Id, Role: Removed, Address: s.Address, Key: s.Key}
	}
	spec := r.EnsureSpec(id)
	spec.Role = Voter
	spec.Address = address
	spec.Host = host
	r.Revision++
	r.Tokens = nil
	r.JoinSecret = nil
	r.Founders = nil
	r.Members = []Node{{ID: id, Address: address, Voter: true}}
}

// FormerAddresses returns the addresses at which nodes from before a restore or recovery may still be serving. It
// leaves out addresses that current members use.
func (r *Region) FormerAddresses() (addresses []string) {
	for _, s := range r.Seats {
		taken := slices.ContainsFunc(r.Members, func(n Node) bool { return n.Address == s.Address })
		if s.Role == Removed && s.Address != "" && !taken && !slices.Contains(addresses, s.Address) {
			addresses = append(addresses, s.Address)
		}
	}
	return addresses
}

// HasSpecWithKey reports whether id has a spec that is not removed and that either pins this key or pins none.
func (r *Region) HasSpecWithKey(id string, key []byte) bool {
	s := r.findSpec(id)
	return s != nil && s.Role != Removed && (s.Key == nil || bytes.Equal(s.Key, key))
}

// IsStranger reports whether a node with this id and key cannot be a current or former node of the region.
func (r *Region) IsStranger(id string, key []byte) bool {
	pinned := r.findSpec(id).GetKey()
	return !r.isIDTaken(id) || pinned != nil && !bytes.Equal(pinned, key)
}
