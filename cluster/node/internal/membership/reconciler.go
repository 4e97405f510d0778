package membership

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/base/wait"
	"meridian/cluster/membership/roster"
	"meridian/cluster/node/internal/lease"
	"meridian/store"
)

// minHealthyTime is how long a new member must keep up before it may vote.
const minHealthyTime = 10 * time.Second

// Reconciler makes Raft's configuration follow the desired membership, during one term of a leader.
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
	// CreateFirstKey creates the key that a new region has before it serves. It is idempotent.
	CreateFirstKey func() error
	// RecordStep writes the audit record of a step before it runs, and returns a function that records its outcome. It
	// may be nil.
	RecordStep    func(step, member string) (ended func(error), err error)
	LimitedLogger *slog.Logger // for messages that may repeat
}

// NewReconciler returns the Reconciler for one term.
func NewReconciler(m *Membership, leader LeaderConfig) *Reconciler {
	return &Reconciler{membership: m, cfg: &m.cfg, leader: leader, healthySince: make(map[string]lease.Instant)}
}

// Run reconciles until the term closes.
func (r *Reconciler) Run() {
	ctx := r.leader.Term
	for pause := time.Duration(0); wait.Sleep(ctx, pause, r.leader.Changed) == nil; {
		var err error
		pause, err = r.reconcileOnce()
		if err != nil && ctx.Err() == nil && !errors.Is(err, errConflict) {
			r.leader.LimitedLogger.Warn("retrying a membership change", "error", err)
			pause = r.cfg.Heartbeat
		}
	}
}

// reconcileOnce takes at most one step, and returns how long to wait before the next call.
func (r *Reconciler) reconcileOnce() (time.Duration, error) {
	m := r.membership
	s, err := store.FromView(r.cfg.Store, m.surveyFromView)
	if err != nil || s.Settled() {
		clear(r.healthySince)
		return r.leader.IdleInterval, err
	}
	m.addStatuses(r.leader.Term, s)
	// To a partitioned leader all members look dead, so it must not act on their statuses.
	if !r.leader.IsTermOpen() || !r.leader.Leases.Live() {
		return r.cfg.Heartbeat, nil
	}
	r.markSteady(s.Members)
	s.Update()
	if s.isEdited() {
		return 0, m.commit(r.leader.Term, s)
	}
	if s.isReadyToServe() {
		return 0, r.finishForming(s)
	}
	step, id := s.Next()
	if step == roster.Wait {
		return r.cfg.Heartbeat, nil
	}
	r.cfg.Logger.Info("changing the membership", "step", string(step), "member", id)
	return 0, r.withAudit(step, id, func() error { return r.applyStep(step, id, s.configurationIndex) })
}

// markSteady marks the members that have been healthy at every check for minHealthyTime.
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

// applyStep performs one step and returns once this node has applied it. configuration is the index of the Raft
// configuration for which the step was chosen; Raft rejects the step if that is no longer the latest.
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
	label := raft.ServerAddress(r.cfg.Members.RaftAddress(member))
	limit := r.cfg.Hold
	return r.cfg.Raft.Propose(ctx, func() raft.Future {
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

// waitForLeaseExpiry stops granting leases to a node and waits until it can no longer serve reads. This must precede
// its removal, because the next leader would not wait for a node that it does not know (rule 15 of package lease).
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

// withAudit runs apply and audits it as a step. If the audit record cannot be written, apply does not run.
func (r *Reconciler) withAudit(step roster.Step, member string, apply func() error) (err error) {
	if r.leader.RecordStep != nil {
		ended, errRecord := r.leader.RecordStep(roster.StepActions[step], member)
		if errRecord != nil {
			return errRecord
		}
		defer func() { ended(err) }()
	}
	return apply()
}
