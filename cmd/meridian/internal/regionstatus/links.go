package regionstatus

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"meridian/cluster/protocol"
)

const (
	// shownDistanceMillis is the round trip from which a node is in another site, and distances are worth a column.
	shownDistanceMillis = 25
	// linkSettleTime is how long after a node's start the others may not have pinged it again.
	linkSettleTime = 5 * time.Second
)

// findLostLinks sets lostLinks of each member that is running, and that cannot connect to another such member or be
// connected to by it.
func findLostLinks(members []*member) {
	for _, m := range members {
		for _, other := range members {
			switch {
			case m == other, m.Status == nil, other.Status == nil:
			case m.failsToReach(other), other.failsToReach(m):
				m.lostLinks = append(m.lostLinks, other)
			default:
				m.hasLink = true
			}
		}
	}
}

// failsToReach reports whether m's pings of another running member fail.
func (m *member) failsToReach(other *member) bool {
	s := other.Status
	isSettled := s.ClusterID != "" && s.Clock.Sub(s.Started) > linkSettleTime // A starting node may reject pings.
	return isSettled && m.Status.Links[other.ID] == protocol.LinkLost
}

// ownsLinkTo reports whether a lost link is attributed to m and not to its other end. That is the end with more lost
// links, so that a site that is partly cut off is reported once.
func (m *member) ownsLinkTo(other *member) bool {
	return len(m.lostLinks) > len(other.lostLinks) || len(m.lostLinks) == len(other.lostLinks) && m.ID < other.ID
}

// lacksLinkToVoter reports whether a lost link to a voter is attributed to m, which then cannot be relied on for a
// quorum.
func (m *member) lacksLinkToVoter() bool {
	return slices.ContainsFunc(m.lostLinks, func(other *member) bool { return other.Voter && m.ownsLinkTo(other) })
}

// addLostLinks reports each lost link once.
func (r *Status) addLostLinks(members []*member) {
	for _, m := range members {
		var ends []string
		for _, other := range m.lostLinks {
			if m.ownsLinkTo(other) {
				ends = append(ends, other.ID)
			}
		}
		if len(ends) > 0 {
			r.addProblem(runbookLinkLost, m.ID+" has lost its link to "+strings.Join(ends, " and ")+". These nodes are "+
				"running, so restart none. Check the route and the firewalls between them, in both directions (listen.cluster)")
			r.degrade()
		}
	}
}

// HasFarNode reports whether any node is in another site than the leader.
func (r *Status) HasFarNode() bool {
	return slices.ContainsFunc(r.Nodes, func(n Node) bool { return n.DistanceMillis >= shownDistanceMillis })
}

// DistanceText returns the node's round trip to the leader, or a dash for the leader itself and if it is unknown.
func (n *Node) DistanceText() string {
	if n.DistanceMillis == 0 {
		return "–"
	}
	return strconv.FormatFloat(max(n.DistanceMillis, 1), 'f', 0, 64) + " ms"
}
