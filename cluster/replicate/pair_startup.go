package replicate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"time"

	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/pair"
	"meridian/store/storepb"
)

// MaxStartupWait is how long a region waits for its partner's changes, from the time when it could first have served.
// It does not apply while the partner's responses show that this region has lost changes.
const MaxStartupWait = time.Minute

const (
	recentResponseAge = time.Second            // how long a node tells the others that the partner responds
	minAskTimeout     = 500 * time.Millisecond // of the last request before a node gives up
)

// StartupWait decides when a node that has started may serve paired users. That is once any node of its region has
// the changes that the partner made meanwhile, or has given up. The wait never begins again.
type StartupWait struct {
	service *Service
	log     *slog.Logger
	started time.Time
	over    chan struct{}

	// These belong to AskPartner.
	goal           uint64 // the partner's applied index at its first response, if it had pending changes
	lackingSecrets int    // the number of objects whose secrets had not arrived at the last look
	progressedAt   time.Time

	mu       sync.Mutex
	deadline time.Time // zero until the region could serve
	pending  protocol.PairCounts
	index    uint64 // the applied index at which the wait has ended

	respondedAt time.Time // when the partner last responded to this node
	silentSince time.Time // since when the partner has responded to no node; zero between successful requests
	hasLost     bool      // the last response to any node has shown that this region has lost changes
}

// NewStartupWait returns the wait of a node that has just started.
func (s *Service) NewStartupWait(log *slog.Logger) *StartupWait {
	return &StartupWait{service: s, log: log, started: s.cfg.Now(), over: make(chan struct{})}
}

// Over returns a channel that is closed when the wait ends.
func (w *StartupWait) Over() <-chan struct{} { return w.over }

// IsOver reports whether the wait has ended.
func (w *StartupWait) IsOver() bool {
	select {
	case <-w.over:
		return true
	default:
		return false
	}
}

// end ends the wait. index is the applied index that has the partner's changes.
func (w *StartupWait) end(index uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.IsOver() {
		w.index = index
		close(w.over)
	}
}

// giveUp ends the wait without the partner's changes, and logs that unless the wait is over already.
func (w *StartupWait) giveUp(reason string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.IsOver() {
		w.log.Warn("The node has stopped waiting for the partner's changes, and may use revoked keys and credentials.",
			"event", "partner_wait_abandoned", "reason", reason, "pending", w.pending.Total(), "lost_changes", w.hasLost)
		close(w.over)
	}
}

// Limit makes the wait end within the given time, unless the region has lost changes. The owner calls it repeatedly
// while the node could serve.
func (w *StartupWait) Limit(remaining time.Duration) {
	now := w.service.cfg.Now()
	w.mu.Lock()
	if deadline := now.Add(remaining); w.deadline.IsZero() || deadline.Before(w.deadline) {
		w.deadline = deadline
	}
	if w.hasLost {
		w.deadline = time.Time{}
	}
	hasExpired := !w.hasLost && !now.Before(w.deadline)
	w.mu.Unlock()
	if hasExpired {
		w.giveUp("the partner's changes have not arrived within a minute")
	}
}

// Describe returns what the node waits for. If the wait is over, it returns nil, and the applied index that another
// node needs before it may end its own.
func (w *StartupWait) Describe() (_ *protocol.PairWait, index uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.IsOver() {
		return nil, w.index
	}
	remaining := MaxStartupWait
	if !w.deadline.IsZero() {
		remaining = max(0, w.deadline.Sub(w.service.cfg.Now()))
	}
	responds := w.service.cfg.Now().Sub(w.respondedAt) < recentResponseAge
	return &protocol.PairWait{
		Pending: w.pending, Remaining: remaining, PartnerResponds: responds, LostChanges: w.hasLost,
	}, 0
}

// FollowNodes ends the wait if another node of the region serves paired users, unless the region has lost changes. The
// partner's response to any node counts for this one, so that a node that cannot reach the partner does not end the wait
// of the others. applied is this node's applied index.
func (w *StartupWait) FollowNodes(nodes []NodeProfile, applied uint64) {
	w.mu.Lock()
	for _, node := range nodes {
		if node.Waiting != nil && node.Waiting.PartnerResponds {
			w.silentSince = w.service.cfg.Now()
			w.hasLost = node.Waiting.LostChanges
		}
	}
	hasLost := w.hasLost
	w.mu.Unlock()
	for _, node := range nodes {
		switch {
		case node.Waiting == nil && applied >= node.ServesFrom && !hasLost:
			w.end(node.ServesFrom)
		case node.Waiting != nil && node.Waiting.Remaining < MaxStartupWait:
			w.Limit(node.Waiting.Remaining)
		}
	}
}

