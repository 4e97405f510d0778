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

// minHealthyTime is how long a joiner keeps up before it votes.
const minHealthyTime = 10 * time.Second

// steward makes Raft's configuration follow the roster, for as long as a term is open. Nothing else changes it.
type Reconciler struct {
	membership   *Membership
	cfg          *Config
	leader       LeaderConfig
	healthySince map[string]lease.Instant
}

// LeaderConfig holds the parts of a leader that a Reconciler uses.
type LeaderConfig struct {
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

func NewReconciler(m *Membership, leader LeaderConfig) *Reconciler {
	return &Reconciler{membership: m, cfg: &m.cfg, leader: leader, healthySince: make(map[string]lease.Instant)}
}

func (r *Reconciler) Run() {
	ctx := r.leader.Term
	for pause := time.Duration(0); wait.Sleep(ctx, pause, r.leader.Changed) == nil; {
		var err error
		pause, err = r.reconcileOnce()
		if err != nil && ctx.Err() == nil && !errors.Is(err, errConflict) {
			r.leader.LimitedLogger.Warn("a change of the members is tried again", "error", err)
			pause = r.cfg.Heartbeat
		}
	}
}

// reconcileOnce does one thing, if there is one to do now, and returns when to look again.
func (r *Reconciler) reconcileOnce() (time.Duration, error) {
	m := r.membership
	s, err := store.FromView(r.cfg.Store, m.surveyFromView)
	if err != nil || s.Settled() {
		clear(r.healthySince)
		return r.leader.IdleInterval, err
	}
	m.addStatuses(r.leader.Term, s)
	if !r.leader.IsTermOpen() || !r.leader.Leases.Live() { // to a leader that is cut off all seem dead
		return r.cfg.Heartbeat, nil
	}
	r.markSteady(s.Members)
	s.Update()
	if s.isEdited() {
		return 0, m.commit(r.leader.Term, s)
	}
	step, id := s.Next()
	if step == roster.Wait {
		return r.cfg.Heartbeat, nil
	}
	r.cfg.Logger.Info("the members change", "step", string(step), "member", id)
	return 0, r.withAudit(step, id, func() error { return r.applyStep(step, id, s.configurationIndex) })
}

// markSteady marks the members that have kept up at every look for long enough.
func (r *Reconciler) markSteady(members []roster.Node) {
	now := r.leader.BootTime()
	for i, m := range members {
		since, was := r.healthySince[m.ID]
		switch {
		case m.Unfit != "":
			delete(r.healthySince, m.ID)
		case !was:
			r.healthySince[m.ID] = now
		default:
			members[i].Steady = now-since >= minHealthyTime
		}
	}
}

// applyStep returns when a step is applied here. Raft refuses it unless its latest configuration is the one that it was chosen for.
func (r *Reconciler) applyStep(step roster.Step, member string, configuration uint64) error {
	ctx := r.leader.Term
	switch step {
	case roster.HandOver:
		return r.cfg.Raft.TransferTo(ctx, member)
	case roster.Remove:
		if err := r.waitForLeaseExpiry(lease.NodeID(member)); err != nil {
			return err
		}
	}
	id := raft.ServerID(member)
	label := raft.ServerAddress(r.cfg.Members.Label(member))
	limit := r.cfg.Hold
	return r.cfg.Raft.InFlight.Do(ctx, func() raft.Future {
		switch step {
		case roster.Add:
			return r.cfg.Raft.AddNonvoter(id, label, configuration, limit)
		case roster.Promote:
			return r.cfg.Raft.AddVoter(id, label, configuration, limit)
		case roster.Demote:
			return r.cfg.Raft.DemoteVoter(id, configuration, limit)
		}
		return r.cfg.Raft.RemoveServer(id, configuration, limit)
	})
}

// waitForLeaseExpiry waits until a node can't answer any more: the next leader would not wait for one that it does not know (lease rule 15).
func (r *Reconciler) waitForLeaseExpiry(id lease.NodeID) error {
	layer := r.leader.Leases
	err := layer.MarkLeaving(id)
	for expired := false; err == nil && !expired; {
		if err = wait.Sleep(r.leader.Term, r.cfg.LeaseMargin, nil); err == nil {
			expired, err = layer.Removable(id)
		}
	}
	return err
}

func (r *Reconciler) withAudit(step roster.Step, member string, apply func() error) (err error) {
	if r.leader.RecordStep != nil {
		ended, errRecord := r.leader.RecordStep(events.StepActions[step], member)
		if errRecord != nil {
			return errRecord
		}
		defer func() { ended(err) }()
	}
	return apply()
}
