package simulation

import (
	"cmp"
	"context"
	"crypto"
	"crypto/x509"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"meridian/cluster/base/wait"
	"meridian/cluster/membership/authority"
	"meridian/cluster/membership/join"
	"meridian/cluster/membership/joinsecret"
	"meridian/cluster/membership/roster"
	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/store"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/tier"
)

// fleet is a group of hosts that all run `meridian start`. It fails the test if they ever form two separate regions.
type fleet struct {
	*region
	hosts  []*host
	secret joinsecret.Secret

	stateMu sync.Mutex // guards the fields below, and each host's fields that its goroutine changes
	// The hosts may bootstrap several regions, but only one may ever serve. This is that region's number, counting from
	// 1, or 0 if none has served yet.
	served int
	steps  []string // the steps that hosts and leaders have taken
}

// host is one of the simulated machines that run `meridian start`.
type host struct {
	*fleet
	name, address string
	peers         []string
	secret        joinsecret.Secret

	// The host's volume.
	volume int // the number of the current volume, counting from 1
	key    crypto.Signer
	keyPEM []byte
	node   *simNode // nil until the configuration has been written

	// The host's process.
	cancel  context.CancelFunc
	done    chan struct{}
	waiting string   // the latest reason that the host gave for not having started yet
	reasons []string // all reasons that the host has given so far for not having started
	serving bool
}

// simulateStart runs a scenario on the given number of hosts, which have no data and have not been started.
func simulateStart(t *testing.T, hosts int, schedule func(*fleet)) {
	tier.SlowExcept(t, quickTests...)
	clustertest.Simulate(t, func(t *testing.T) {
		r := &region{T: t, network: newNetwork(), dir: memdir.New(t), started: time.Now(), leaders: map[string]string{}}
		r.prepareRootKey()
		f := &fleet{region: r, secret: r.newSecret()}
		for i := range hosts {
			f.addHost(fmt.Sprint("h", i+1))
		}
		for _, h := range f.hosts {
			h.peers = f.addresses()
		}
		r.beforeSteps(func(leader, step string) { f.recordStep(leader + " " + step) })
		defer r.tearDown()
		defer func() { f.killHosts(f.hosts...) }()
		schedule(f)
	})
}

func (r *region) newSecret() joinsecret.Secret {
	secret, err := joinsecret.New(joinsecret.Generate())
	r.must(err)
	return secret
}

// addHost adds a host that has all hosts so far as its peers.
func (f *fleet) addHost(name string) *host {
	h := &host{fleet: f, name: name, address: name + ":1", secret: f.secret}
	f.hosts = append(f.hosts, h)
	h.peers = f.addresses()
	h.newVolume()
	return h
}

func (f *fleet) addresses() (all []string) {
	for _, h := range f.hosts {
		all = append(all, h.address)
	}
	slices.Sort(all)
	return all
}

func (f *fleet) locked(do func()) {
	f.stateMu.Lock()
	defer f.stateMu.Unlock()
	do()
}

func (f *fleet) recordStep(step string) { f.locked(func() { f.steps = append(f.steps, step) }) }

func (h *host) newVolume() {
	key, keyPEM, err := authority.NewKey()
	h.must(err)
	h.locked(func() {
		h.volume++
		h.key = key
		h.keyPEM = keyPEM
		h.node = nil
	})
}

// startHosts starts the hosts that are not running.
func (f *fleet) startHosts(hosts ...*host) {
	for _, h := range hosts {
		if h.cancel != nil {
			continue
		}
		ctx, cancel := context.WithCancel(f.Context())
		h.cancel = cancel
		h.done = make(chan struct{})
		go func() {
			defer close(h.done)
			if err := h.run(ctx); err != nil && ctx.Err() == nil {
				f.Errorf("%s has ended: %v", h.name, err)
			}
		}()
	}
}

// killHosts ends hosts as a crash does.
func (f *fleet) killHosts(hosts ...*host) {
	for _, h := range hosts {
		if h.cancel != nil {
			h.cancel()
			<-h.done
			h.cancel = nil
		}
	}
}

// wipe kills hosts and gives them empty volumes.
func (f *fleet) wipe(hosts ...*host) {
	f.killHosts(hosts...)
	for _, h := range hosts {
		h.newVolume()
	}
}

// step records a step of the host's start-up, and pauses so that a test can kill the host right after it.
func (h *host) step(ctx context.Context, name string) error {
	h.recordStep(h.address + " " + name)
	return wait.Sleep(ctx, 20*time.Millisecond, nil)
}

// run does the work of `meridian start` until ctx is done.
func (h *host) run(ctx context.Context) error {
	if h.node == nil {
		if err := h.createNode(ctx); err != nil {
			return err
		}
	}
	h.node.address = h.address
	cfg := h.node.config()
	cfg.Peers = h.peers
	cfg.JoinSecret = func() (joinsecret.Secret, error) { return h.secret, nil }
	cfg.Exit = func(reason error) { h.Errorf("%s has ended: %v", h.node.id, reason) }
	open, err := node.Open(ctx, cfg)
	if err != nil {
		return err
	}
	h.node.open.Store(open)
	if open.Membership().WaitUntilFormed(ctx, h.setWaiting) == nil {
		h.beginServing()
	}
	<-ctx.Done()
	h.locked(func() { h.serving = false })
	h.node.open.Store(nil)
	return open.Abort()
}

