package kms

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"sync/atomic"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
)

// WithOwnHome returns a client that starts in its own region, and turns to a home independently of c. Each key of a set
// needs one, because the keys may have different homes.
func (c Client) WithOwnHome() *Client {
	c.ownTurn = new(atomic.Bool)
	return &c
}

// turn returns the flag that is set while the client's calls go to the partner.
func (c *Client) turn() *atomic.Bool { return cmp.Or(c.ownTurn, &c.Pair.hasTurned) }

// CanTurnTo reports whether the client may send changes to a region of its pair.
func (c *Client) CanTurnTo(region string) bool {
	return c.ReachesPartner() && c.Pair.FollowsHome && (region == c.Pair.Own.ID || region == c.Pair.Partner.ID)
}

// TurnTo makes the client and its copies call the home region of a change from now on, so that they also see that
// change. It does nothing unless CanTurnTo holds. It reports whether calls went to the other region until now. The
// caller must then read again any data that the change depends on.
func (c *Client) TurnTo(home string) bool {
	if !c.CanTurnTo(home) {
		return false
	}
	isPartner := home == c.Pair.Partner.ID
	hasChanged := c.turn().Swap(isPartner) != isPartner
	if hasChanged {
		c.RegionLog.forgetChecks()
		c.Pair.Warn("this change needs its home region, so the command continues in %s.", home)
	}
	return hasChanged
}

// TurnToHome turns to the home of a paired key, if the client can, and replaces k by the home's description.
func (c *Client) TurnToHome(ctx context.Context, k *Key) error {
	if !k.Pairing.IsPaired() || !c.TurnTo(k.Pairing.Home) {
		return nil
	}
	// This silence is remembered apart from that of AskPartner, whose short timeout must not stop a change.
	return c.Silent.Ask("home "+k.Pairing.Home, func() error {
		inHome, err := c.Describe(ctx, k.ID)
		if err == nil {
			*k = inHome
		}
		return err
	})
}

// RequirePrimary calls TurnToHome and then [Key.CheckPrimary].
func (c *Client) RequirePrimary(ctx context.Context, k *Key, operation string) error {
	if err := c.TurnToHome(ctx, k); err != nil {
		return err
	}
	return k.CheckPrimary(operation)
}

// HasThirdRegion reports whether a paired key also has a replica outside its pair.
func (c *Client) HasThirdRegion(ctx context.Context, k Key) bool {
	switch {
	case !k.IsShared():
		return false
	case len(k.MultiRegion.Regions) > 2:
		return true
	case k.Pairing.Home != k.Region:
		return false
	}
	// The other region is the partner, unless a takeover has removed that from the key. The region enforces its own
	// rules, so a caller who cannot look up the partner only misses advice.
	trust, err := c.Probe().Trust(ctx)
	return err == nil && !k.MultiRegion.Has(trust.Partner)
}

// sendToHome makes a call in the region that the client has turned to. If that region rejects the call and names the
// other one as the home, the call is repeated there, once. No other error is safe to repeat.
func (c *Client) sendToHome(p params, send func(*Client, params) (ResponseInfo, error)) (ResponseInfo, error) {
	if !c.ReachesPartner() || !c.Pair.FollowsHome || p.isRegional() {
		return send(c, p)
	}
	sendTo := func(r PairRegion) (ResponseInfo, error) {
		if r.ID == c.Pair.Own.ID {
			return send(c, p)
		}
		return send(c.in(r), p.withoutRegion())
	}
	current, other := c.regions()
	info, err := sendTo(current)
	rejection, isResponse := errors.AsType[*client.Error](err)
	if !isResponse || rejection.Details.HomeRegion != other.ID {
		return info, err
	}
	c.TurnTo(other.ID)
	return sendTo(other)
}

// isRegional reports whether a request would mean something else in the partner. Each region has its own alias/default.
func (p params) isRegional() bool {
	namesFirstAlias := protocol.WithoutRegion(p["KeyId"]) == protocol.FirstAlias || p["AliasName"] == protocol.FirstAlias
	return namesFirstAlias || p["Scope"] == string(ScopeRegion) || p["Local"] == "true"
}

// withoutRegion returns a copy of p that names its key as both regions do, and not by an ARN.
func (p params) withoutRegion() params {
	return maps.Clone(p).with("KeyId", protocol.WithoutRegion(p["KeyId"]))
}
