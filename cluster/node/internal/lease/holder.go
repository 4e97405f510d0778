package lease

import "time"

// grant lets this server serve reads until end, on its own clock, from a view at index minView or later.
type grant struct {
	end     Instant
	minView uint64
}

// sentRenewal remembers when a renewal was sent.
type sentRenewal struct {
	seq uint64
	at  Instant
}

// lastGrant records when this server last accepted a grant of a term.
type lastGrant struct {
	term uint64
	at   Instant
}

// emptyGrantRetry is how soon a node asks again after a grant of length 0.
const emptyGrantRetry = 5 * time.Millisecond

// minRenewalsPerGrant makes a server renew in time when its leader grants shorter leases than the server itself would.
const minRenewalsPerGrant = 4

// MayServe reports whether a response computed from a view at this index may be sent now: some unexpired grant must
// cover the view (rule 8). Call it after the work, just before responding. It takes no lock unless the clocks have
// jumped, in which case it drops all grants.
func (n *Node) MayServe(view uint64) bool {
	now := n.cfg.Clock.Boot()
	if n.clocksJumped(now) {
		n.mu.Lock()
		n.checkClocks(now)
		n.mu.Unlock()
		return false
	}
	for _, g := range *n.grants.Load() {
		if now < g.end && view >= g.minView {
			return true
		}
	}
	return false
}

// CoversView reports whether some grant allows serving from a view at this index. It does not read the clock, so that
// grant may have expired.
func (n *Node) CoversView(view uint64) bool {
	for _, g := range *n.grants.Load() {
		if view >= g.minView {
			return true
		}
	}
	return false
}

// Live reports whether some grant has not expired. If MayServe is false and Live is true, a newer view may be served.
func (n *Node) Live() bool { return n.Expiry() > n.cfg.Clock.Boot() }

// Expiry returns when the last grant expires, or Never if there is none.
func (n *Node) Expiry() Instant {
	end := Never
	for _, g := range *n.grants.Load() {
		end = max(end, g.end)
	}
	return end
}

// MinView returns the lowest index of a view that may be served now. ok is false if no grant is live.
func (n *Node) MinView() (view uint64, ok bool) {
	now := n.cfg.Clock.Boot()
	for _, g := range *n.grants.Load() {
		if now < g.end && (!ok || g.minView < view) {
			view = g.minView
			ok = true
		}
	}
	return view, ok
}

// RenewNow makes the next renewal due immediately. The owner calls it when the leader changes.
func (n *Node) RenewNow() {
	n.mu.Lock()
	n.renewAt = n.cfg.Clock.Boot()
	n.mu.Unlock()
}

// NextRenewal returns when Renew is next due. After a change of term, it is due immediately.
func (n *Node) NextRenewal() Instant {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cfg.Raft.Term() != n.lastTerm {
		return min(n.renewAt, n.cfg.Clock.Boot())
	}
	return n.renewAt
}

// Renew composes a renewal for the leader and schedules the next one. A lease that results from it is counted from this
// call, so it may end early but never late (rule 3). The owner sends the renewal once, or calls SelfGrant instead if
// this server is the leader. After Leave, ok is false.
func (n *Node) Renew() (m Renew, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	term := n.cfg.Raft.Term()
	now := n.cfg.Clock.Boot()
	n.checkClocks(now)
	n.lastTerm = term
	n.renewAt = now + n.cfg.Renewal
	if n.stopped {
		return Renew{}, false
	}
	n.seq++
	n.outstanding[n.seq%uint64(len(n.outstanding))] = sentRenewal{n.seq, now}
	return Renew{
		Term:    term,
		Name:    Name{n.cfg.Start, n.seq},
		Applied: n.cfg.Machine.Index(),
		Echo:    n.echo,
		Age:     now - n.lastActiveBefore(term),
	}, true
}

// lastActiveBefore returns the latest time at which this server accepted a grant of a term below the given one, acted
// as leader, or started (rule 12).
func (n *Node) lastActiveBefore(term uint64) Instant {
	at := max(n.started, n.lastLed)
	for _, h := range n.lastGrants {
		if h.term < term {
			at = max(at, h.at)
		}
	}
	return at
}

// OnGrant handles a grant from the leader. It keeps the leader's timestamp to echo and, if the grant has a length,
// holds it from the time when the matching renewal was sent. A short grant makes the next renewal due earlier.
// OnGrant ignores a grant from any term but the current one (rule 4), and one for an earlier process.
func (n *Node) OnGrant(g Grant) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if g.Term != n.cfg.Raft.Term() || g.Name.Start != n.cfg.Start || n.stopped {
		return
	}
	now := n.cfg.Clock.Boot()
	n.checkClocks(now)
	if g.Term > n.echo.Term || g.Term == n.echo.Term && g.Sent > n.echo.Sent {
		n.echo = Echo{g.Term, g.Sent}
		if g.Term > n.lastGrants[0].term {
			n.lastGrants[1] = n.lastGrants[0]
			n.lastGrants[0].term = g.Term
		}
		n.lastGrants[0].at = now
	}
	if g.Length <= 0 {
		n.renewAt = min(n.renewAt, now+emptyGrantRetry)
		return
	}
	sent := n.outstanding[g.Name.Seq%uint64(len(n.outstanding))]
	if sent.seq != g.Name.Seq || sent.seq == 0 {
		return
	}
	n.addGrant(now, grant{sent.at + g.Length, g.MinView})
	n.renewAt = min(n.renewAt, now+g.Length/minRenewalsPerGrant)
}

// addGrant adds g to the held grants unless one of them is at least as good, and drops those that have expired or that
// g makes redundant. The caller holds mu.
func (n *Node) addGrant(now Instant, g grant) {
	old := *n.grants.Load()
	live := make([]grant, 0, len(old)+1)
	for _, o := range old {
		if o.end >= g.end && o.minView <= g.minView {
			return
		}
		if o.end > now && (o.end > g.end || o.minView < g.minView) {
			live = append(live, o)
		}
	}
	live = append(live, g)
	n.grants.Store(&live)
}

// dropGrants forgets all grants, and the renewals that could still bring some.
// The caller holds mu.
func (n *Node) dropGrants() {
	n.grants.Store(&[]grant{})
	n.outstanding = [16]sentRenewal{}
}
