package api

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/api/internal/auth"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/base/wait"
)

const clockCheckInterval = 2 * time.Second

// clockCheck takes a node with a wrong clock out of service. The voters' clocks alone do not decide that, because their
// majority may be wrong: a signed request must confirm their time.
type clockCheck struct {
	offset  atomic.Int64           // the last result of Config.ClockOffset, or zero
	problem atomic.Pointer[string] // why the node is out of service, or nil
	stop    context.CancelFunc
	running sync.WaitGroup
}

// run compares the clocks until ctx is done. The node returns to service only when a majority agrees with its clock,
// and not merely because another voter is down.
func (c *clockCheck) run(ctx context.Context, cfg *Config) {
	for cfg.ClockOffset != nil && ctx.Err() == nil {
		offset, ok := cfg.ClockOffset(ctx)
		c.offset.Store(int64(offset))
		if ok && offset == 0 && c.problem.Swap(nil) != nil {
			cfg.Logger.Info("this node's clock agrees with the majority again", "event", "api.clock_corrected")
		}
		if c.shouldNotLead(offset) && cfg.Backend.LeaderTerm() != nil {
			if _, err := cfg.Backend.Membership().TransferLeader(ctx, "", false); err != nil && ctx.Err() == nil {
				cfg.Logger.Warn("failed to transfer the leadership", "event", "api.clock_wrong", "error", err.Error())
			}
		}
		_ = wait.Sleep(ctx, clockCheckInterval, nil) // the loop condition checks ctx
	}
}

// shouldNotLead reports whether a node whose clock differs from the majority's should transfer the leadership. Under
// such a leader, deletions fail on every node and scheduled jobs pause. A majority that is far ahead could destroy keys
// early if it is wrong, so a caller must have confirmed its time.
func (c *clockCheck) shouldNotLead(offset time.Duration) bool {
	return offset != 0 && (offset <= auth.NonceWindow || c.problem.Load() != nil)
}

// suspectClock takes the node out of service if a request that it has rejected at now is dated outside its window, but
// is authentic at the majority's time. The first error cannot tell: a fast clock also expires sessions and access keys.
func (s *Server) suspectClock(r *wire.Request, now time.Time) {
	offset := time.Duration(s.clock.offset.Load())
	if offset == 0 || auth.IsTimely(r, now) {
		return
	}
	if _, err := s.verifier.Verify(r, now.Add(offset)); err != nil {
		return
	}
	problem := fmt.Sprintf("its clock differs by %v from most voters' and a caller's; compare all clocks with a "+
		"trusted time", offset.Abs().Round(time.Second))
	if s.clock.problem.Swap(&problem) == nil {
		s.cfg.Logger.Error("this node has left service", "event", "api.clock_wrong", "error", problem)
	}
}

// rejection returns the response to every request while the node is out of service, and otherwise nil.
func (c *clockCheck) rejection() *wire.Error {
	if problem := c.problem.Load(); problem != nil {
		return wire.Unavailable(*problem, time.Second)
	}
	return nil
}
