package auth

import (
	"time"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/base/fairshare"
	"meridian/cluster/protocol"
)

// nonceSetting is the setting from which both limits on nonces derive.
const nonceSetting = "limits.nonces_per_key"

// checkLimits returns nonceFresh if an owner may add a nonce at the given Unix second. g.mu must be held.
func (g *Nonces) checkLimits(ownerCount *nonceCount, now int64) nonceResult {
	switch held := ownerCount.live(now); {
	case !fairshare.Admits(g.Total, g.total.live(now), held, 1):
		return nonceNodeFull
	case held >= g.PerKey:
		return nonceOwnerFull
	}
	return nonceFresh
}

// timeUntilAdmitted returns how long an owner at a limit must wait until enough nonces have expired. On a nearly full
// node, other owners can take the freed space first.
func (g *Nonces) timeUntilAdmitted(owner string, now time.Time) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	ownerCount := g.countFor(owner)
	epoch := now.Unix() / epochSeconds
	for range nonceEpochs {
		epoch++
		if g.checkLimits(ownerCount, epoch*epochSeconds) == nonceFresh {
			break
		}
	}
	return time.Unix(epoch*epochSeconds, 0).Sub(now)
}

// limitError returns the error for an owner that has reached a limit.
func (g *Nonces) limitError(owner, cause string, now time.Time) *wire.Error {
	e := wire.Throttled(cause+" ("+nonceSetting+")", g.timeUntilAdmitted(owner, now))
	e.Recommend = "Send the request to another node, use batches, or raise the setting."
	return e.With(protocol.ErrorDetails{Reason: protocol.ReasonNonceLimit})
}

// Usage returns the limit that is closer to throttling a caller: the busiest owner's, or the node's. It names no owner,
// because a node's status needs no credentials.
func (g *Nonces) Usage(now time.Time) protocol.LimitUsage {
	g.mu.Lock()
	defer g.mu.Unlock()
	busiest := protocol.LimitUsage{Resource: "nonces of one user", Setting: nonceSetting, Max: uint64(g.PerKey)}
	for _, count := range g.byOwner {
		busiest.Used = max(busiest.Used, uint64(count.live(now.Unix())))
	}
	all := protocol.LimitUsage{
		Resource: "nonces of all users", Setting: nonceSetting,
		Used: uint64(g.total.live(now.Unix())), Max: uint64(fairshare.Unreserved(g.Total)),
	}
	if all.Used*busiest.Max > busiest.Used*all.Max {
		return all
	}
	return busiest
}
