// Package stall makes a leader step down when its own disk or network path keeps writes from committing.
//
// Raft does not notice such a leader, because heartbeats are small and touch no disk. But stepping down has a price. If
// the followers are the slow ones, no successor can commit its first entry, and reads would stop as well. So a [Watch]
// acts only on evidence from a [Prober]: the leader fails its own checks, and another voter passes them together with a
// majority that does not include the leader. The old leader then avoids leading until it passes the checks again.
//
// The nodes of a healthy region do not run these checks.
package stall

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/base/wait"
	"meridian/cluster/node/internal/raftnode"
	"meridian/cluster/node/settings"
)

// confirmations is the number of consecutive checks that must fail before a leader steps down, and that must pass
// before it may lead again. A check of the disk needs a symptom at that moment, so a short stall is not enough.
const confirmations = 3

// Config holds the settings and dependencies of a Watch.
type Config struct {
	Timing settings.Timing
	Raft   *raftnode.Replica
	Prober *Prober
	// SinceRenewal returns the time since this node has last received a lease renewal from a voter.
	SinceRenewal func(id string) time.Duration
	StepDowns    prometheus.Counter
	Logger       *slog.Logger // rate-limited
}

// Watch decides when a leader steps down, and when it may lead again.
type Watch struct {
	cfg         Config
	steppedDown chan struct{} // wakes Recover
}

// NewWatch returns a Watch, which is used for all terms of a node.
func NewWatch(cfg Config) *Watch { return &Watch{cfg: cfg, steppedDown: make(chan struct{}, 1)} }

// Run watches one term, which need not be open. It returns when ctx is done or the term has ended.
func (w *Watch) Run(ctx context.Context, term uint64) {
	t := w.cfg.Timing
	var problem error
	var lastFailure time.Time
	failures := 0
	for pause := t.Heartbeat; wait.Sleep(ctx, pause, nil) == nil && w.cfg.Raft.Leads(term); {
		pause = t.Heartbeat
		check := w.chooseCheck(problem)
		if check == nil {
			continue
		}
		problem = check(ctx)
		if problem == nil {
			failures = 0
			pause = t.Lease // The symptom has another cause, and may last.
			continue
		}
		if time.Since(lastFailure) > t.Hold {
			failures = 0
		}
		failures++
		lastFailure = time.Now()
		if failures >= confirmations && w.stepDown(ctx, term, problem) {
			pause = t.Hold // A node with a slow disk notices its successor late.
		}
	}
}

// chooseCheck returns the check that the current symptoms call for, or nil if there are none. last is the result of
// the previous check.
func (w *Watch) chooseCheck(last error) func(context.Context) error {
	t := w.cfg.Timing
	switch delay := w.cfg.Raft.CommitDelay(); {
	case len(w.cfg.Raft.OtherVoters()) < 2: // The others are no majority.
		return nil
	case w.cfg.Prober.Disk.Problem() != nil: // The next write would not commit.
		return w.cfg.Prober.CheckLeader
	case delay >= 2*t.Hold: // The probes have not found the cause, but a healthy majority will do better.
		return func(context.Context) error { return errors.New("its writes do not commit") }
	case delay >= t.Hold/4: // A caller also waits for the batch before its own, and perhaps for a lease to expire.
		return w.cfg.Prober.CheckLeader
	case errors.Is(last, errPath), slices.ContainsFunc(w.cfg.Raft.OtherVoters(), w.missesRenewals):
		return w.cfg.Prober.CheckPath
	}
	return nil
}

// missesRenewals reports whether a voter accepts this leader's requests, but its own do not arrive. A large forwarded
// write blocks the voter's connection if the path to the leader drops large packets.
func (w *Watch) missesRenewals(voter raft.Server) bool {
	t := w.cfg.Timing
	limit := max(3*t.LeaseRenewal, t.Heartbeat)
	return time.Since(w.cfg.Raft.Progress(voter.ID).At) < limit && w.cfg.SinceRenewal(string(voter.ID)) > limit
}

// stepDown starts an election at the first voter that can lead without this node, and reports whether it has asked
// one. It does not wait for that voter to catch up, because the entries that it lacks may be those that cannot arrive.
func (w *Watch) stepDown(ctx context.Context, term uint64, problem error) bool {
	r := w.cfg.Raft
	var objections []error
	for _, voter := range r.Successors() {
		if err := w.cfg.Prober.AskToLead(ctx, voter.ID); err != nil {
			objections = append(objections, fmt.Errorf("%s: %w", voter.ID, err))
			continue
		}
		if !r.Leads(term) {
			return false
		}
		r.SetCannotLead(problem.Error())
		wait.Signal(w.steppedDown)
		if err := r.StartElectionAt(ctx, term, voter); err != nil {
			objections = append(objections, err)
			continue
		}
		w.cfg.StepDowns.Inc()
		w.cfg.Logger.Warn("stepping down as leader", "why", problem, "to", string(voter.ID))
		return true
	}
	w.cfg.Logger.Warn(
		"this leader has a problem, but no other voter can take over",
		"problem", problem, "error", errors.Join(objections...),
	)
	return false
}

// Recover runs until ctx is done. After each step-down, it keeps the node from leading until its checks pass again.
func (w *Watch) Recover(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.steppedDown:
		}
		for passed := 0; passed < confirmations; {
			if wait.Sleep(ctx, w.cfg.Timing.Lease, nil) != nil {
				return
			}
			passed++
			if err := w.cfg.Prober.CheckRecovered(ctx); err != nil {
				w.cfg.Raft.SetCannotLead(err.Error())
				passed = 0
			}
		}
		w.cfg.Raft.SetCannotLead("")
		w.cfg.Logger.Info("this node has recovered, and may lead again")
	}
}
