package simulation

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"meridian/cluster/membership/joinsecret"
	"meridian/cluster/protocol"
	"meridian/store"
)

var allStarts = flag.Bool("simulation.starts", false,
	"try each fault at each step of a start, and many random schedules")

// startSteps is the number of steps that three hosts take to form a region. Each host takes three, and the leader adds
// two nodes and promotes both to voters.
const startSteps = 13

// Three empty hosts run `meridian start`. None may serve until the third has started. When the first one serves, the
// region must already have three voters and its first key.
func TestStartFormsARegion(t *testing.T) {
	simulateStart(t, 3, func(f *fleet) {
		f.startHosts(f.hosts[:2]...)
		f.hosts[0].awaitWaiting("cannot reach h3:1")
		f.checkNoneServes()
		f.startHosts(f.hosts[2])
		f.await("a host serves", f.hasServed)
		// The simulated clock has not advanced since the first host began to serve. So the voters, steps and key that are
		// checked below were already in place at that moment.
		first := f.hosts[0].node.open.Load()
		voters := slices.DeleteFunc(first.Status().Peers, func(p protocol.Peer) bool { return !p.Voter })
		if len(voters) != 3 || len(f.steps) != startSteps {
			f.Errorf("the region serves with the voters %v, after the steps %q; want 3 voters and %v steps",
				voters, f.steps, startSteps)
		}
		f.checkFirstKey()
		f.awaitRegion(f.hosts...)
		for _, h := range f.hosts {
			if h.countReasons("delete the data")+h.countReasons("meridian recover") > 0 {
				f.Errorf("%s got advice for a lost quorum: %q", h.name, h.reasons)
			}
		}
	})
}

// checkFirstKey checks that the region has the key that `meridian start` creates, and otherwise only the keys that the
// test has created.
func (f *fleet) checkFirstKey() {
	f.Helper()
	f.must(f.hosts[0].node.open.Load().Read(f.Context(), func(v *store.View) error {
		if keys := int(v.Totals().Keys); keys != 1+len(f.keys) {
			return fmt.Errorf("the region has %d keys; want %d", keys, 1+len(f.keys))
		}
		_, err := v.Alias(protocol.FirstAlias)
		return err
	}))
}

// If one or five hosts form a region, all of them become voters. If two do, the second stays a non-voter until a third
// joins.
func TestStartWithOtherNumbersOfHosts(t *testing.T) {
	for _, hosts := range []int{1, 5} {
		t.Run(fmt.Sprint(hosts), func(t *testing.T) {
			simulateStart(t, hosts, func(f *fleet) {
				f.startHosts(f.hosts...)
				f.awaitRegion(f.hosts...)
			})
		})
	}
	t.Run("2", func(t *testing.T) {
		simulateStart(t, 2, func(f *fleet) {
			f.startHosts(f.hosts...)
			f.await("h2 serves as a non-voter", f.hosts[1].isServing)
			f.startHosts(f.addHost("h3"))
			f.awaitRegion(f.hosts...)
		})
	})
}

// Three hosts are forming a region when all are killed, or one loses its volume. The region must still form. If it gets
// stuck before it has ever served, the test follows the printed advice, and wipes all hosts.
//
// By default, each fault is tried after every sixth step of the region's formation. With -simulation.starts, it is
// tried after every step.
func TestStartWithAFaultAtEveryStep(t *testing.T) {
	for i, fault := range []struct {
		name string
		do   func(*fleet)
	}{
		{"all killed", func(f *fleet) { f.killHosts(f.hosts...) }},
		{"founder wiped", func(f *fleet) { f.wipe(f.hosts[0]) }},
		{"a joiner wiped", func(f *fleet) { f.wipe(f.hosts[1]) }},
	} {
		for step := 1; step <= startSteps; step++ {
			if !*allStarts && step%6 != i {
				continue
			}
			t.Run(fmt.Sprint(fault.name, " after step ", step), func(t *testing.T) {
				simulateStart(t, 3, func(f *fleet) {
					heal := f.stopAtStep(step)
					fault.do(f)
					heal()
					f.startHosts(f.hosts...)
					f.startOverIfStuck()
					f.awaitRegion(f.hosts...)
					f.checkFirstKey()
				})
			})
		}
	}
}

// stopAtStep starts all hosts, and returns once they have taken the given number of steps to form the region. The
// leader would run straight on to its next step, so stopAtStep cuts it off from the others. The returned function ends
// that partition.
func (f *fleet) stopAtStep(step int) (heal func()) {
	heal = func() {}
	f.beforeSteps(func(leader, name string) {
		f.recordStep(leader + " " + name)
		f.locked(func() {
			if len(f.steps) == step {
				heal = f.hosts[0].partition(f.hosts[1:]...)
			}
		})
	})
	f.startHosts(f.hosts...)
	f.await(fmt.Sprint("step ", step), func() (reached bool) {
		f.locked(func() { reached = len(f.steps) >= step })
		return reached
	})
	f.beforeSteps(nil)
	return heal
}

