// Package simulation runs whole nodes, with their Raft, TLS, leases and files, on an in-memory network and a clock that
// advances only while all of them are blocked (testing/synctest). A scenario, called a schedule, can therefore act
// between any two timeouts, and a simulated minute takes a fraction of a second. Raft randomizes its own timeouts, so a
// schedule must pass with any winner of an election.
//
// After every schedule the network is healed and all nodes are started. Each node must then serve every acknowledged
// write, and no term may have had two leaders.
package simulation

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/membership/transport"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/node/settings"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/tier"
)

const (
	regionName = "cn-sim-1"
	// severalElections is a time that is long enough for several elections. It also outlasts the period after a restart
	// in which a node restricts its vote to candidates whose log is as new as the newest that it has heard of.
	severalElections = 12 * time.Second
	// awaitTimeout bounds each wait.
	awaitTimeout = time.Minute
)

// region is a simulated region under test.
type region struct {
	*testing.T
	*network
	dir     string
	started time.Time
	seal    seal.Provider
	ca      *transport.CA // used when the region is bootstrapped from a list of voters
	voters  []settings.Voter
	nodes   []*simNode
	keys    []crypto.KeyID // the keys whose creation was acknowledged
	era     int            // how often the region was restored from a backup or recovered from a loss of quorum
	former  []*simNode     // the nodes that were members before such a restore or recovery

	heartbeatSource *rand.Rand // picks each node's heartbeat timeout; set by mixHeartbeats

	mu      sync.Mutex
	lines   []string
	leaders map[string]string         // term -> the leader's address
	onStep  func(leader, step string) // called before a leader changes the membership
}

// byInit can be passed to the function simulate instead of a number of voters. It selects a one-node region, as
// `meridian init` creates it.
const byInit = 0

// simulate bootstraps a region and runs a scenario. It then heals the network, starts all stopped nodes, and checks
// that each serves every acknowledged write. The test also fails if a term ever has two leaders.
func simulate(t *testing.T, nodes int, schedule func(*region)) {
	tier.SlowExcept(t, quickTests...)
	clustertest.Simulate(t, func(t *testing.T) {
		r := &region{T: t, network: newNetwork(), dir: memdir.New(t), started: time.Now(), leaders: map[string]string{}}
		r.prepare(nodes)
		r.start(r.nodes...)
		defer r.tearDown()
		r.awaitService(r.nodes...)
		// Wait for the writes that a new region makes by itself.
		time.Sleep(2 * time.Second)
		schedule(r)
		r.healAndCheck()
	})
}

func (r *region) prepare(nodes int) {
	ca, err := transport.NewCA(regionName)
	r.must(err)
	r.must(os.WriteFile(r.file("ca.crt"), ca.CertPEM(), 0o600))
	r.prepareRootKey()
	r.ca = ca
	if nodes == byInit {
		r.bootstrap()
	}
	for i := range nodes {
		id := fmt.Sprint("n", i+1)
		n := &simNode{region: r, id: id, address: id + ":1", dir: r.file(id)}
		r.nodes, r.voters = append(r.nodes, n), append(r.voters, n.voter())
		cert, key, err := ca.Issue(id, []string{id})
		r.must(err)
		r.must(os.WriteFile(r.file(id+".crt"), cert, 0o600))
		r.must(os.WriteFile(r.file(id+".key"), key, 0o600))
	}
}

func (r *region) prepareRootKey() {
	r.must(seal.GenerateFile(r.file("root.key")))
	var err error
	r.seal, err = seal.OpenFile(r.file("root.key"))
	r.must(err)
}

func (r *region) tearDown() {
	r.kill(append(r.former, r.nodes...)...)
	// Let pending calls time out before the root key, which they may still use, is closed.
	time.Sleep(awaitTimeout)
	r.must(r.seal.Close())
	if r.Failed() {
		r.Log("\n" + r.log())
	}
}

func (r *region) file(name string) string { return filepath.Join(r.dir, name) }

func (r *region) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// await advances the clock until the given condition is true. It fails the test after awaitTimeout.
func (r *region) await(what string, holds func() bool) {
	r.Helper()
	for limit := time.Now().Add(awaitTimeout); ; time.Sleep(10 * time.Millisecond) {
		synctest.Wait()
		if holds() {
			return
		}
		if time.Now().After(limit) {
			r.Fatalf("never: %s", what)
		}
	}
}

