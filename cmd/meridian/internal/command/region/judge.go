package region

import (
	"fmt"

	"meridian/cluster"
	"meridian/cluster/api/protocol"
)

// Reasons for which a node refuses, beside those that it tells itself.
const (
	refusesDown       = "down"
	refusesRebuilding = "rebuilding"
	refusesNotReady   = "not_ready" // as /readyz says; the reason is text
)

// refusal is why a member answers no reads or no cryptography, empty if it
// answers both. led says that the region has a leader: without one, a node that
// tells no reasons, because it is of an earlier version, refuses too.
func (m *member) refusal(led bool) string {
	s := m.Status
	switch {
	case s == nil:
		return refusesDown
	case m.ready:
		return ""
	case s.Role == "rebuilding":
		return refusesRebuilding
	case s.Role == "forming":
		return protocol.RefusesStarting
	case forming(s):
		return protocol.RefusesNoRegion
	case !s.Healthy:
		return protocol.RefusesFault
	case len(s.Refuses) > 0:
		return s.Refuses[0]
	case s.Sealed:
		return protocol.RefusesSealed
	case s.Role == "stopped":
		return protocol.RefusesStopping
	case m.notReady != "":
		return refusesNotReady
	case s.Refuses == nil && !led:
		return protocol.RefusesNoLease
	}
	return ""
}

// votes says that a member takes part in Raft.
func (m *member) votes() bool {
	if m.Status == nil || !m.Voter || !m.Status.Healthy {
		return false
	}
	switch m.Status.Role {
	case "leader", "follower", "candidate":
		return true
	}
	return false
}

// tally is what the members of a region come to.
type tally struct {
	nodes, answering int
	voters, voting   int
	counted          int     // voters that the leader can count on for a majority: they vote and hear it
	roomy            int     // those of them whose disk has room
	full             *member // a voter whose disk has none
	outside          *member // one that answers, but waits to be let in
	leader           *member // of the latest term
	unheard          string  // what a voter says that got no answer from a leader
}

func (t *tally) quorum() int { return t.voters/2 + 1 }

// led says that somebody leads and a majority follows.
func (t *tally) led() bool {
	if t.leader == nil || t.voting < t.quorum() {
		return false
	}
	l := t.leader.Status.Leading
	return l == nil || l.Commits
}

func tallyOf(members []*member) tally {
	t := tally{nodes: len(members)}
	for _, m := range members {
		if m.Voter {
			t.voters++
		}
		if m.Status != nil && m.Status.Role == "waiting" {
			t.outside = m
		}
		if !m.votes() {
			continue
		}
		t.voting++
		if m.Status.LeaderError != "" {
			t.unheard = " (" + m.ID + " says: " + m.Status.LeaderError + ")"
		}
		if m.Status.Role == "leader" && (t.leader == nil || m.Status.Term > t.leader.Status.Term) {
			t.leader = m
		}
	}
	for _, m := range members {
		why := m.refusal(t.led())
		if why == "" {
			t.answering++
		}
		low := m.Status != nil && m.Status.Disk.Low
		if m.Voter && low {
			t.full = m
		}
		if m.votes() && (why == "" || why == protocol.RefusesSealed || why == protocol.RefusesAPI) {
			t.counted++
			if !low {
				t.roomy++
			}
		}
	}
	return t
}

// mayFail is how many more nodes may fail. Reads need a majority, which leases
// rest on, and a node that answers; writes a majority that has room, once a disk
// has none. Without a leader both end by themselves.
func (t *tally) mayFail() *mayFail {
	if !t.led() {
		return &mayFail{}
	}
	writes := t.counted
	if t.full != nil {
		writes = t.roomy
	}
	return &mayFail{
		Reads:  max(0, min(t.counted-t.quorum(), t.answering-1)),
		Writes: max(0, writes-t.quorum()),
	}
}

// noRoom is the node whose disk is why no writes are taken, empty if there is
// none: the leader's word, or its rule where it is of an earlier version.
func (t *tally) noRoom() string {
	switch s := t.leader.Status; {
	case s.Leading != nil:
		return s.Leading.NoRoom
	case s.Disk.Low:
		return t.leader.ID
	case t.full != nil && !cluster.MajorityHasSpace(t.voters, t.roomy):
		return t.full.ID
	}
	return ""
}

// judge says what callers get, and what is wrong with the region as a whole;
// halted is what it does without a majority.
func (r *regionStatus) judge(t *tally, halted string) {
	r.Voters, r.Quorum, r.Answering, r.led = t.voters, t.quorum(), t.answering, t.led()
	if why := r.writesRefused(t, halted); why != "" {
		r.Problems = append(r.Problems, why)
	}
	r.Reads = readsBy(t.answering, t.nodes)
	r.MayFail = t.mayFail()
	r.setState()
	whole := t.voters - t.quorum() // as many may fail while all is well
	if r.State == stateOK && min(r.MayFail.Reads, r.MayFail.Writes) < whole {
		r.State = stateReduced
	}
}

const ifMajorityLost = ". If a majority is gone for good: meridian recover"

// writesRefused sets whether writes are taken and returns why they are not.
func (r *regionStatus) writesRefused(t *tally, halted string) string {
	r.Writes = writesRefused
	switch {
	case t.voters == 0:
		return "the region is still being formed, or the nodes that were asked take no part in it yet: start all of bootstrap.voters, or ask another node (--ops)"
	case t.voting < t.quorum() && t.outside != nil:
		return fmt.Sprintf("no quorum: %d of %d voters must take part, and %s is not let in: %s"+ifMajorityLost, t.quorum(), t.voters, t.outside.ID, halted)
	case t.voting < t.quorum():
		return fmt.Sprintf("no quorum: %d of %d voters answers (need %d): %s. Start those that are down; if they run, ask another node (--ops): this one may be cut off"+ifMajorityLost, t.voting, t.voters, t.quorum(), halted)
	case t.leader == nil:
		r.electing = true
		return "no leader is elected: writes are held and then refused. If that lasts, check the network between the nodes (listen.cluster), their certificates and disks"
	}
	if l := t.leader.Status.Leading; l != nil && !l.Commits {
		r.electing = true
		return t.leader.ID + " leads, but no majority confirms it" + t.unheard + ": writes are held and then refused. If that lasts, check the network between the nodes (listen.cluster)"
	}
	if forming(t.leader.Status) {
		return "no writes are taken before the region has been made"
	}
	switch full := t.noRoom(); full {
	case "":
		r.Writes = writesTaken
		return ""
	case t.leader.ID:
		return "writes are refused: the disk of " + full + ", which leads, is nearly full. Free space there; if a majority has room without it, another node leads in some seconds"
	default:
		return "writes are refused: so many disks are nearly full, that of " + full + " among them, that no majority has room. Free space there, or start voters that are down"
	}
}

func readsBy(answering, nodes int) string {
	switch answering {
	case 0:
		return readsNone
	case nodes:
		return readsAll
	}
	return readsSome
}

// setState goes by reads and writes alone.
func (r *regionStatus) setState() {
	switch {
	case r.Reads == readsNone || r.Writes == writesRefused:
		r.State = stateRefused
	case r.Reads == readsSome:
		r.State = stateReduced
	default:
		r.State = stateOK
	}
	r.Healthy = r.State != stateRefused
}
