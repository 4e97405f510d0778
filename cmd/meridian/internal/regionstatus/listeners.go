package regionstatus

import (
	"fmt"
	"math"
	"time"
)

// The warnings of this file do not change the region's state.

const (
	maxHandshakeQueueAge = 10 * time.Second
	maxPairCheckAge      = 2 * time.Minute
	// Fewer misdirected changes, or a shorter series, may be one mistyped command, or a balancer that is about to return.
	minMisdirected     = 3
	minMisdirectedSpan = time.Minute
)

// addHandshakeQueues reports the members on which new connections have been waiting for a while.
func (r *Status) addHandshakeQueues(members []*member) {
	for _, m := range members {
		if m.Status == nil || m.Status.Listeners.Handshakes.Age < maxHandshakeQueueAge {
			continue
		}
		queue := m.Status.Listeners.Handshakes
		r.addProblem(runbookThrottled, fmt.Sprintf(
			"%s has had a queue of TLS handshakes for %s, now of %s. Give it more CPU, or let clients keep their connections",
			m.ID, duration(queue.Age), count(queue.Waiting, "connection", "connections")))
	}
}

// addUncheckedPair warns if a paired region expects balancers, and none checks any of its nodes. A member that is
// unreachable or has just started may be checked, so it prevents the warning.
func (r *Status) addUncheckedPair(members []*member) {
	hasProxies := false
	for _, m := range members {
		if m.Status == nil || m.Status.Listeners.PairCheckAge < maxPairCheckAge {
			return
		}
		hasProxies = hasProxies || m.Status.Listeners.HasProxies
	}
	if r.Pair == nil || !hasProxies {
		return
	}
	r.Pair.Unchecked = true
	r.addProblem(runbookUnchecked, "no node of "+r.ID+" has been asked for /readyz/pair for two minutes, so the "+
		"balancers cannot fail over to it. Check listen.ops.address, the firewall, and that each balancer has these "+
		"nodes and has not disabled the region")
}

// addMisdirectedChanges warns while the region keeps rejecting changes that belong to its partner. The warning ends
// when they have paused for a minute, or for twice their mean interval if that is longer.
func (r *Status) addMisdirectedChanges(members []*member) {
	var total int
	var firstAge time.Duration
	lastAge := time.Duration(math.MaxInt64)
	for _, m := range members {
		if m.Status != nil && m.Status.Listeners.Misdirected.Count > 0 {
			series := m.Status.Listeners.Misdirected
			total += series.Count
			firstAge = max(firstAge, series.FirstAge)
			lastAge = min(lastAge, series.LastAge)
		}
	}
	span := firstAge - lastAge
	if r.Pair == nil || total < minMisdirected || span < minMisdirectedSpan {
		return
	}
	if lastAge > max(time.Minute, 2*span/time.Duration(total-1)) {
		return
	}
	r.Pair.Misdirected = true
	r.addProblem(runbookMisdirected, fmt.Sprintf(
		"%s has rejected %d changes in the last %s, because they name %s or have their home there. If the shared "+
			"name should lead here, hand over: meridian region handover --to %[1]s. Otherwise point the name back, in "+
			"DNS or with meridian-balancer use %[4]s",
		r.ID, total, duration(firstAge), r.Pair.Partner))
}