func (r *region) awaitService(nodes ...*simNode) {
	r.Helper()
	for _, n := range nodes {
		r.await(n.id+" serves", func() bool { return n.serves() || n.exitError() != nil })
		if err := n.exitError(); err != nil {
			r.Fatalf("%s has ended: %v", n.id, err)
		}
	}
}

// leader waits until one of the given nodes leads, and returns it and the others.
func (r *region) leader(among ...*simNode) (leader *simNode, others []*simNode) {
	r.Helper()
	var i int
	r.await("a leader", func() bool {
		i = slices.IndexFunc(among, func(n *simNode) bool { return n.status().Role == "leader" })
		return i >= 0
	})
	return among[i], slices.Delete(slices.Clone(among), i, i+1)
}

// leaderAndFollowers returns the leader and the two followers of a three-node region.
func (r *region) leaderAndFollowers() (leader, second, third *simNode) {
	r.Helper()
	leader, others := r.leader(r.nodes...)
	return leader, others[0], others[1]
}

// write creates a key through the given node. The simulation checks from then on that the key is never lost.
func (r *region) write(n *simNode) {
	r.Helper()
	r.awaitService(n)
	r.await(n.id+" takes a write", func() bool { return r.tryWrite(n, awaitTimeout) == nil })
}

func (r *region) tryWrite(n *simNode, within time.Duration) error {
	ctx, cancel := context.WithTimeout(r.Context(), within)
	defer cancel()
	key, err := clustertest.CreateKey(ctx, n.open.Load(), regionName)
	if err == nil {
		r.keys = append(r.keys, key)
	}
	return err
}

// advance lets the given time pass, and checks throughout that every serving node has all acknowledged writes.
func (r *region) advance(d time.Duration) {
	r.Helper()
	const step = 100 * time.Millisecond
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(step) {
		synctest.Wait()
		for _, n := range r.nodes {
			if n.serves() {
				r.checkNoLostWrites(n)
			}
		}
	}
}

// checkNoLostWrites fails the test unless the node has every key whose creation was acknowledged.
func (r *region) checkNoLostWrites(n *simNode) {
	r.Helper()
	var lost error
	r.must(n.open.Load().Read(r.Context(), func(v *store.View) error {
		for _, key := range r.keys {
			if _, lost = v.Key(key); lost != nil {
				break
			}
		}
		return nil
	}))
	if lost != nil {
		r.Fatalf("%s answers without an acknowledged write: %v", n.id, lost)
	}
}

// healAndCheck heals the network, starts all nodes, and checks that each serves every acknowledged write.
func (r *region) healAndCheck() {
	r.Helper()
	for _, n := range r.nodes {
		r.unblock(n, r.nodes...)
		if n.listening.Load() == nil {
			r.start(n)
		}
	}
	r.write(r.nodes[0])
	for _, n := range r.nodes {
		r.awaitService(n)
		r.checkNoLostWrites(n)
	}
}

func (r *region) log() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.lines, "\n")
}

// logWatcher is a slog.Handler that collects a node's log and fails the test if a term has two leaders.
type logWatcher struct {
	region  *region
	address string
	era     int
}

func (w logWatcher) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelInfo }
func (w logWatcher) WithAttrs([]slog.Attr) slog.Handler           { return w }
func (w logWatcher) WithGroup(string) slog.Handler                { return w }

func (w logWatcher) Handle(_ context.Context, record slog.Record) error {
	r := w.region
	r.mu.Lock()
	defer r.mu.Unlock()
	line := fmt.Sprintf("%7.3f %s %s", time.Since(r.started).Seconds(), w.address, record.Message)
	for a := range record.Attrs {
		line += " " + a.String()
		if a.Key == "step" && r.onStep != nil {
			r.onStep(w.address, a.Value.String())
		}
		if term := fmt.Sprint(w.era, "/", a.Value); record.Message == "leading" && a.Key == "term" {
			if first := r.leaders[term]; first != "" {
				r.Errorf("term %s has two leaders: %s, then %s", term, first, w.address)
			}
			r.leaders[term] = w.address
		}
	}
	r.lines = append(r.lines, line)
	return nil
}
