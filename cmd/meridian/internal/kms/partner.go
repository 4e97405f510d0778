package kms

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/api/client"
)

const (
	// partnerTimeout limits the check that the partner responds, and so the delay that a silent region causes.
	partnerTimeout = 2 * time.Second
	// partnerCheckInterval is how long the result of that check holds.
	partnerCheckInterval = 10 * time.Second
)

// Pair connects a client with its region's partner, so that questions about regional data go to both regions, and
// changes go to their home. The copies of a client share it. It is safe for concurrent use.
type Pair struct {
	// Own is the client's region, and Partner the other one. Both are empty unless the caller's settings reach the
	// partner with the same credentials.
	Own, Partner PairRegion
	// FollowsHome allows [Client.TurnTo].
	FollowsHome bool
	Warn        func(format string, args ...any)

	hasTurned   atomic.Bool // calls go to Partner
	warnMissing sync.Once

	mu         sync.Mutex
	isLookedUp bool
	unreached  []string // the result of lookUpPartner
	checked    string   // the region of the last check
	expires    time.Time
	checkErr   error
}

// PairRegion is the connection to one region of a Pair.
type PairRegion struct {
	ID           string
	Conn         *client.Client
	ConvertError func(err error, node string) error
}

// ReachesPartner reports whether the client can call its region's partner.
func (c *Client) ReachesPartner() bool { return c.Pair != nil && c.Pair.Partner.Conn != nil }

// regions returns the region that calls go to now, and the other one.
func (p *Pair) regions() (current, other PairRegion) {
	if p.hasTurned.Load() {
		return p.Partner, p.Own
	}
	return p.Own, p.Partner
}

// in returns a client that calls only the region r.
func (c Client) in(r PairRegion) *Client {
	c.Conn = r.Conn
	c.ConvertError = r.ConvertError
	c.Pair = nil
	return &c
}

// PartnerIDs returns the id of the region's partner, or nothing if it has none. If the caller may not look that up, it
// returns all regions that may be the partner.
func (c *Client) PartnerIDs(ctx context.Context) []string {
	p := c.Pair
	switch {
	case p == nil:
		return nil
	case c.ReachesPartner():
		_, other := p.regions()
		return []string{other.ID}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.isLookedUp {
		var err error
		p.unreached, err = c.WithReason("").lookUpPartner(ctx)
		p.isLookedUp = err == nil
		if err != nil {
			p.warnMissing.Do(func() {
				p.Warn("the region's partner, if it has one, is missing from the result: %v", err)
			})
		}
	}
	return slices.Clone(p.unreached)
}

func (c *Client) lookUpPartner(ctx context.Context) ([]string, error) {
	trust, err := c.Probe().Trust(ctx)
	switch {
	case IsUnknownAction(err):
		return nil, nil
	case err != nil:
		return c.OtherRegionIDs(ctx) // needs no permission
	case trust.Partner == "":
		return nil, nil
	}
	return []string{trust.Partner}, nil
}

// AskPartner calls ask with a client for the region's partner, to complete a result with the data that each region
// keeps for itself. It returns the regions whose data is missing: the partner, if the caller's settings do not reach
// it, if it does not respond, or if ask fails. It warns of the first failure.
func (c *Client) AskPartner(ctx context.Context, ask func(partner *Client) error) (missing []string) {
	if !c.ReachesPartner() {
		return c.PartnerIDs(ctx)
	}
	_, other := c.Pair.regions()
	partner := c.in(other)
	err := c.Pair.check(ctx, partner, other.ID)
	if err == nil {
		err = ask(partner)
	}
	if err == nil {
		return nil
	}
	c.Pair.warnMissing.Do(func() { c.Pair.Warn("region %s is missing from the result: %v", other.ID, err) })
	return []string{other.ID}
}

// check returns an error unless c reaches the region with this id within partnerTimeout. The question itself may take
// longer, because a region waits for its own nodes.
func (p *Pair) check(ctx context.Context, c *Client, id string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.Explain {
		_, _, err := c.RegionIDs(ctx)
		return err
	}
	if p.checked == id && time.Now().Before(p.expires) {
		return p.checkErr
	}
	limited, cancel := context.WithTimeout(ctx, partnerTimeout)
	defer cancel()
	_, info, err := c.WithReason("").RegionIDs(limited)
	switch {
	case ctx.Err() != nil: // says nothing about the region
		return ctx.Err()
	case err != nil && limited.Err() != nil:
		err = fmt.Errorf("it did not respond within %v", partnerTimeout)
	case err == nil && info.Region != id:
		err = fmt.Errorf("its endpoint belongs to region %q", info.Region)
	}
	p.checked = id
	p.expires = time.Now().Add(partnerCheckInterval)
	p.checkErr = err
	return err
}
