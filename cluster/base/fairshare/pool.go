// Package fairshare implements fair sharing of a node's resources among clients. A [Pool] shares an amount, such as memory
// or connections, and a [Queue] shares processing time. No [Owner] has a fixed quota: when a resource runs short, the
// owner that uses the most is limited or evicted first.
//
// A resource is short when less than an eighth of it is free. An owner then gets at most about half of the rest (see
// [Admits]). If that is not enough, the largest holder loses an evictable claim. In the API server, that is an idle
// connection, an incomplete request or an unread response. Running work is never evicted.
package fairshare

import (
	"net"
	"net/netip"
	"sync"
	"time"
)

// Owner identifies the client that usage is charged to: a user, a root access key, or the result of OwnerOfAddress.
type Owner string

// OwnerOfAddress returns the owner for a remote address: the IPv4 address, or the /64 prefix for IPv6, because one host
// may use any address in it.
func OwnerOfAddress(from net.Addr) Owner {
	addrPort, _ := netip.ParseAddrPort(from.String()) // all non-IP addresses share one owner
	ip := addrPort.Addr().Unmap()
	return Owner(netip.PrefixFrom(ip, min(ip.BitLen(), 64)).Masked().String())
}

// Admits is the fairness rule of this package. Given a resource's size and total usage, it reports whether an owner
// that holds held units may take more units.
//
// The first seven eighths are first come, first served. Beyond that, an owner may hold no more in total than is
// currently free, so that repeated small requests take at most about half of the remainder.
func Admits(size, used, held, more int) bool {
	return used+more <= Unreserved(size) || held+more <= size-used
}

// Unreserved returns the part of a resource that Admits grants first come, first served.
func Unreserved(size int) int { return size - size/8 }

// Pool shares a fixed amount among owners. If Admits rejects a request, the pool evicts evictable claims, starting with
// the oldest claim of the owner that holds the most. It is safe for concurrent use.
type Pool struct {
	Size        int
	MaxPerOwner int // zero means no limit per owner
	// Grace is how long a new claim is protected from eviction by its own owner. It shrinks in proportion for a smaller
	// requester: against an owner that would hold a tenth as much, it is a tenth as long.
	Grace time.Duration

	mu     sync.Mutex
	used   int
	owners map[Owner]*ownerUsage
}

// ownerUsage is the part of a pool that one owner holds.
type ownerUsage struct {
	owner Owner
	held  int
	ring  Claim // sentinel of the circular list of evictable claims; ring.next is the oldest
}

var usagePool = sync.Pool{New: func() any { return new(ownerUsage) }}

// Claim is an amount held in one pool. The zero value holds nothing.
type Claim struct {
	usage      *ownerUsage
	amount     int
	onEvict    func()
	evicted    bool
	since      time.Time
	prev, next *Claim
}

// Acquire sets c to hold amount, which must be positive, for owner. It replaces any amount that c held before, and may
// evict other claims to make room. If the amount is not admitted, or c was evicted and has not been released since, it
// returns false and c holds nothing.
//
// If onEvict is not nil, the claim is evictable, counts as new again, and the pool calls onEvict when it evicts it.
// onEvict must neither block nor use the pool.
func (p *Pool) Acquire(c *Claim, owner Owner, amount int, onEvict func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	usage := c.usage
	more := amount - c.amount
	sameOwner := usage != nil && usage.owner == owner
	if sameOwner && (more <= 0 || p.MaxPerOwner == 0 && Admits(p.Size, p.used, usage.held, more)) {
		p.resetClaim(c) // the common case, which avoids the map
	} else {
		p.remove(c)
		if c.evicted || !p.evictFor(owner, amount) {
			return false
		}
		usage = p.usageOf(owner)
	}
	c.usage = usage
	c.amount = amount
	c.onEvict = onEvict
	usage.held += amount
	p.used += amount
	if onEvict != nil {
		c.since = time.Now()
		c.prev = usage.ring.prev
		c.next = &usage.ring
		c.prev.next = c
		c.next.prev = c
	}
	return true
}

// Release returns c's amount to the pool and resets c, so that it can be used again even after an eviction.
func (p *Pool) Release(c *Claim) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.remove(c)
	c.evicted = false
}

// Used returns the total amount that is held.
func (p *Pool) Used() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.used
}

// usageOf returns the usage record of an owner, and creates it if necessary.
func (p *Pool) usageOf(owner Owner) *ownerUsage {
	usage := p.owners[owner]
	if usage == nil {
		if p.owners == nil {
			p.owners = map[Owner]*ownerUsage{}
		}
		usage = usagePool.Get().(*ownerUsage)
		usage.owner = owner
		usage.ring.prev = &usage.ring
		usage.ring.next = &usage.ring
		p.owners[owner] = usage
	}
	return usage
}

// remove releases c, if it holds anything, and drops its owner's record if the owner holds nothing else.
func (p *Pool) remove(c *Claim) {
	if usage := c.usage; usage != nil {
		p.resetClaim(c)
		if usage.held == 0 {
			delete(p.owners, usage.owner)
			usagePool.Put(usage)
		}
	}
}

// resetClaim subtracts c's amount, unlinks c and zeroes it. It keeps the owner's record.
func (p *Pool) resetClaim(c *Claim) {
	if c.onEvict != nil {
		c.prev.next = c.next
		c.next.prev = c.prev
	}
	c.usage.held -= c.amount
	p.used -= c.amount
	*c = Claim{}
}

// evictFor evicts claims until owner may take more units, and reports whether that succeeded. The evictions stand even
// if it fails. The caller holds mu.
func (p *Pool) evictFor(owner Owner, more int) bool {
	for {
		held := 0
		if usage := p.owners[owner]; usage != nil {
			held = usage.held
		}
		overOwnerLimit := p.MaxPerOwner > 0 && held+more > p.MaxPerOwner
		if !overOwnerLimit && Admits(p.Size, p.used, held, more) {
			return true
		}
		c := p.pickVictim(owner, held+more, overOwnerLimit)
		if c == nil {
			return false
		}
		c.onEvict()
		p.remove(c)
		c.evicted = true
	}
}

// pickVictim returns the claim to evict for an owner that wants to hold wants units in total, or nil if there is none.
// The candidates are the oldest evictable claim of that owner and, unless ownOnly is set, of each owner that holds at
// least wants. Among the candidates past their grace period, it picks the one whose owner holds the most.
func (p *Pool) pickVictim(owner Owner, wants int, ownOnly bool) (victim *Claim) {
	now := time.Now()
	for _, usage := range p.owners {
		c := usage.ring.next
		grace := time.Duration(float64(p.Grace) * min(1, float64(wants)/float64(usage.held)))
		eligible := usage.owner == owner || !ownOnly && usage.held >= wants
		evictable := c != &usage.ring && now.Sub(c.since) >= grace
		if eligible && evictable && (victim == nil || usage.held > victim.usage.held) {
			victim = c
		}
	}
	return victim
}
