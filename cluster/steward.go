package cluster

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/internal/lease"
	"meridian/cluster/roster"
	"meridian/cluster/wait"
	"meridian/store"
)

// steadyFor is how long a joiner keeps up before it votes.
const steadyFor = 10 * time.Second

// steward makes Raft's configuration follow the roster, for as long as a term is open. Nothing else changes it.
type steward struct {
	node     *Node
	term     *openTerm
	fitSince map[string]lease.Instant
}

func newSteward(n *Node, t *openTerm) *steward {
	return &steward{node: n, term: t, fitSince: make(map[string]lease.Instant)}
}

func (w *steward) run() {
	n := w.node
	ctx := w.term.ctx
	for pause := time.Duration(0); wait.Sleep(ctx, pause, n.membership.changed) == nil; {
		var err error
		pause, err = w.advance()
		if err != nil && ctx.Err() == nil && !errors.Is(err, errOvertaken) {
			n.calmLog.Warn("a change of the members is tried again", "error", err)
			pause = n.cfg.Timing.Heartbeat
		}
	}
}

// advance does one thing, if there is one to do now, and returns when to look again.
func (w *steward) advance() (time.Duration, error) {
	n := w.node
	m := w.node.membership
	s, err := store.FromView(n.store, m.surveyOf)
	if err != nil || s.Settled() {
		clear(w.fitSince)
		return n.cfg.Timing.Jobs, err
	}
	m.ask(w.term.ctx, s)
	if n.term() != w.term || !n.leases.layer.Live() { // to a leader that is cut off all seem dead
		return n.cfg.Timing.Heartbeat, nil
	}
	w.watch(s.Members)
	s.Update()
	if s.edited() {
		return 0, m.commit(w.term.ctx, s)
	}
	step, id := s.Next()
	if step == roster.Wait {
		return n.cfg.Timing.Heartbeat, nil
	}
	n.log.Info("the members change", "step", string(step), "member", id)
	return 0, n.stepRecorded(step, id, func() error { return w.take(step, id, s.configuration) })
}

// watch marks the members that have kept up at every look for long enough.
func (w *steward) watch(members []roster.Node) {
	now := w.node.cfg.BootTime()
	for i, m := range members {
		since, was := w.fitSince[m.ID]
		switch {
		case m.Unfit != "":
			delete(w.fitSince, m.ID)
		case !was:
			w.fitSince[m.ID] = now
		default:
			members[i].Steady = now-since >= steadyFor
		}
	}
}

// take returns when a step is applied here. Raft refuses it unless its latest configuration is the one that it was chosen for.
func (w *steward) take(step roster.Step, member string, configuration uint64) error {
	n := w.node
	ctx := w.term.ctx
	switch step {
	case roster.HandOver:
		return n.membership.handOver(ctx, member)
	case roster.Remove:
		if err := w.outlastLease(lease.NodeID(member)); err != nil {
			return err
		}
	}
	id := raft.ServerID(member)
	label := raft.ServerAddress(n.members.Label(member))
	limit := n.cfg.Timing.Hold
	return n.futures.give(ctx, func() raft.Future {
		switch step {
		case roster.Add:
			return n.raft.AddNonvoter(id, label, configuration, limit)
		case roster.Promote:
			return n.raft.AddVoter(id, label, configuration, limit)
		case roster.Demote:
			return n.raft.DemoteVoter(id, configuration, limit)
		}
		return n.raft.RemoveServer(id, configuration, limit)
	})
}

// outlastLease waits until a node can't answer any more: the next leader would not wait for one that it does not know (lease rule 15).
func (w *steward) outlastLease(id lease.NodeID) error {
	layer := w.node.leases.layer
	err := layer.MarkLeaving(id)
	for over := false; err == nil && !over; {
		if err = wait.Sleep(w.term.ctx, w.node.cfg.Timing.LeaseMargin, nil); err == nil {
			over, err = layer.Removable(id)
		}
	}
	return err
}
