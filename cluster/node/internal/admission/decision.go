package admission

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/membership/transport"
	"meridian/cluster/protocol"
)

// handshakeReply is the outcome of a handshake with one member. The zero value means that there is none yet.
type handshakeReply struct {
	from                     string
	*clusterpb.EnterResponse // nil if err is set
	err                      error
}

// counts reports whether the reply counts towards a quorum: the member responded and did not reject this node's
// address.
func (r handshakeReply) counts() bool {
	return r.EnterResponse != nil && !r.Moved
}

// logEnd returns the position of the last entry in the member's log.
func (r handshakeReply) logEnd() protocol.LogPosition {
	return protocol.LogPosition{Term: r.GetLastTerm(), Index: r.GetLastIndex()}
}

// failureReason describes, for the operator, why the member has not admitted this node.
func (r handshakeReply) failureReason() string {
	if r.err == nil {
		return "no response yet"
	}
	reason, _ := transport.Explain(r.err)
	return reason
}

// isFromOlderBuild reports whether the member's build lacks the handshake.
func (r handshakeReply) isFromOlderBuild() bool {
	return r.failureReason() == transport.ReasonOlderBuild
}

// admissionAttempt collects the replies to a starting node's handshakes and decides whether the node is admitted. It
// does no I/O.
type admissionAttempt struct {
	cfg     *Config
	members []protocol.Peer // including this node
	started time.Time
	history runHistory
	logEnd  protocol.LogPosition // of this node's log

	replies       map[string]handshakeReply // the latest reply of each member
	majoritySince time.Time                 // since when a majority has been responding without a leader

	// These fields accumulate over all replies, and remain valid when the member that reported them goes down.
	term          uint64 // the highest term seen
	newestLog     protocol.LogPosition
	newestLogNode string
	rolledBack    bool // this node's disk has lost data
}

// admissionBasis says by which rule a node was admitted.
type admissionBasis int

const (
	notAdmitted admissionBasis = iota
	byLeader
	byAll
	byMajority
)

func (b admissionBasis) String() string {
	return [...]string{"nobody", "the leader", "all voters", "a majority"}[b]
}

// majorityWaitHeartbeats is how long, in heartbeat timeouts, a node that has a majority waits for the other voters.
const majorityWaitHeartbeats = 2

// addReply stores a reply and updates the highest term and the newest log. It concludes that the local disk was rolled
// back if the member remembers a run or an applied index of this node that the disk does not have. It adds such a run
// to the history.
func (a *admissionAttempt) addReply(r handshakeReply) {
	a.replies[r.from] = r
	a.term = max(a.term, r.GetTerm())
	if end := r.logEnd(); a.newestLog.Before(end) {
		a.newestLog = end
		a.newestLogNode = r.from
	}
	remembered := runFromProto(r.GetRemembered())
	a.rolledBack = a.rolledBack || a.history.lacks(remembered) || a.logEnd.Index < r.GetApplied()
	a.history.add(remembered)
}

// setMembers replaces the list of members, because a node that was down learns of membership changes from the replies.
// It modifies members.
func (a *admissionAttempt) setMembers(members []protocol.Peer) {
	a.members = members
	for i, m := range members {
		// Call this node at the address of its last run: if the data directory is a copy, the original listens there.
		if m.ID == a.cfg.Self {
			members[i].Address = cmp.Or(a.history.Address, m.Address)
		}
	}
}

// hasMoved reports whether this node's address differs from that of its last run, or else from the one it joined with.
func (a *admissionAttempt) hasMoved() bool {
	return a.cfg.Address != cmp.Or(a.history.Address, a.cfg.Peers.AddressOf(a.cfg.Self))
}

func (a *admissionAttempt) isOtherVoter(m protocol.Peer) bool { return m.Voter && m.ID != a.cfg.Self }

// findReply returns the first reply that matches. A member that has not replied is represented by the zero reply.
func (a *admissionAttempt) findReply(matches func(handshakeReply) bool) (handshakeReply, bool) {
	for _, m := range a.members {
		if r := a.replies[m.ID]; matches(r) {
			return r, true
		}
	}
	return handshakeReply{}, false
}