// AskPartner asks the partner once. It ends the wait if the region has caught up, or if the partner has not responded
// for ReplyTimeout. An error concerns this region, and ends nothing. AskPartner must not be called concurrently.
func (w *StartupWait) AskPartner(ctx context.Context, hasSpace bool) (err error) {
	defer func() {
		if err != nil { // this region's own outage does not count as the partner's silence
			w.mu.Lock()
			defer w.mu.Unlock()
			w.silentSince = time.Time{}
		}
	}()
	s := w.service
	p, err := s.readPair(ctx)
	if err != nil {
		return err
	}
	var x *pairExchange
	if p.GetState() == storepb.Pair_ACTIVE {
		asking, cancel := context.WithTimeout(ctx, max(ReplyTimeout-w.measureSilence(), minAskTimeout))
		defer cancel()
		x, err = s.callPartner(asking, pairCall{})
		// An exchange with an error means that this region has failed to record the partner's takeover.
		if err != nil && (x != nil || errors.As(err, new(localError)) || ctx.Err() != nil) {
			return err
		}
		if err != nil {
			if w.measureSilence() >= ReplyTimeout {
				w.giveUp(fmt.Sprintf("%s has not responded for %s: %s", p.Partner, ReplyTimeout, oneLine(err)))
			}
			return nil
		}
	}
	var isOver bool
	var index uint64
	err = s.cfg.Region.Read(ctx, func(v *store.View) (err error) {
		index = v.Index()
		isOver = true
		if x != nil {
			isOver, err = w.hasCaughtUp(v, x.report, hasSpace)
		}
		return err
	})
	if err == nil && isOver {
		w.end(index)
	}
	return err
}

// measureSilence returns how long the partner has not responded. The first call after a response starts that time.
func (w *StartupWait) measureSilence() time.Duration {
	now := w.service.cfg.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.silentSince.IsZero() {
		w.silentSince = now
	}
	return now.Sub(w.silentSince)
}

// hasCaughtUp reports whether the region has all that it can get of what was pending at the partner's first report.
func (w *StartupWait) hasCaughtUp(v *store.View, report *storepb.PairReport, hasSpace bool) (bool, error) {
	p, err := v.Pair()
	if err != nil {
		return false, err
	}
	if p.State != storepb.Pair_ACTIVE {
		return true, nil
	}
	hasLostTakeover := report.State == storepb.Pair_LOST // only this region's takeover puts the partner in that state
	if report.Generation != p.Generation || report.State != storepb.Pair_ACTIVE && !hasLostTakeover {
		w.giveUp(p.Partner + " sends no changes, because it is not actively paired with this region")
		return true, nil
	}
	// This region has confirmed the changes up to Acknowledged, so the partner never sends them again.
	hasLost := hasLostTakeover || !pair.Reaches(p.Received, report.Acknowledged)
	var backlog protocol.PairBacklog
	setPending(&backlog, report.Pending)
	w.mu.Lock()
	w.pending = backlog.Pending
	w.respondedAt = w.service.cfg.Now()
	w.silentSince = time.Time{}
	w.hasLost = hasLost
	w.mu.Unlock()
	if hasLost {
		return false, nil
	}
	if backlog.Pending.Total() > 0 && w.goal == 0 {
		w.goal = report.AppliedIndex
	}
	// Only a complete request counts, because an object moves to the end of the outbox when it changes again.
	hasReachedGoal := !p.CatchingUp && store.PositionIndex(p.ReceivedAsOf) >= w.goal
	if backlog.Pending.Total() > 0 && !hasReachedGoal {
		return false, nil
	}
	if !hasSpace {
		return true, nil
	}
	isArriving, err := w.areSecretsArriving(v)
	return !isArriving, err
}

// areSecretsArriving reports whether the partner is still sending secrets that did not fit into their objects' requests.
func (w *StartupWait) areSecretsArriving(v *store.View) (bool, error) {
	problems, _, err := v.PairProblems(nil, math.MaxInt)
	now := w.service.cfg.Now()
	lacking := 0
	for _, problem := range problems {
		since := time.UnixMilli(problem.SinceMs)
		if problem.Kind == storepb.PairProblem_LACKS_MATERIAL && (w.goal != 0 || since.After(w.started)) {
			lacking++
			if since.After(w.progressedAt) {
				w.progressedAt = since
			}
		}
	}
	if lacking < w.lackingSecrets {
		w.progressedAt = now
	}
	w.lackingSecrets = lacking
	return lacking > 0 && now.Sub(w.progressedAt) < maxBacklogAge, err
}
