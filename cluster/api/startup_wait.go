package api

import (
	"context"
	"errors"
	"time"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/base/wait"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/store"
	"meridian/store/storepb"
)

// This file keeps a region that has just started from serving paired users before it has asked its partner.

const (
	startupPollInterval = 100 * time.Millisecond
	// maxStartupHold is how long a request waits before it gets HTTP 503. It covers the first questions to the other
	// nodes and the partner, so that a restart without a backlog fails no call.
	maxStartupHold = time.Second
	// The first query of the other nodes has a short timeout, so that a dead node does not delay it.
	minNodeQueryTimeout = 200 * time.Millisecond
	maxNodeQueryTimeout = 2 * time.Second
)

var errAwaitsPartner = errors.New("the region has just started, and is waiting for the changes of its partner")

// runStartupWait asks the partner and the region's other nodes, side by side, until the wait is over or ctx is done.
func (s *Server) runStartupWait(ctx context.Context) {
	r := s.replication
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r.running.Go(func() {
		repeat(ctx, &s.cfg, func(ctx context.Context) (time.Duration, error) {
			began := time.Now()
			err := r.startup.AskPartner(ctx, s.hasSpaceForKeys())
			if errors.Is(err, node.ErrSealed) { // the node's status says so
				err = nil
			}
			// The partner counts its backlog for each response, which must leave it time to send that.
			return min(startupPollInterval+4*time.Since(began), maxStartupHold/2), err
		})
	})
	r.running.Go(func() {
		for timeout := minNodeQueryTimeout; ctx.Err() == nil; timeout = min(2*timeout, maxNodeQueryTimeout) {
			querying, cancel := context.WithTimeout(ctx, timeout)
			nodes, _ := s.queryProfiles(querying)
			cancel()
			r.startup.FollowNodes(nodes, s.cfg.Backend.Applied())
			_ = wait.Sleep(ctx, startupPollInterval, nil) // the loop condition checks ctx
		}
	})
	for !r.startup.IsOver() && wait.Sleep(ctx, startupPollInterval, r.startup.Over()) == nil {
		if s.cfg.IsReady() {
			r.startup.Limit(replicate.MaxStartupWait)
		}
	}
}

func (s *Server) hasSpaceForKeys() bool {
	isLow, err := s.cfg.Backend.CheckSpace(new(storepb.Command))
	return !isLow && err == nil
}

// awaitsPartner reports whether this node serves no paired user yet.
func (s *Server) awaitsPartner() bool {
	startup := s.replication.startup
	return startup != nil && !startup.IsOver() && s.pair.get().GetState() == storepb.Pair_ACTIVE
}

// describeStartupWait is like [replicate.StartupWait.Describe], also for a node that does not wait.
func (s *Server) describeStartupWait() (_ *protocol.PairWait, index uint64) {
	if s.replication.startup == nil {
		return nil, 0
	}
	return s.replication.startup.Describe()
}

// holdForPartner delays a request while the node waits for its partner, and rejects it if that lasts. Only root, linked
// regions and local users pass. An unknown caller waits too, because the partner may have created it.
func (x *exchange) holdForPartner() *wire.Error {
	s := x.server
	ctx := x.request.HTTP.Context()
	if !s.awaitsPartner() || x.hasRegionalCaller(ctx) {
		return nil
	}
	if wait.Sleep(ctx, maxStartupHold, s.replication.startup.Over()) == nil && !s.awaitsPartner() {
		return nil
	}
	return wire.Unavailable(errAwaitsPartner.Error(), time.Second)
}

// hasRegionalCaller reports whether the request claims to be from a caller that does not follow to the partner.
func (x *exchange) hasRegionalCaller(ctx context.Context) (isRegional bool) {
	s := x.server
	if !x.request.Anonymous {
		return s.verifier.IsRegional(&x.request)
	}
	name, _ := protocol.ParseRoleARN(x.request.Params.Value("RoleArn")) // no user has an empty name
	err := s.cfg.Backend.ReadWith(ctx, node.ReadOptions{Stale: true}, func(v *store.View) error {
		user, err := v.User(name)
		isRegional = user.GetPairing().GetLocal()
		return err
	})
	return err == nil && isRegional
}