// startOverIfStuck handles a region that cannot finish forming, because a voter has lost its data. It waits for the
// message that advises starting over, and then wipes and restarts all hosts.
func (f *fleet) startOverIfStuck() {
	f.Helper()
	for end := time.Now().Add(severalElections); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if f.hasServed() {
			return
		}
	}
	i := slices.IndexFunc(f.hosts, func(h *host) (empty bool) {
		f.locked(func() { empty = h.node == nil && h.volume > 1 })
		return empty
	})
	if i < 0 {
		return
	}
	f.hosts[i].awaitWaiting("If the region has never served")
	f.wipe(f.hosts...)
	f.startHosts(f.hosts...)
}

// Hosts repeatedly restart with an empty volume. Each time, the host must join as a new voter that replaces its former
// node. The new node's id is the host's name with the next numeric suffix, such as h1-2.
func TestStartReplacesALostVolumeAnyNumberOfTimes(t *testing.T) {
	simulateStart(t, 3, func(f *fleet) {
		f.startHosts(f.hosts...)
		f.awaitRegion(f.hosts...)
		for i, lost := range []struct {
			host int
			id   string
		}{{0, "h1-2"}, {0, "h1-3"}, {1, "h2-2"}, {0, "h1-4"}} {
			h := f.hosts[lost.host]
			f.wipe(h)
			// In the last round, the host also gets a new address. The region must then find the node to replace by the
			// host's name alone.
			if i == 3 {
				h.address = "h1-moved:1"
				h.peers = f.addresses()
			}
			f.startHosts(h)
			f.awaitRegion(f.hosts...)
			if h.node.id != lost.id {
				f.Errorf("the new node is %s; want %s", h.node.id, lost.id)
			}
		}
	})
}

// The first host loses its volume while it cannot reach the only host that still has the region's data. It must wait,
// instead of bootstrapping a second region.
func TestStartDoesNotFoundBehindAPartition(t *testing.T) {
	simulateStart(t, 3, func(f *fleet) {
		h1, h2, h3 := f.hosts[0], f.hosts[1], f.hosts[2]
		f.startHosts(f.hosts...)
		f.awaitRegion(f.hosts...)
		heal := h3.partition(h1, h2)
		f.wipe(h1, h2)
		f.startHosts(h1, h2)
		time.Sleep(severalElections)
		h1.awaitWaiting("cannot reach h3:1")
		// Host h3 becomes reachable again, but has no quorum. Host h1 must then advise "meridian recover", and must print
		// only once why it cannot join.
		heal()
		const noLeader = "h3 cannot accept a join now (it cannot reach a leader)"
		h1.awaitWaiting(noLeader)
		h1.awaitWaiting("meridian recover")
		time.Sleep(2 * severalElections)
		if h1.countReasons("h3 cannot accept") != 1 {
			f.Errorf("h1 did not print the reason once: %q", h1.reasons)
		}
		// After a restart, host h3 waits for a quorum of voters. Host h1 must still advise "meridian recover".
		f.killHosts(h3)
		f.startHosts(h3)
		h1.awaitWaiting("too few voters respond")
		h1.awaitWaiting("meridian recover")
	})
}

// The bootstrapping host is cut off before any other has joined, and then loses its volume. It must not have served by
// then, because its writes would be lost.
func TestStartDoesNotServeBeforeAllHaveJoined(t *testing.T) {
	simulateStart(t, 3, func(f *fleet) {
		f.stopAtStep(1)
		heal := f.hosts[0].partition(f.hosts[1:]...)
		f.checkNoneServes()
		f.hosts[0].awaitWaiting("h2:1 and h3:1")
		f.wipe(f.hosts[0])
		heal()
		f.startHosts(f.hosts...)
		f.awaitRegion(f.hosts...)
	})
}

