package fairshare

import (
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestOwnerIsTheIPv4AddressOrTheIPv6Prefix(t *testing.T) {
	for from, want := range map[string]Owner{
		"10.0.0.1:1": "10.0.0.1/32", "[::ffff:10.0.0.1]:2": "10.0.0.1/32", "[fe80::1%eth0]:1": "fe80::/64",
		"[2001:db8:0:1:ffff::9]:1": "2001:db8:0:1::/64", "[2001:db8:0:2::]:1": "2001:db8:0:2::/64",
	} {
		if got := OwnerOfAddress(net.TCPAddrFromAddrPort(netip.MustParseAddrPort(from))); got != want {
			t.Errorf("%s: %s, want %s", from, got, want)
		}
	}
}

// fill acquires one unit at a time for an owner until the pool rejects it, and returns how many it got.
func fill(p *Pool, owner Owner, onEvict func()) (n int) {
	for p.Acquire(new(Claim), owner, 1, onEvict) {
		n++
	}
	return n
}

// Each owner in turn takes all that it can get. The first gets seven eighths of the pool, and each later one about half
// of what is left.
func TestEachOwnerLeavesCapacityForTheNext(t *testing.T) {
	p := &Pool{Size: 800}
	for i, want := range []int{700, 50, 25, 13, 6, 3, 2, 1, 0} {
		if got := fill(p, Owner(strconv.Itoa(i)), nil); got != want {
			t.Errorf("owner %d got %d, want %d", i, got, want)
		}
	}
}

// Owners reserve units of a shared pool as claims. Here the pool has no room for a new owner's request. After a grace
// period, it makes room by evicting the oldest evictable claim of the owner that holds the most. It rejects the request
// if the requester would itself become the largest owner. At the start, the owners "small" and "large" hold 200 and 500
// units.
func TestLargestOwnerLosesItsOldestClaimFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &Pool{Size: 800, Grace: time.Second}
		var evicted []int
		wantEvicted := func(want ...int) {
			t.Helper()
			if !slices.Equal(evicted, want) {
				t.Errorf("the evicted claims are %v, want %v", evicted, want)
			}
		}
		claims := make([]Claim, 7)
		for i, owner := range []Owner{"small", "large", "large", "small", "large", "large", "large"} {
			p.Acquire(&claims[i], owner, 100, func() { evicted = append(evicted, i) })
		}
		p.Acquire(&claims[1], "large", 100, nil) // Acquiring a claim again without a callback protects it from eviction.

		// The grace period is scaled by the ratio of the request to the largest owner's holding. The new owner asks for 200
		// units, and "large" holds 500, so the wait is two fifths of the one-second period.
		time.Sleep(399 * time.Millisecond)
		if p.Acquire(new(Claim), "new", 200, nil) {
			t.Error("a new owner was admitted before the grace period ended")
		}
		time.Sleep(time.Millisecond)
		if !p.Acquire(new(Claim), "new", 200, nil) {
			t.Error("a new owner was rejected after the grace period")
		}
		wantEvicted(2)

		// With 201 more units, the owner "new" would hold more than the 400 of "large", so it is rejected. A small request
		// from another owner succeeds, and evicts the next claim of "large".
		time.Sleep(time.Hour)
		if p.Acquire(new(Claim), "new", 201, nil) {
			t.Error("an owner was admitted although it would become the largest")
		}
		wantEvicted(2)
		if !p.Acquire(new(Claim), "last", 1, nil) {
			t.Error("a request for one unit was rejected")
		}
		wantEvicted(2, 4)

		// An evicted claim can be used again only after its Release.
		if p.Acquire(&claims[2], "other", 1, nil) {
			t.Error("an evicted claim was reused without a Release")
		}
		p.Release(&claims[2])
		if !p.Acquire(&claims[2], "other", 1, nil) {
			t.Error("an evicted claim cannot be reused after its Release")
		}
	})
}

// An owner holds three claims on the pool, which is the maximum per owner. Each time the pool's grace period has
// passed, the owner can acquire three more. These evict its own earlier claims, and never another owner's.
func TestOwnerAtItsLimitEvictsOnlyItsOwnClaims(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &Pool{Size: 800, MaxPerOwner: 3, Grace: time.Second}
		evicted := 0
		fill(p, "other", func() { t.Error("another owner's claim was evicted") })
		for round := range 3 {
			if got := fill(p, "a", func() { evicted++ }); got != 3 || evicted != 3*round {
				t.Errorf("round %d: got %d claims after %d evictions; want 3 after %d", round, got, evicted, 3*round)
			}
			time.Sleep(time.Second)
		}
	})
}

// Owner "a" holds 700 units, and owner "b" holds 50. One claim of owner "a" has 100 units. That claim may keep its size
// or shrink to 99, but not grow back to 100. The failed attempt to grow releases the whole claim, which leaves 650
// units in use.
func TestClaimInAFullPoolMayShrinkButNotGrow(t *testing.T) {
	p, c := &Pool{Size: 800}, new(Claim)
	p.Acquire(c, "a", 100, nil)
	fill(p, "a", nil)
	fill(p, "b", nil)
	for _, step := range []struct {
		amount int
		want   bool
	}{{100, true}, {99, true}, {100, false}} {
		if got := p.Acquire(c, "a", step.amount, nil); got != step.want {
			t.Errorf("resizing the claim to %d returned %v, want %v", step.amount, got, step.want)
		}
	}
	if got := p.Used(); got != 650 {
		t.Errorf("%d units are used; want 650, because a rejected claim holds nothing", got)
	}
}

func TestConcurrentClaimsNeverExceedThePoolAndLeakNothing(t *testing.T) {
	p := &Pool{Size: 1000}
	var all sync.WaitGroup
	for seed := range uint64(8) {
		all.Go(func() {
			random, claims := rand.New(rand.NewPCG(seed, 0)), make([]Claim, 8)
			for range 2000 {
				c := &claims[random.IntN(len(claims))]
				owner := Owner(strconv.Itoa(random.IntN(5)))
				amount := 1 + random.IntN(300)
				onEvict := []func(){nil, func() {}}[random.IntN(2)]
				if !p.Acquire(c, owner, amount, onEvict) {
					p.Release(c)
				}
				if used := p.Used(); used > p.Size {
					t.Errorf("used: %d; want at most %d", used, p.Size)
				}
			}
			for i := range claims {
				p.Release(&claims[i])
			}
		})
	}
	all.Wait()
	if p.used != 0 || len(p.owners) != 0 {
		t.Errorf("%d units and %d owners are left; want none", p.used, len(p.owners))
	}
}

func BenchmarkHold(b *testing.B) {
	for _, owners := range []int{1000, 10_000} {
		b.Run(strconv.Itoa(owners), func(b *testing.B) {
			p, c := &Pool{Size: 2 * owners}, new(Claim)
			for i := range owners {
				p.Acquire(new(Claim), Owner(strconv.Itoa(i)), 1, func() {})
			}
			for b.Loop() {
				p.Acquire(c, "a", 1, func() {})
				p.Release(c)
			}
		})
	}
}
