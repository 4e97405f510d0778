package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"meridian/cluster/membership/transport"
	"meridian/cluster/node/internal/peers"
	"meridian/cluster/protocol"
)

// Preflight lists the log position of each member, as seen from one node, and decides whether that node may continue as
// a region of its own.
type Preflight struct {
	Self      string // the node that collected the positions
	DataEpoch string // of that node; empty if unknown
	Nodes     []MemberLog

	selfCannotStart bool  // Self cannot simply be started, so it does not count towards a quorum even as a voter
	selfLacksState  bool  // Self, the only voter, has no intact state, and nothing to rebuild one from
	errSealed       error // why Self, the only voter, would be sealed after a start; nil if it would not, or if unknown
}

// MemberLog is the log position and condition of one member.
type MemberLog struct {
	ID      string               `json:"id"`
	Address string               `json:"address"`
	Voter   bool                 `json:"voter"`
	Log     protocol.LogPosition `json:"log,omitzero"` // its last entry; zero if it is unreachable or has no data
	Newest  bool                 `json:"newest"`       // no other member has a later entry
	State   string               `json:"state"`        // a description for the operator

	leader   string // the leader that it knows, if any
	occupant string // a node that listens at its address but reports no log position
}

func (h MemberLog) isMissing() bool { return h.Log.Index == 0 }

// NewPreflight builds a Preflight from the statuses that the members have reported to the node of cfg. It probes the
// addresses of those that did not respond, to find nodes that are running all the same.
func NewPreflight(ctx context.Context, cfg *peers.Dialer, statuses []protocol.MemberStatus) *Preflight {
	c := &Preflight{Self: cfg.NodeID}
	var unreachable []string
	for _, m := range statuses {
		c.Nodes = append(c.Nodes, newMemberLog(m))
		if m.Status == nil {
			unreachable = append(unreachable, cmp.Or(cfg.Transport.Via[m.ID], m.Address))
		} else if m.ID == c.Self {
			c.DataEpoch = m.Status.DataEpoch
		}
	}
	for _, seen := range cfg.Probe(ctx, unreachable) {
		for i, h := range c.Nodes {
			address := cmp.Or(cfg.Transport.Via[h.ID], h.Address)
			if h.isMissing() && seen.Address == address && c.find(seen.ID).isMissing() {
				c.Nodes[i].occupant = seen.ID
			}
		}
	}
	c.markNewest()
	return c
}

// newMemberLog extracts the log position from a member's status and describes its condition.
func newMemberLog(m protocol.MemberStatus) MemberLog {
	h := MemberLog{ID: m.ID, Address: m.Address, Voter: m.Voter}
	s := m.Status
	if s == nil {
		_, cause, _ := strings.Cut(m.Error, "desc = ")
		h.State, _ = transport.Explain(errors.New(cmp.Or(cause, m.Error)))
		if strings.Contains(m.Error, "DeadlineExceeded") {
			h.State = "no response"
		}
		return h
	}
	h.Log = s.LogEnd
	h.leader = s.LeaderID
	switch {
	case h.isMissing():
		h.State = "has no data"
	case s.Role == "stopped":
		h.State = "is stopped"
	case s.LeaderID == m.ID:
		h.State = "leads"
	case s.LeaderID != "":
		h.State = "follows " + s.LeaderID
	case s.Fault != "" || s.Obstacle != "" || s.Phase != "":
		h.State = "cannot participate: " + cmp.Or(s.Fault, s.Obstacle, s.Phase)
	default:
		h.State = "gets too few votes"
	}
	return h
}

// markNewest sets Newest on each node that has a log and is not behind any other node.
func (c *Preflight) markNewest() {
	for i, h := range c.Nodes {
		c.Nodes[i].Newest = !h.isMissing() &&
			!slices.ContainsFunc(c.Nodes, func(other MemberLog) bool { return h.Log.Before(other.Log) })
	}
}

// find returns the entry of the node with the given id, or the zero MemberLog if there is none.
func (c *Preflight) find(id string) MemberLog {
	if i := slices.IndexFunc(c.Nodes, func(h MemberLog) bool { return h.ID == id }); i >= 0 {
		return c.Nodes[i]
	}
	return MemberLog{}
}

func (c *Preflight) selectIDs(matches func(MemberLog) bool) (ids []string) {
	for _, h := range c.Nodes {
		if matches(h) {
			ids = append(ids, h.ID)
		}
	}
	return ids
}

// Own returns the entry of the node that collected the positions, or the zero value if that node is not listed.
func (c *Preflight) Own() MemberLog { return c.find(c.Self) }

