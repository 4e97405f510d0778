package replicate

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/store"
	"meridian/store/pair"
	"meridian/store/storepb"
)

// MaxStartupWait is how long a region waits for its partner's changes, from the time when it could first have served.
const MaxStartupWait = time.Minute

// StartupWait decides when a node that has started may serve paired users. That is once any node of its region has
// the changes that the partner made meanwhile, or has given up. The wait never begins again.
type StartupWait struct {
	service *Service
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
}

// NewStartupWait returns the wait of a node that has just started.
func (s *Service) NewStartupWait() *StartupWait {
	return &StartupWait{service: s, started: s.cfg.Now(), over: make(chan struct{})}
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

// end ends the wait. index is the applied index that has the partner's changes, or 0 if the node gives up on them.
func (w *StartupWait) end(index uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.IsOver() {
		w.index = index
		close(w.over)
	}
}

// Limit makes the wait end within the given time. The owner calls it repeatedly while the node could serve.
func (w *StartupWait) Limit(remaining time.Duration) {
	now := w.service.cfg.Now()
	w.mu.Lock()
	if deadline := now.Add(remaining); w.deadline.IsZero() || deadline.Before(w.deadline) {
		w.deadline = deadline
	}
	hasExpired := !now.Before(w.deadline)
	w.mu.Unlock()
	if hasExpired {
		w.end(0)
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
	return &protocol.PairWait{Pending: w.pending, Remaining: remaining}, 0
}

// FollowNodes ends the wait if another node of the region serves paired users, as an older build always does. applied
// is this node's applied index.
func (w *StartupWait) FollowNodes(nodes []NodeProfile, applied uint64) {
	for _, node := range nodes {
		switch {
		case node.Waiting == nil && applied >= node.ServesFrom:
			w.end(node.ServesFrom)
		case node.Waiting != nil && node.Waiting.Remaining < MaxStartupWait:
			w.Limit(node.Waiting.Remaining)
		}
	}
}

// AskPartner asks the partner once, and ends the wait unless that has changes on their way. An error concerns this
// region, and ends nothing. AskPartner must not be called concurrently.
func (w *StartupWait) AskPartner(ctx context.Context, hasSpace bool) error {
	s := w.service
	p, err := s.readPair(ctx)
	if err != nil {
		return err
	}
	var x *pairExchange
	if p.GetState() == storepb.Pair_ACTIVE {
		asking, cancel := context.WithTimeout(ctx, ReplyTimeout)
		defer cancel()
		x, err = s.callPartner(asking, pairCall{})
		// An exchange with an error means that this region has failed to record the partner's takeover.
		if err != nil && (x != nil || errors.As(err, new(localError)) || ctx.Err() != nil) {
			return err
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

// hasCaughtUp reports whether the region has all that it can get of what was pending at the partner's first report.
func (w *StartupWait) hasCaughtUp(v *store.View, report *storepb.PairReport, hasSpace bool) (bool, error) {
	p, err := v.Pair()
	if err != nil {
		return false, err
	}
	isSending := report.State == storepb.Pair_ACTIVE && report.Generation == p.Generation &&
		pair.Reaches(p.Received, report.Acknowledged)
	if p.State != storepb.Pair_ACTIVE || !isSending {
		return true, nil
	}
	var backlog protocol.PairBacklog
	setPending(&backlog, report.Pending)
	w.mu.Lock()
	w.pending = backlog.Pending
	w.mu.Unlock()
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
