package actions

import (
	"context"
	"slices"
	"sync"
	"time"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/node"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/protocol"
)

// intactNodeMaxAge is how long a node remembers whether the region has a node with an intact state.
const intactNodeMaxAge = time.Second

// intactNodeCache keeps the calls that meet a corrupt record from each asking all members.
type intactNodeCache struct {
	mu      sync.Mutex
	exists  bool
	expires time.Time
}

// isCorruptEverywhere reports whether a call has met damage that this node cannot repair, while no node with an intact
// state serves. It asks the members, because a healthy one may have started since the node last searched for a source.
func (s *Service) isCorruptEverywhere(err error) bool {
	if !nodeerr.IsCorrupt(err) {
		return false
	}
	cache := &s.intactNode
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if !s.cfg.Now().Before(cache.expires) {
		members, err := s.cfg.Backend.Members(context.Background()) // it has a timeout, and fails only in a shutdown
		cache.exists = err != nil || slices.ContainsFunc(members, func(m protocol.MemberStatus) bool {
			return node.IsHealthy(m.Status) && m.Status.Disk.Corruption == ""
		})
		cache.expires = s.cfg.Now().Add(intactNodeMaxAge)
	}
	return !cache.exists
}

// errCorrupt is the error of a call or an item that no node of the region can serve.
func errCorrupt(region string) *wire.Error {
	e := wire.Unavailable("", time.Second)
	e.Message = "A record that this call needs is corrupt in region " + region + ", and no node can repair it."
	e.Recommend = "Run meridian status there, and see docs/runbooks/state-corrupt.md."
	return e.With(protocol.ErrorDetails{Reason: protocol.ReasonCorrupt})
}

// RunBatch is RunLargeRead for the items or rows of a batch. A corrupt record first fails the whole run, so that the
// node learns of it and the client can try another node, or the partner. If none would do better, RunBatch repeats work,
// and ItemError then fails only the items that need such a record.
func (c *Call) RunBatch(ctx context.Context, work func() error) error {
	err := c.RunLargeRead(ctx, work)
	if !c.service.isCorruptEverywhere(err) || c.mayFailOver() {
		return err
	}
	c.failsCorruptItems = true
	return c.RunLargeRead(ctx, work)
}

// mayFailOver reports whether a client can repeat the whole call in a partner that has an intact state. Clients do that
// only after HTTP 503. They never send rows there, and a call that names another region has failed over already.
func (c *Call) mayFailOver() bool {
	return !c.Action.TakesRows && c.signedFor == "" && c.Config().Replicas.HasIntactPartner(context.Background())
}
