package api

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/api/auth"
	"meridian/cluster/api/wire"
	"meridian/cluster/wait"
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
		if offset != 0 && c.problem.Load() != nil && cfg.Backend.LeaderTerm() != nil {
			// The leader's clock dates deletions and scheduled jobs, which would fail or pause on every node.
			if _, err := cfg.Backend.Membership().TransferLeader(ctx, "", false); err != nil && ctx.Err() == nil {
				cfg.Logger.Warn("failed to transfer the leadership", "event", "api.clock_wrong", "error", err.Error())
			}
		}
		_ = wait.Sleep(ctx, clockCheckInterval, nil) // the loop condition checks ctx
	}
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
	problem := fmt.Sprintf("its clock is wrong by %v according to most voters and a caller; check NTP on its host",
		offset.Abs().Round(time.Second))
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
