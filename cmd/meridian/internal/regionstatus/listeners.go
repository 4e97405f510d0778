package regionstatus

import (
	"fmt"
	"time"
)

// The warnings of this file do not change the region's state.

const (
	maxHandshakeQueueAge = 10 * time.Second
	maxPairCheckAge      = 2 * time.Minute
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
// unreachable, has just started or runs an earlier release may be checked, so it prevents the warning.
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
