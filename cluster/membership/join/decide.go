package join

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// peerReply is the outcome of a query to the host at address.
type peerReply struct {
	address string
	status  PeerStatus // valid if err is nil
	err     error
}

// decide applies the first two rules of [Starter] to a host's own status and the replies of all its peers. It returns
// the addresses of the members through which the host should join, or none if the host must found the region. A
// TemporaryError means that the host must wait. decide does no I/O.
func decide(self PeerStatus, replies []peerReply) (members []string, err error) {
	var earlier []peerReply // the members so far
	for _, r := range replies {
		if r.err != nil || r.status.State != Member {
			continue
		}
		if err := checkMember(self, earlier, r); err != nil {
			return nil, err
		}
		earlier = append(earlier, r)
		members = append(members, r.address)
	}
	if len(members) > 0 {
		return members, nil
	}
	for _, r := range replies {
		if err := checkAgrees(self, r); err != nil {
			return nil, TemporaryError{err}
		}
	}
	evidence := self.Evidence
	for _, r := range replies {
		if evidence == "" && r.status.Evidence != "" {
			evidence = "on " + r.address + ", " + r.status.Evidence
		}
	}
	isFirst := self.Address == self.Peers[0]
	switch {
	case evidence != "" && isFirst && !self.JoinOnly:
		return nil, errors.New("refusing to create a new region: " + evidence)
	case evidence != "":
		return nil, TemporaryError{errors.New("no peer has the region, and none may create it: " + evidence)}
	case !isFirst:
		return nil, TemporaryError{fmt.Errorf(
			"no peer has the region yet, and %s is to create it: if this lasts, see that host's log", self.Peers[0])}
	}
	return nil, nil
}

// checkMember returns an error if the member r belongs to another region than an earlier member, or to one that this
// host must not join.
func checkMember(self PeerStatus, earlier []peerReply, r peerReply) error {
	for _, other := range earlier {
		bothKnown := len(r.status.Identity) > 0 && len(other.status.Identity) > 0
		switch {
		case r.status.Region != other.status.Region:
			return fmt.Errorf("%s belongs to region %s, but %s to region %s: list only the hosts of one region in --peers",
				other.address, other.status.Region, r.address, r.status.Region)
		case bothKnown && !bytes.Equal(r.status.Identity, other.status.Identity):
			return fmt.Errorf("%s and %s belong to two regions that are both named %s but have different data: stop the "+
				"nodes of the region that should not serve", other.address, r.address, r.status.Region)
		}
	}
	switch {
	case self.Region != "" && r.status.Region != self.Region:
		return fmt.Errorf("%s belongs to region %s, but this host is meant for region %s: correct --region or --peers",
			r.address, r.status.Region, self.Region)
	case self.Account != "" && r.status.Account != self.Account:
		return fmt.Errorf("the region of %s has the account %s, not %s: correct or omit --account",
			r.address, r.status.Account, self.Account)
	}
	return nil
}

// checkAgrees returns an error unless a peer has no region and would form the same one as this host.
func checkAgrees(self PeerStatus, r peerReply) error {
	switch peer := r.status; {
	case r.err != nil:
		return r.err
	case peer.State != Empty:
		return fmt.Errorf("%s is joining a region whose members this host cannot reach: check --peers", r.address)
	case peer.Address != r.address:
		return fmt.Errorf("the host at %s calls itself %s: write each host in --peers exactly as its --address",
			r.address, peer.Address)
	case !slices.Equal(peer.Peers, self.Peers):
		return fmt.Errorf("%s has the peers %s, but this host has %s: give every host the same --peers",
			r.address, strings.Join(peer.Peers, ","), strings.Join(self.Peers, ","))
	case self.Evidence != "" || peer.Evidence != "": // the region's name may come from an old configuration
	case peer.Region != self.Region:
		return fmt.Errorf("%s has --region %s, but this host has %s: give every host the same one",
			r.address, cmp.Or(peer.Region, "unset"), cmp.Or(self.Region, "none"))
	case peer.Account != self.Account:
		return fmt.Errorf("%s has --account %s, but this host has %s: give every host the same one",
			r.address, cmp.Or(peer.Account, "unset"), cmp.Or(self.Account, "none"))
	}
	return nil
}