// decide returns the basis on which the node is admitted at time now, or notAdmitted and the reason. It updates
// majoritySince, so admission by a majority takes repeated calls.
func (a *admissionAttempt) decide(now time.Time) (admissionBasis, *NotReady) {
	_, leaderAdmits := a.findReply(handshakeReply.GetLetIn)
	if leaderAdmits {
		return byLeader, nil
	}
	missing, majority := a.missingVoters()
	withLeader, hasLeader := a.findReply(func(r handshakeReply) bool { return r.GetLeaderId() != "" })
	if hasLeader || !majority || a.majoritySince.IsZero() {
		a.majoritySince = now
	}
	switch {
	case hasLeader:
		return notAdmitted, a.notReady(Waiting, a.describeLeaderWait(withLeader))
	case len(missing) == 0 && a.hasPendingHandshake() && now.Sub(a.started) < majorityWaitHeartbeats*a.cfg.Heartbeat:
		const text = "the non-voters have not responded yet, and may have become voters since this disk was written"
		return notAdmitted, &NotReady{Waiting, text}
	case len(missing) == 0:
		return byAll, nil
	case a.rolledBack && !a.cfg.Restored:
		return notAdmitted, a.notReady(OldDisk, rolledBackAdvice(strings.Join(missing, ", ")))
	case now.Sub(a.majoritySince) >= majorityWaitHeartbeats*a.cfg.Heartbeat:
		return byMajority, nil
	}
	text := "there is no leader, and too few voters respond. Start " + strings.Join(missing, " or ")
	if a.hasMoved() {
		text += ". This node's address has changed; if theirs have too, give their new addresses in cluster.dial, " +
			"or in --peers of meridian start"
	}
	return notAdmitted, a.notReady(Waiting, text)
}

// missingVoters describes each voter whose reply does not count, with the reason, and reports whether the remaining
// voters are a majority. A node with an unexpected new address also needs more than half of the other voters.
func (a *admissionAttempt) missingVoters() (missing []string, majority bool) {
	voters := 0
	for _, m := range a.members {
		if !m.Voter {
			continue
		}
		voters++
		if r := a.replies[m.ID]; !r.counts() {
			missing = append(missing, fmt.Sprintf("%s at %s (%s)", m.ID, m.Address, r.failureReason()))
		}
	}
	_, moved := a.findReply(func(r handshakeReply) bool { return r.GetNewAddress() && !r.GetExpected() })
	if moved && 2*len(missing) >= voters-1 {
		// This node may be a duplicate, and the missing voters could form a quorum with the original.
		return missing, false
	}
	return missing, voters-len(missing) > voters/2
}

// hasPendingHandshake reports whether the first handshake with some member is still in flight.
func (a *admissionAttempt) hasPendingHandshake() bool {
	_, pending := a.findReply(func(r handshakeReply) bool { return r.from == "" })
	return pending
}

// describeLeaderWait explains why the node is still waiting although the reply withLeader names a leader.
func (a *admissionAttempt) describeLeaderWait(withLeader handshakeReply) string {
	if withLeader.LeaderId == a.cfg.Self {
		return withLeader.from +
			" follows another process with this node's id. If this persists, this process is a duplicate: stop it"
	}
	return fmt.Sprintf(
		"the leader, %s at %s, has not admitted this node (%s). If this persists, check the network between them (listen.cluster)",
		withLeader.LeaderId, withLeader.LeaderAddress, a.replies[withLeader.LeaderId].failureReason())
}

// notReady returns the given reason, unless a member has rejected this node's address or lacks the handshake, which
// must be fixed first.
func (a *admissionAttempt) notReady(reason, text string) *NotReady {
	if r, ok := a.findReply(handshakeReply.GetMoved); ok {
		return &NotReady{Unreachable, r.asDuplicate(a.cfg).String()}
	}
	if r, ok := a.findReply(handshakeReply.isFromOlderBuild); ok {
		return &NotReady{reason, r.from + " runs a version that is too old to admit this node: " + protocol.UpgradeStep}
	}
	return &NotReady{reason, text}
}

// asDuplicate describes this node from the point of view of the member that rejected it.
func (r handshakeReply) asDuplicate(cfg *Config) protocol.DuplicateNode {
	return protocol.DuplicateNode{ID: cfg.Self, Address: cfg.Address, Known: r.Called, Copy: r.Copy}
}

// rolledBackAdvice tells the operator of a node with a rolled-back disk which voters to start.
func rolledBackAdvice(missing string) string {
	return "this node's disk was rolled back, and the lost writes may not be on any node that responds. Start " + missing + ". If that data is permanently lost, start this node once with `meridian server " +
		"--restored`, which may lose acknowledged writes"
}