// One host has the wrong join secret: first while the region forms, and again after it has lost its volume. Each time
// it must wait, say why, and join once it has the right secret. The region must not serve before all three hosts have
// joined.
func TestStartWithAWrongSecret(t *testing.T) {
	for _, wrong := range []int{0, 2} {
		t.Run(fmt.Sprint("h", wrong+1), func(t *testing.T) {
			simulateStart(t, 3, func(f *fleet) {
				h := f.hosts[wrong]
				restartWith := func(secret joinsecret.Secret) {
					f.wipe(h)
					h.setWaiting("")
					h.secret = secret
					f.startHosts(f.hosts...)
				}
				restartWith(f.newSecret())
				h.awaitWaiting("does not have this join secret")
				f.hosts[1].awaitWaiting(h.address + " does not have this join secret")
				f.checkNoneServes()
				restartWith(f.secret)
				f.awaitRegion(f.hosts...)

				restartWith(f.newSecret())
				time.Sleep(severalElections)
				h.awaitWaiting("does not have this join secret")
				restartWith(f.secret)
				f.awaitRegion(f.hosts...)
			})
		})
	}
}

// The region's join secret is revoked. A new host must wait and say why, and join once the secret is set again.
func TestStartWithARevokedSecret(t *testing.T) {
	simulateStart(t, 3, func(f *fleet) {
		f.startHosts(f.hosts...)
		f.awaitRegion(f.hosts...)
		f.must(f.hosts[0].node.members().SetJoinSecret(f.Context(), nil, false))
		h4 := f.addHost("h4")
		f.startHosts(h4)
		h4.awaitWaiting("does not accept this join secret")
		f.must(f.hosts[1].node.members().SetJoinSecret(f.Context(), f.secret.Verifier(), false))
		f.awaitRegion(f.hosts...)
	})
}

// Two hosts have different lists of peers, and each host comes first in its own list, which would normally make it the
// one that bootstraps the region. Because the lists differ, neither may do so.
func TestStartWithDifferentLists(t *testing.T) {
	simulateStart(t, 3, func(f *fleet) {
		f.hosts[0].peers = []string{"h1:1", "h3:1"}
		f.hosts[1].peers = []string{"h2:1", "h3:1"}
		f.startHosts(f.hosts...)
		f.checkNoneServes()
		f.hosts[0].awaitWaiting("give every host the same --peers")
		f.hosts[1].awaitWaiting("give every host the same --peers")
	})
}

func TestStartAfterAllAddressesHaveChanged(t *testing.T) {
	simulateStart(t, 3, func(f *fleet) {
		f.startHosts(f.hosts...)
		f.awaitRegion(f.hosts...)
		for _, addresses := range [][]string{{"a:1", "b:1", "c:1"}, {"b:1", "c:1", "a:1"}} {
			f.killHosts(f.hosts...)
			for i, h := range f.hosts {
				h.address = addresses[i]
				h.peers = slices.Sorted(slices.Values(addresses))
			}
			f.startHosts(f.hosts...)
			f.awaitRegion(f.hosts...)
		}
	})
}

// All hosts get new addresses, and one also loses its volume. The other two must find each other and serve, and the
// third must then join again.
func TestStartAfterAllAddressesHaveChangedAndAHostIsLost(t *testing.T) {
	simulateStart(t, 3, func(f *fleet) {
		f.startHosts(f.hosts...)
		f.awaitRegion(f.hosts...)
		f.killHosts(f.hosts...)
		f.wipe(f.hosts[2])
		addresses := []string{"a:1", "b:1", "c:1"}
		for i, h := range f.hosts {
			h.address = addresses[i]
			h.peers = addresses
		}
		f.startHosts(f.hosts[:2]...)
		f.await("h1 serves", f.hosts[0].isServing)
		f.await("h2 serves", f.hosts[1].isServing)
		f.startHosts(f.hosts[2])
		f.awaitRegion(f.hosts...)
	})
}

// Hosts are killed, cut off and wiped at random while they run `meridian start`. They must end up as one region with
// three voters. It is always the same host that is wiped, so that the region cannot lose its quorum after it has begun
// to serve.
func TestStartWithRandomFaults(t *testing.T) {
	seeds := 1
	if *allStarts {
		seeds = 100
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			simulateStart(t, 3, func(f *fleet) {
				random := rand.New(rand.NewPCG(uint64(seed), 0))
				pause := func() { time.Sleep(time.Duration(random.IntN(1500)) * time.Millisecond) }
				unlucky := f.hosts[random.IntN(3)] // the only one that loses volumes
				for range 8 {
					f.startHosts(f.hosts...)
					pause()
					h := f.hosts[random.IntN(3)]
					switch random.IntN(3) {
					case 0:
						f.killHosts(h)
					case 1:
						f.wipe(unlucky)
					case 2:
						heal := h.partition(f.hosts[random.IntN(3)])
						pause()
						heal()
					}
					pause()
				}
				f.startHosts(f.hosts...)
				f.startOverIfStuck()
				f.awaitRegion(f.hosts...)
				f.checkFirstKey()
			})
		})
	}
}
