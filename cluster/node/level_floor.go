package node

import (
	"context"
	"errors"
	"time"

	"meridian/cluster/base/wait"
	"meridian/cluster/node/nodeerr"
	"meridian/store"
	"meridian/store/storepb"
)

// floorRetryInterval is the time between a node's attempts to raise its region to store.FloorLevel.
const floorRetryInterval = time.Second

// errBelowFloor rejects a write in a region that could not be raised to store.FloorLevel yet.
var errBelowFloor = &nodeerr.UnavailableError{
	Reason: "its region is being upgraded, and accepts writes again once no node runs an older version",
}

// raiseToFloorUntilDone tries to raise the region to store.FloorLevel until it is there or the node closes.
func (n *Node) raiseToFloorUntilDone() {
	ctx := n.life.Ctx
	for {
		err := ErrUnavailable
		if n.leases.layer.Live() { // otherwise the attempt would count as a rejected read
			err = n.raiseToFloor(ctx)
		}
		switch {
		case err == nil:
			return
		case errors.Is(err, ErrUnavailable) || nodeerr.IsTransient(err): // the cause is reported where it is found
			n.log.Debug("the feature level cannot be raised yet", "error", err)
		default:
			n.limitedLog.Warn("failed to raise the feature level", "error", err)
		}
		if wait.Sleep(ctx, floorRetryInterval, nil) != nil {
			return
		}
	}
}

// requireFloor is the gate for all writes: it returns nil once the region has store.FloorLevel. It attempts the raise
// itself, so that a write right after the start does not fail.
func (n *Node) requireFloor(ctx context.Context) error {
	err := n.raiseToFloor(ctx)
	if errors.Is(err, ErrOutcomeUnknown) || err != nil && ctx.Err() != nil { // the caller's write was not started
		return errBelowFloor
	}
	return err
}

// raiseToFloor makes one attempt to raise the region to store.FloorLevel, and returns nil if the region has that level.
// The raise needs responses from a quorum, and support by every member that responds.
func (n *Node) raiseToFloor(ctx context.Context) error {
	region, _, err := n.store.Region()
	if err != nil || region.FeatureLevel >= store.FloorLevel {
		return err
	}
	select { // concurrent writes share one raise
	case n.raisingToFloor <- struct{}{}:
		defer func() { <-n.raisingToFloor }()
	case <-ctx.Done():
		return ctx.Err()
	}
	// The local state may lag, or be replaying an old log. A read under a lease shows a raise that has happened.
	err = n.Read(ctx, func(v *store.View) error {
		region, _ = v.Region()
		return nil
	})
	if err != nil || region.FeatureLevel >= store.FloorLevel {
		return err
	}
	// Each proposal is audited, and attempts that cannot succeed must not fill the rest of the disk.
	if _, err := n.CheckSpace(&storepb.Command{Body: RaiseTo(store.FloorLevel)}); err != nil {
		return err
	}
	l, err := n.Levels(ctx)
	switch {
	case err != nil:
		return err
	case l.Region >= store.FloorLevel: // another node was faster
		return nil
	case l.Common < store.FloorLevel:
		return errBelowFloor
	}
	return n.raiseLevel(ctx, l.Region, store.FloorLevel)
}