// countsTowardsQuorum reports whether a member could take part in an election if it were running.
func (c *Preflight) countsTowardsQuorum(h MemberLog) bool {
	return h.Voter && (h.ID != c.Self || !c.selfCannotStart)
}

// Missing returns the voters that are unreachable or have no data, which a recovery must give up.
func (c *Preflight) Missing() []string {
	return c.selectIDs(func(h MemberLog) bool { return c.countsTowardsQuorum(h) && h.isMissing() })
}

// Allows returns nil if this node may continue alone, and otherwise an error that says why not. lost lists the nodes
// that the operator has declared permanently lost.
func (c *Preflight) Allows(lost []string) error {
	return cmp.Or(c.checkQuorumLost(), c.checkNewest(), c.checkLostList(lost))
}

// checkQuorumLost returns an error if the region has a leader or can still elect one.
func (c *Preflight) checkQuorumLost() error {
	var states []string
	for _, h := range c.Nodes {
		if h.leader != "" {
			return fmt.Errorf(
				"the region has a leader (%s %s), so there is nothing to recover. To replace a lost host, run: "+
					"meridian join TOKEN --replace NODE",
				h.ID, h.State,
			)
		}
		if c.countsTowardsQuorum(h) && !h.isMissing() {
			states = append(states, h.ID+" "+h.State)
		}
	}
	isOnlyVoter := len(states) == 1 && len(c.Missing()) == 0 && c.countsTowardsQuorum(c.Own())
	if isOnlyVoter && c.selfLacksState {
		return fmt.Errorf(
			"%s is the only voter, but its state is corrupt or missing, and its snapshots and log cannot rebuild it, so "+
				"a recovery cannot help. Keep its data directory, and try to start it. If it serves, first move the data "+
				"keys to another region (meridian migrate). Then restore a backup, if there is one (meridian backup "+
				"restore); see docs/runbooks/state-corrupt.md",
			c.Self,
		)
	}
	if isOnlyVoter && c.errSealed != nil {
		return fmt.Errorf(
			"%s is the only voter, but would be sealed after a start, because no key opens its keyring (%s). Repair "+
				"its key or provider and start it, or pass --recovery-key FILE with a recovery key or shared key "+
				"that the region had when this data was written",
			c.Self, strings.ReplaceAll(c.errSealed.Error(), "\n", "; "),
		)
	}
	if isOnlyVoter {
		return fmt.Errorf(
			"1 of 1 voters is available: just start %s, which loses nothing. If it fails to start because of its log, "+
				"run: meridian recover --without-log",
			c.Self,
		)
	}
	if missing := len(c.Missing()); len(states) > missing {
		return fmt.Errorf(
			"%d of %d voters are available, which is a quorum. They will elect a leader without data loss once they "+
				"are all running and can reach each other (listen.cluster). Current state: %s",
			len(states), len(states)+missing, strings.Join(states, "; "),
		)
	}
	return nil
}

// checkNewest returns an error if another node has a newer log than this one, or may have.
func (c *Preflight) checkNewest() error {
	for _, h := range c.Nodes {
		switch {
		case h.occupant != "":
			return fmt.Errorf(
				"%s is running at %s, but does not report its log position (%s). If the region is still serving there, "+
					"join it: meridian join TOKEN --rejoin. Otherwise fix that problem, or stop that node",
				h.occupant, h.Address, h.State,
			)
		case h.Newest && !c.Own().Newest:
			return fmt.Errorf(
				"%s has a newer log than %s: run the recovery there. To discard the writes that only that node has, "+
					"stop it and list it in --lost",
				h.ID, c.Self,
			)
		}
	}
	return nil
}

// checkLostList returns an error unless lost names every missing voter and only missing members.
func (c *Preflight) checkLostList(lost []string) error {
	expectedFlag := "--lost " + strings.Join(c.Missing(), ",")
	for _, id := range lost {
		switch h := c.find(id); {
		case h.ID == "":
			return fmt.Errorf("the region has no node %q; to list the missing voters, pass %s", id, expectedFlag)
		case !h.isMissing():
			return fmt.Errorf("%s is not lost; to list the missing voters, pass %s", id, expectedFlag)
		}
	}
	if slices.ContainsFunc(c.Missing(), func(id string) bool { return !slices.Contains(lost, id) }) {
		return fmt.Errorf(
			"voters that do not respond may still be serving where this host cannot reach them. Start those that still "+
				"have their data; if all are permanently lost and shut down, confirm that with %s",
			expectedFlag,
		)
	}
	return nil
}
