package membership

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/internal/events"
	"meridian/cluster/internal/lease"
	"meridian/cluster/roster"
	"meridian/cluster/wait"
	"meridian/store"
)

// steadyFor is how long a joiner keeps up before it votes.
const steadyFor = 10 * time.Second

// steward makes Raft's configuration follow the roster, for as long as a term is open. Nothing else changes it.
type Steward struct {
	membership *Membership
	cfg        *MembershipConfig
	own        StewardConfig
	fitSince   map[string]lease.Instant
}

// LeaderConfig holds the parts of a leader that a Reconciler uses.
type StewardConfig struct {
	Term         context.Context // done when the leader's term closes
	IsTermOpen   func() bool     // true while this node still leads the term
	Changed      <-chan struct{} // signalled when the desired membership may have changed
	IdleInterval time.Duration   // wait between checks while there is nothing to do
	Leases       *lease.Node
	BootTime     func() time.Duration
	// RecordStep writes the audit record of a step before it runs, and returns a function for its outcome. It may be nil.
	RecordStep    func(step, member string) (ended func(error), err error)
	LimitedLogger *slog.Logger // for messages that may repeat
}

func NewSteward(m *Membership, leader StewardConfig) *Steward {
	return &Steward{membership: m, cfg: &m.cfg, own: leader, fitSince: make(map[string]lease.Instant)}
}

func (w *Steward) Run() {
	ctx := w.own.Term
	for pause := time.Duration(0); wait.Sleep(ctx, pause, w.own.Changed) == nil; {
		var err error
		pause, err = w.advance()
		if err != nil && ctx.Err() == nil && !errors.Is(err, errOvertaken) {
			w.own.LimitedLogger.Warn("a change of the members is tried again", "error", err)
			pause = w.cfg.Heartbeat
		}
	}
}

// advance does one thing, if there is one to do now, and returns when to look again.
func (w *Steward) advance() (time.Duration, error) {
	m := w.membership
	s, err := store.FromView(w.cfg.Store, m.surveyOf)
	if err != nil || s.Settled() {
		clear(w.fitSince)
		return w.own.IdleInterval, err
	}
	m.ask(w.own.Term, s)
	if !w.own.IsTermOpen() || !w.own.Leases.Live() { // to a leader that is cut off all seem dead
		return w.cfg.Heartbeat, nil
	}
	w.watch(s.Members)
	s.Update()
	if s.edited() {
		return 0, m.commit(w.own.Term, s)
	}
	step, id := s.Next()
	if step == roster.Wait {
		return w.cfg.Heartbeat, nil
	}
	w.cfg.Logger.Info("the members change", "step", string(step), "member", id)
	return 0, w.stepRecorded(step, id, func() error { return w.take(step, id, s.configuration) })
}

// watch marks the members that have kept up at every look for long enough.
func (w *Steward) watch(members []roster.Node) {
	now := w.own.BootTime()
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
func (w *Steward) take(step roster.Step, member string, configuration uint64) error {
	ctx := w.own.Term
	switch step {
	case roster.HandOver:
		return w.cfg.Raft.TransferTo(ctx, member)
	case roster.Remove:
		if err := w.outlastLease(lease.NodeID(member)); err != nil {
			return err
		}
	}
	id := raft.ServerID(member)
	label := raft.ServerAddress(w.cfg.Members.Label(member))
	limit := w.cfg.Hold
	return w.cfg.Raft.Pending.Give(ctx, func() raft.Future {
		switch step {
		case roster.Add:
			return w.cfg.Raft.AddNonvoter(id, label, configuration, limit)
		case roster.Promote:
			return w.cfg.Raft.AddVoter(id, label, configuration, limit)
		case roster.Demote:
			return w.cfg.Raft.DemoteVoter(id, configuration, limit)
		}
		return w.cfg.Raft.RemoveServer(id, configuration, limit)
	})
}

// outlastLease waits until a node can't answer any more: the next leader would not wait for one that it does not know (lease rule 15).
func (w *Steward) outlastLease(id lease.NodeID) error {
	layer := w.own.Leases
	err := layer.MarkLeaving(id)
	for over := false; err == nil && !over; {
		if err = wait.Sleep(w.own.Term, w.cfg.LeaseMargin, nil); err == nil {
			over, err = layer.Removable(id)
		}
	}
	return err
}

func (w *Steward) stepRecorded(step roster.Step, member string, take func() error) (err error) {
	if w.own.RecordStep != nil {
		ended, refused := w.own.RecordStep(events.StepNames[step], member)
		if refused != nil {
			return refused
		}
		defer func() { ended(err) }()
	}
	return take()
}
