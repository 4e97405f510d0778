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

func TestAddress(t *testing.T) {
	for from, want := range map[string]Owner{
		"10.0.0.1:1": "10.0.0.1/32", "[::ffff:10.0.0.1]:2": "10.0.0.1/32", "[fe80::1%eth0]:1": "fe80::/64",
		"[2001:db8:0:1:ffff::9]:1": "2001:db8:0:1::/64", "[2001:db8:0:2::]:1": "2001:db8:0:2::/64",
	} {
		if got := OwnerOfAddress(net.TCPAddrFromAddrPort(netip.MustParseAddrPort(from))); got != want {
			t.Errorf("%s: %s, want %s", from, got, want)
		}
	}
}

// fill takes one after the other for an owner, and returns how many it got.
func fill(p *Pool, owner Owner, onEvict func()) (n int) {
	for p.Acquire(new(Claim), owner, 1, onEvict) {
		n++
	}
	return n
}

func TestEachLeavesRoomForTheNext(t *testing.T) {
	p := &Pool{Size: 800}
	for i, want := range []int{700, 50, 25, 13, 6, 3, 2, 1, 0} {
		if got := fill(p, Owner(strconv.Itoa(i)), nil); got != want {
			t.Errorf("owner %d got %d, want %d", i, got, want)
		}
	}
}

func TestWhoHoldsMostGivesWayFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &Pool{Size: 800, Grace: time.Second}
		var gone []int
		claims := make([]Claim, 7)
		for i, owner := range []Owner{"some", "most", "most", "some", "most", "most", "most"} {
			p.Acquire(&claims[i], owner, 100, func() { gone = append(gone, i) })
		}
		p.Acquire(&claims[1], "most", 100, nil) // is at work
		if time.Sleep(399 * time.Millisecond); p.Acquire(new(Claim), "new", 200, nil) {
			t.Error("admitted before two fifths of the grace")
		}
		if time.Sleep(time.Millisecond); !p.Acquire(new(Claim), "new", 200, nil) || !slices.Equal(gone, []int{2}) {
			t.Errorf("gone are %v", gone)
		}
		if time.Sleep(time.Hour); p.Acquire(new(Claim), "new", 201, nil) || len(gone) != 1 {
			t.Errorf("for who would hold most, gone are %v", gone)
		}
		if !p.Acquire(new(Claim), "last", 1, nil) || !slices.Equal(gone, []int{2, 4}) {
			t.Errorf("gone are %v", gone)
		}
		if p.Acquire(&claims[2], "other", 1, nil) {
			t.Error("a claim that gave way does not hear of it")
		}
		if p.Release(&claims[2]); !p.Acquire(&claims[2], "other", 1, nil) {
			t.Error("it is not as new")
		}
	})
}

func TestBeyondItsOwnBoundAnOwnerPushesOutOnlyItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, gone := &Pool{Size: 800, MaxPerOwner: 3, Grace: time.Second}, 0
		fill(p, "other", func() { t.Error("another gave way") })
		for round := range 3 {
			if got := fill(p, "a", func() { gone++ }); got != 3 || gone != 3*round {
				t.Errorf("round %d: got %d, gone %d; want 3 and gone = %d", round, got, gone, 3*round)
			}
			time.Sleep(time.Second)
		}
	})
}

func TestWhatIsHeldMayShrinkInAFullPool(t *testing.T) {
	p, c := &Pool{Size: 800}, new(Claim)
	p.Acquire(c, "a", 100, nil)
	fill(p, "a", nil)
	fill(p, "b", nil)
	if !p.Acquire(c, "a", 100, nil) || !p.Acquire(c, "a", 99, nil) || p.Acquire(c, "a", 100, nil) || p.Used() != 650 {
		t.Errorf(`used: %d; want p.Acquire(c, "a", 100, nil) = true, p.Acquire(c, "a", 99, nil) = true, p.Acquire(c, `+
			`"a", 100, nil) = false and p.Used() = 650`, p.Used())
	}
}

func TestPoolAddsUp(t *testing.T) {
	p := &Pool{Size: 1000}
	var all sync.WaitGroup
	for seed := range uint64(8) {
		all.Go(func() {
			random, claims := rand.New(rand.NewPCG(seed, 0)), make([]Claim, 8)
			for range 2000 {
				c := &claims[random.IntN(len(claims))]
				if !p.Acquire(c, Owner(strconv.Itoa(random.IntN(5))), 1+random.IntN(300), []func(){nil, func() {}}[random.IntN(2)]) {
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
	if all.Wait(); p.used != 0 || len(p.owners) != 0 {
		t.Errorf("left: %d, of %d owners; want used = 0 and p.owners to be empty", p.used, len(p.owners))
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