func (h *host) setWaiting(reason string) {
	h.locked(func() {
		h.waiting = reason
		h.reasons = append(h.reasons, reason)
	})
}

// countReasons returns how often the host has reported that its start-up is waiting, with a reason that contains the
// given words.
func (h *host) countReasons(words string) (count int) {
	h.locked(func() {
		for _, reason := range h.reasons {
			if strings.Contains(reason, words) {
				count++
			}
		}
	})
	return count
}

// beginServing marks the host as serving. It fails the test if the hosts have also formed another region, and that one
// has already served.
func (h *host) beginServing() {
	h.locked(func() {
		if h.served != 0 && h.served != h.node.era {
			h.Errorf("two regions have served: %s serves the second", h.name)
		}
		h.served = h.node.era
		h.serving = true
	})
}

// createNode joins a region, or bootstraps a new one.
func (h *host) createNode(ctx context.Context) error {
	n := &simNode{region: h.region, id: h.name, address: h.address, key: h.key, process: new(process)}
	n.dir = h.file(fmt.Sprint(h.name, "-volume-", h.volume))
	response, err := h.search(ctx, n)
	if err != nil {
		return err
	}
	if response != nil {
		n.id = response.Node
	}
	if err := h.step(ctx, "has decided"); err != nil {
		return err
	}
	if err := os.WriteFile(h.file(n.id+".key"), h.keyPEM, 0o600); err != nil {
		return err
	}
	if response != nil {
		err = node.PrepareJoin(n.config(), response)
	} else {
		founding := join.Founding{Peers: h.peers, JoinSecret: h.secret.Verifier()}
		err = node.BootstrapUnattended(ctx, n.config(), h.key.Public(), h.key.Public(), founding)
	}
	if err == nil {
		err = h.step(ctx, "has written its data")
	}
	if err != nil {
		return err
	}
	h.commit(n, response == nil)
	return h.step(ctx, "has written its configuration")
}

// commit makes the given node the host's node. It fails the test if that node bootstraps a region while any other host
// already has a node.
func (h *host) commit(n *simNode, founds bool) {
	h.locked(func() {
		if founds {
			h.era++
			for _, other := range h.hosts {
				if other.node != nil {
					h.Errorf("two regions exist: %s founds one, although %s has a node", h.name, other.name)
				}
			}
		}
		n.era = h.era
		h.node = n
	})
}

// search asks the host's peers whether a region exists, and joins it if so. It returns the response to that join, or
// nil if this host must bootstrap the region.
func (h *host) search(ctx context.Context, n *simNode) (*join.Response, error) {
	certificate, errCertificate := join.SelfSigned(h.key)
	apiKey, errKey := x509.MarshalPKIXPublicKey(h.key.Public())
	listener, errListener := h.listen("", h.address)
	if err := cmp.Or(errCertificate, errKey, errListener); err != nil {
		return nil, err
	}
	starter := &join.Starter{
		Host:   join.Host{Certificate: certificate, Listener: listener, Dial: n.transport().Dial},
		Secret: h.secret,
		Status: join.PeerStatus{Address: h.address, Peers: h.peers},
		Request: join.Request{
			Application: roster.Application{Name: h.name, Address: h.address},
			Level:       store.FeatureLevel,
			APIKey:      apiKey,
		},
		OnWait: h.setWaiting,
	}
	return starter.Run(ctx)
}

// isServing reports whether the host's node serves callers.
func (h *host) isServing() (serving bool) {
	h.locked(func() { serving = h.serving })
	return serving && len(h.node.open.Load().Status().Refuses) == 0
}

// awaitWaiting blocks until the host reports that its start-up is waiting, with a reason that contains the given words.
func (h *host) awaitWaiting(words string) {
	h.Helper()
	h.await(h.name+" waits with: "+words, func() (found bool) {
		h.locked(func() { found = strings.Contains(h.waiting, words) })
		return found
	})
}

// checkNoneServes waits long enough for several elections, and fails the test if the hosts have by then formed a region
// that served requests.
func (f *fleet) checkNoneServes() {
	f.Helper()
	time.Sleep(severalElections)
	if f.hasServed() {
		f.Fatal("a region has served too early")
	}
}

func (f *fleet) hasServed() (served bool) {
	f.locked(func() { served = f.served != 0 })
	return served
}

// awaitRegion waits until the hosts serve, and are the only voters of their region. It then checks that each host has
// all acknowledged writes, and makes one more write.
func (f *fleet) awaitRegion(hosts ...*host) {
	f.Helper()
	var ids []string
	for _, h := range hosts {
		f.await(h.name+" serves", h.isServing)
		ids = append(ids, h.node.id)
	}
	slices.Sort(ids)
	for _, h := range hosts {
		f.await(fmt.Sprint(h.name, " has the voters ", ids), func() bool {
			h.node.listening.Store(h.node.open.Load())
			return slices.Equal(slices.Sorted(strings.FieldsSeq(h.node.configuration())), ids) && h.isServing()
		})
		f.checkNoLostWrites(h.node)
	}
	f.await("a write", func() bool { return f.tryWrite(hosts[0].node, awaitTimeout) == nil })
}

// partition cuts the connections between a host and others, in both directions, until heal is called.
func (h *host) partition(others ...*host) (heal func()) {
	var nodes []*simNode
	for _, other := range others {
		nodes = append(nodes, &simNode{address: other.address})
	}
	h.cut(&simNode{address: h.address}, nodes...)
	return func() { h.unblock(&simNode{address: h.address}, nodes...) }
}
