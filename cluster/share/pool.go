// Package share divides what a node has among those who want it: a [Pool] an amount, such as memory or connections, and a
// [Queue] time. Nobody has a fixed part. Whoever holds most gives way first.
package share

import (
	"net"
	"net/netip"
	"sync"
	"time"
)

// Owner is who something is counted for: a user, an access key of the root, or what Address returns.
type Owner string

// Address is the owner of what comes from there: an IPv4 address, or the /64 of which an IPv6 host may use any.
func Address(from net.Addr) Owner {
	at, _ := netip.ParseAddrPort(from.String()) // all that is no IP is one owner
	ip := at.Addr().Unmap()
	return Owner(netip.PrefixFrom(ip, min(ip.BitLen(), 64)).Masked().String())
}

// Admits is the rule of all sharing: may an owner who holds some of what is used take more? Seven eighths go to whoever comes.
// The rest is for those who would hold no more than is free, so that each takes half of it at the most.
func Admits(size, used, held, more int) bool {
	return used+more <= size-size/8 || held+more <= size-used
}

// Pool shares out an amount. Where it does not admit a claim, claims that can give way do: the oldest of whoever holds most.
type Pool struct {
	Size  int
	Each  int           // bounds one owner; zero: nothing does
	Grace time.Duration // for which a claim is safe from its owner's others; from who holds a tenth as much, a tenth as long

	mu      sync.Mutex
	used    int
	holders map[Owner]*holder
}

type holder struct {
	owner Owner
	held  int
	ring  Claim // of the claims that can give way; the oldest is next
}

var spareHolders = sync.Pool{New: func() any { return new(holder) }}

// Claim is a part of one pool. The zero value holds nothing.
type Claim struct {
	holder     *holder
	amount     int
	giveWay    func()
	gaveWay    bool
	since      time.Time
	prev, next *Claim
}

// Hold makes c a claim of owner to an amount above zero. If that is not admitted, or c has given way, it holds nothing.
//
// If giveWay is not nil, the pool may take the claim back and call it. It must neither wait nor use the pool.
func (p *Pool) Hold(c *Claim, owner Owner, amount int, giveWay func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	h := c.holder
	more := amount - c.amount
	if h != nil && h.owner == owner && (more <= 0 || p.Each == 0 && Admits(p.Size, p.used, h.held, more)) {
		p.empty(c) // as most calls do: the map is spared
	} else if p.remove(c); !c.gaveWay && p.makeRoom(owner, amount) {
		h = p.holder(owner)
	} else {
		return false
	}
	c.holder = h
	c.amount = amount
	c.giveWay = giveWay
	h.held = h.held + amount
	p.used = p.used + amount
	if giveWay != nil {
		c.since = time.Now()
		c.prev = h.ring.prev
		c.next = &h.ring
		c.prev.next, c.next.prev = c, c
	}
	return true
}

// Release gives back what c holds, and makes it as new.
func (p *Pool) Release(c *Claim) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.remove(c)
	c.gaveWay = false
}

// Used is what all claims hold.
func (p *Pool) Used() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.used
}

func (p *Pool) holder(owner Owner) *holder {
	h := p.holders[owner]
	if h == nil {
		if p.holders == nil {
			p.holders = map[Owner]*holder{}
		}
		h = spareHolders.Get().(*holder)
		h.owner, h.ring.prev, h.ring.next, p.holders[owner] = owner, &h.ring, &h.ring, h
	}
	return h
}

func (p *Pool) remove(c *Claim) {
	if h := c.holder; h != nil {
		p.empty(c)
		if h.held == 0 {
			delete(p.holders, h.owner)
			spareHolders.Put(h)
		}
	}
}

func (p *Pool) empty(c *Claim) {
	if c.giveWay != nil {
		c.prev.next, c.next.prev = c.next, c.prev
	}
	c.holder.held = c.holder.held - c.amount
	p.used = p.used - c.amount
	*c = Claim{}
}

func (p *Pool) makeRoom(owner Owner, more int) bool {
	for {
		held := 0
		if h := p.holders[owner]; h != nil {
			held = h.held
		}
		beyondOwn := p.Each > 0 && held+more > p.Each
		if !beyondOwn && Admits(p.Size, p.used, held, more) {
			return true
		}
		c := p.firstToGo(owner, held+more, beyondOwn)
		if c == nil {
			return false
		}
		c.giveWay()
		p.remove(c)
		c.gaveWay = true
	}
}

// firstToGo finds the claim that gives way to an owner who wants to hold so much: its own, or of one who holds at least that.
func (p *Pool) firstToGo(owner Owner, wants int, ownOnly bool) (first *Claim) {
	now := time.Now()
	for _, h := range p.holders {
		c := h.ring.next
		grace := time.Duration(float64(p.Grace) * min(1, float64(wants)/float64(h.held)))
		may := h.owner == owner || !ownOnly && h.held >= wants
		if may && c != &h.ring && now.Sub(c.since) >= grace && (first == nil || h.held > first.holder.held) {
			first = c
		}
	}
	return first
}
