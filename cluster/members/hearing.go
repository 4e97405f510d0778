package members

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/transport"
)

// reply is what came of a greeting.
type reply struct {
	from                     string
	*clusterpb.EnterResponse // nil with an error
	err                      error
}

// counts reports whether the member is there and has nothing against the node's address.
func (r reply) counts() bool { return knowsNoGreetings(r.err) || r.EnterResponse != nil && !r.Moved }

// end is that of the member's log.
func (r reply) end() protocol.LogPosition {
	return protocol.LogPosition{Term: r.GetLastTerm(), Index: r.GetLastIndex()}
}

// whyNot says why the member has not let the node in.
func (r reply) whyNot() string {
	if r.err == nil {
		return "no answer yet"
	}
	reason, _ := transport.Explain(r.err)
	return reason
}

// hearing collects the replies to a node's greetings, and decides by them. It does no I/O.
type hearing struct {
	cfg     *Config
	members []protocol.Peer // the node among them
	began   time.Time
	history history
	end     protocol.LogPosition // of the node's log

	replies  map[string]reply // the latest of each
	majority time.Time        // since when one has answered without a leader

	// What has been heard stays true when its teller goes away.
	term     uint64
	newest   protocol.LogPosition
	newestAt string
	oldDisk  bool
}

// admission is on what grounds a node goes on.
type admission int

const (
	notYet admission = iota
	byLeader
	byAll
	byMajority
)

func (a admission) String() string {
	return [...]string{"nobody", "the leader", "all voters", "a majority"}[a]
}

// patience is how long a majority waits for the other voters, in heartbeat timeouts.
const patience = 2

func (h *hearing) take(r reply) {
	h.replies[r.from] = r
	h.term = max(h.term, r.GetTerm())
	if end := r.end(); h.newest.Before(end) {
		h.newest = end
		h.newestAt = r.from
	}
	remembered := runOf(r.GetRemembered())
	h.oldDisk = h.oldDisk || h.history.lacks(remembered) || h.end.Index < r.GetApplied()
	h.history.add(remembered)
}

// seat takes the members as they are known now: a node that was away learns of changes from the replies.
func (h *hearing) seat(members []protocol.Peer) {
	h.members = members
	for i, m := range members {
		if m.ID == h.cfg.Self { // if the folder is a copy, its original is where it ran last
			members[i].Address = cmp.Or(h.history.Address, m.Address)
		}
	}
}

func (h *hearing) otherVoter(m protocol.Peer) bool { return m.Voter && m.ID != h.cfg.Self }

// find returns the first reply of a kind.
func (h *hearing) find(is func(reply) bool) (reply, bool) {
	for _, m := range h.members {
		if r := h.replies[m.ID]; is(r) {
			return r, true
		}
	}
	return reply{}, false
}

// decide returns on what grounds the node goes on, or else why not.
func (h *hearing) decide(now time.Time) (admission, *Obstacle) {
	if _, ok := h.find(func(r reply) bool { return r.GetLetIn() || knowsNoGreetings(h.replies[r.GetLeaderId()].err) }); ok {
		return byLeader, nil
	}
	missing, majority := h.missing()
	led, hasLeader := h.find(func(r reply) bool { return r.GetLeaderId() != "" })
	if hasLeader || !majority || h.majority.IsZero() {
		h.majority = now
	}
	switch {
	case hasLeader:
		return notYet, h.obstacle(Waiting, h.awaitLeader(led))
	case len(missing) == 0 && h.unasked() && now.Sub(h.began) < patience*h.cfg.Heartbeat:
		return notYet, &Obstacle{Waiting, "for the non-voters, who may have become voters since this disk was written"}
	case len(missing) == 0:
		return byAll, nil
	case h.oldDisk && !h.cfg.Restored:
		return notYet, h.obstacle(OldDisk, oldDiskAdvice(strings.Join(missing, ", ")))
	case now.Sub(h.majority) >= patience*h.cfg.Heartbeat:
		return byMajority, nil
	}
	return notYet, h.obstacle(Waiting, "nobody leads, and too few voters answer. Start "+strings.Join(missing, " or "))
}

// missing names the voters whose answer does not count, each with the reason, and reports whether the others are a majority.
func (h *hearing) missing() (missing []string, majority bool) {
	voters := 0
	for _, m := range h.members {
		if !m.Voter {
			continue
		}
		voters++
		if r := h.replies[m.ID]; !r.counts() {
			missing = append(missing, fmt.Sprintf("%s at %s (%s)", m.ID, m.Address, r.whyNot()))
		}
	}
	if _, moved := h.find(func(r reply) bool { return r.GetNewAddress() && !r.GetExpected() }); moved && 2*len(missing) >= voters-1 {
		return missing, false // those that are missing could make a majority with its original
	}
	return missing, voters-len(missing) > voters/2
}

// unasked reports whether a first greeting is still under way.
func (h *hearing) unasked() bool {
	_, some := h.find(func(r reply) bool { return r.from == "" })
	return some
}

func (h *hearing) awaitLeader(led reply) string {
	if led.LeaderId == h.cfg.Self {
		return led.from + " follows another process of this node. If that lasts, this one is a copy: stop it"
	}
	return fmt.Sprintf("the leader, %s at %s, has not let it in (%s). If that lasts, check the network between them (listen.cluster)",
		led.LeaderId, led.LeaderAddress, h.replies[led.LeaderId].whyNot())
}

// obstacle is the given one, unless the node's address is what has to be mended first.
func (h *hearing) obstacle(reason, text string) *Obstacle {
	if r, ok := h.find(reply.GetMoved); ok {
		return &Obstacle{Unreachable, r.stray(h.cfg).String()}
	}
	return &Obstacle{reason, text}
}

// stray is the node as a member sees it that has turned it away.
func (r reply) stray(cfg *Config) protocol.DuplicateNode {
	return protocol.DuplicateNode{ID: cfg.Self, Address: cfg.Address, Known: r.Called, Copy: r.Copy}
}

func oldDiskAdvice(missing string) string {
	return "its disk has gone back to an earlier state, and what it has forgotten may be on no node that answers. Start " + missing +
		". If that data is gone for good, start this node once with `meridian server --restored`: acknowledged writes may be lost then"
}
