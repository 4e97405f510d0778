package api

import (
	"context"
	"sync/atomic"

	"meridian/cluster/api/actions"
	"meridian/cluster/node"
	"meridian/store"
	"meridian/store/storepb"
)

// pairCache has this node's record of the pair, and reads the state only once after each write. It needs no lease, so
// it decides where and when a client should retry, but never what the client may do.
type pairCache struct {
	backend actions.Backend
	last    atomic.Pointer[cachedPair]
}

type cachedPair struct {
	applied uint64
	record  *storepb.Pair
}

// get returns nil if the region has never been paired, or if the state cannot be read. The action reports the latter.
func (c *pairCache) get() *storepb.Pair {
	applied := c.backend.Applied()
	if last := c.last.Load(); last != nil && last.applied == applied {
		return last.record
	}
	next := &cachedPair{applied: applied}
	err := c.backend.ReadWith(context.Background(), node.ReadOptions{Stale: true}, func(v *store.View) (err error) {
		next.record, err = v.Pair()
		return err
	})
	if err != nil {
		return nil
	}
	c.last.Store(next)
	return next.record
}

// lastGiven returns a value that changes when a handover from this region starts, and when it ends. It returns 0 if the
// last handover was cancelled, or went to this region. Comparing these values does not depend on this node's clock.
func (c *pairCache) lastGiven() int64 {
	pair := c.get()
	h := pair.GetHandover()
	switch {
	case h == nil: // the region has no partner, or the pair has had no handover
		return 0
	case h.Phase == storepb.Handover_CANCELLED, h.To != pair.Partner:
		return 0
	case h.IsRunning():
		return h.StartedMs
	default:
		return h.AdvancedMs
	}
}
