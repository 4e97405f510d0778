package kms

import (
	"context"
	"slices"
	"sync"

	"meridian/cluster/api/client"
)

// RegionLog records the regions that respond to one command, by the ids in their responses. The caller's settings
// cannot say where a change is made: an endpoint may lead anywhere, and a change may go to its home. The clients of a
// command share the log. It is safe for concurrent use, and a nil log records nothing.
type RegionLog struct {
	mu      sync.Mutex
	latest  map[*client.Client]string // the region of each connection's latest response
	written []string                  // the regions that have accepted a write
	checked []string                  // the regions that have accepted the dry run of a write
}

// locked calls use while it holds the lock, unless l is nil.
func (l *RegionLog) locked(use func()) {
	if l != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		use()
	}
}

func (l *RegionLog) addResponse(conn *client.Client, region string) {
	if region == "" {
		return
	}
	l.locked(func() {
		if l.latest == nil {
			l.latest = map[*client.Client]string{}
		}
		l.latest[conn] = region
	})
}

// addWrite records the write or check that c has just sent, unless err says that it failed.
func (l *RegionLog) addWrite(c *Client, err error) {
	if ignorePassedDryRun(err) != nil {
		return
	}
	l.locked(func() {
		regions := &l.written
		if c.checksOnly || isPassedDryRun(err) {
			regions = &l.checked
		}
		if region := l.latest[c.Conn]; region != "" && !slices.Contains(*regions, region) {
			*regions = append(*regions, region)
		}
	})
}

// forgetChecks is for a turn to a change's home: the other region passes the check, but would not make the change.
func (l *RegionLog) forgetChecks() { l.locked(func() { l.checked = nil }) }

// Writes returns the regions that have accepted a write, and those that have accepted the dry run of a write.
func (l *RegionLog) Writes() (written, checked []string) {
	l.locked(func() {
		written = slices.Clone(l.written)
		checked = slices.Clone(l.checked)
	})
	return written, checked
}

// LatestRegion returns the region that last responded at the endpoints to which the client's calls go now, or "".
func (c *Client) LatestRegion() (region string) {
	conn := c.Conn
	if c.ReachesPartner() && c.Pair.FollowsHome && c.turn().Load() {
		conn = c.Pair.Partner.Conn
	}
	c.RegionLog.locked(func() { region = c.RegionLog.latest[conn] })
	return region
}

// ActingRegion is like LatestRegion, but asks the region if it has not responded yet. That needs no permission. The
// result is "" for a service other than Meridian.
func (c *Client) ActingRegion(ctx context.Context) (string, error) {
	if region := c.LatestRegion(); region != "" {
		return region, nil
	}
	_, info, err := c.WithReason("").RegionIDs(ctx)
	return info.Region, err
}
