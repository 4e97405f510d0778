// Package simulation runs whole nodes, with their Raft, TLS, leases and files, on a network in memory and a clock that moves only
// while all of them wait (testing/synctest). So a schedule can act between any two timeouts, and a minute of it takes a fraction
// of a second. Raft draws its own timeouts: a schedule has to hold whoever wins an election.
//
// Every schedule ends with the network whole and all nodes started. Then each has to serve every write that was acknowledged, and
// no term may have had two leaders.
package simulation

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster"
	"meridian/cluster/clustertest"
	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/transport"
	"meridian/crypto"
	"meridian/crypto/seal"
	"meridian/store"
)

const (
	regionName = "cn-sim-1"
	// elections is long enough for several, and for every preference among candidates to end.
	elections = 12 * time.Second
	// patience bounds each wait.
	patience = time.Minute
)

// region is one under a schedule.
type region struct {
	*testing.T
	*network
	dir    string
	began  time.Time
	seal   seal.Provider
	ca     *transport.CA // of a region that is formed by hand
	voters []cluster.Voter
	nodes  []*node
	keys   []crypto.KeyID // whose making was acknowledged
	era    int
	former []*node // of earlier eras

	mu      sync.Mutex
	lines   []string
	leaders map[string]string         // term: address
	onStep  func(leader, step string) // before a leader changes the members
}

// byInit in place of a number of voters is a region of one, as init makes it.
const byInit = 0

// simulate forms a region, runs a schedule and checks what it has left.
func simulate(t *testing.T, nodes int, schedule func(*region)) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := &region{T: t, network: newNetwork(), dir: t.TempDir(), began: time.Now(), leaders: map[string]string{}}
		r.layOut(nodes)
		r.start(r.nodes...)
		defer r.end()
		r.awaitService(r.nodes...)
		time.Sleep(2 * time.Second) // for what a new region writes by itself
		schedule(r)
		r.mendAll()
	})
}

func (r *region) layOut(nodes int) {
	ca, err := transport.NewCA(regionName)
	r.must(err)
	r.must(os.WriteFile(r.file("ca.crt"), ca.CertPEM(), 0o600))
	r.must(seal.GenerateFile(r.file("root.key")))
	r.seal, err = seal.OpenFile(r.file("root.key"))
	r.must(err)
	if r.ca = ca; nodes == byInit {
		r.found()
	}
	for i := range nodes {
		id := fmt.Sprint("n", i+1)
		n := &node{region: r, id: id, address: id + ":1", dir: r.file(id)}
		r.nodes, r.voters = append(r.nodes, n), append(r.voters, n.voter())
		cert, key, err := ca.Issue(id, []string{id})
		r.must(err)
		r.must(os.WriteFile(r.file(id+".crt"), cert, 0o600))
		r.must(os.WriteFile(r.file(id+".key"), key, 0o600))
	}
}

func (r *region) end() {
	r.kill(append(r.former, r.nodes...)...)
	time.Sleep(patience) // Pending calls time out before their root key is closed.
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

// await lets time pass until something holds.
func (r *region) await(what string, holds func() bool) {
	r.Helper()
	for limit := time.Now().Add(patience); ; time.Sleep(10 * time.Millisecond) {
		if synctest.Wait(); holds() {
			return
		}
		if time.Now().After(limit) {
			r.Fatalf("never: %s", what)
		}
	}
}

func (r *region) awaitService(nodes ...*node) {
	r.Helper()
	for _, n := range nodes {
		r.await(n.id+" serves", func() bool { return n.serves() || n.ended() != nil })
		if err := n.ended(); err != nil {
			r.Fatalf("%s has ended: %v", n.id, err)
		}
	}
}

// leader waits until one of some nodes leads, and returns the others too.
func (r *region) leader(among ...*node) (leader *node, others []*node) {
	r.Helper()
	var i int
	r.await("a leader", func() bool {
		i = slices.IndexFunc(among, func(n *node) bool { return n.status().Role == "leader" })
		return i >= 0
	})
	return among[i], slices.Delete(slices.Clone(among), i, i+1)
}

// three returns the leader and the followers.
func (r *region) three() (leader, second, third *node) {
	r.Helper()
	leader, others := r.leader(r.nodes...)
	return leader, others[0], others[1]
}

// write has a node make a key, which must never be lost.
func (r *region) write(n *node) {
	r.Helper()
	r.awaitService(n)
	r.await(n.id+" takes a write", func() bool { return r.tryWrite(n, patience) == nil })
}

func (r *region) tryWrite(n *node, within time.Duration) error {
	ctx, cancel := context.WithTimeout(r.Context(), within)
	defer cancel()
	key, err := clustertest.CreateKey(ctx, n.open.Load(), regionName)
	if err == nil {
		r.keys = append(r.keys, key)
	}
	return err
}

// pass lets time pass, in which no node may answer without a write that was acknowledged.
func (r *region) pass(d time.Duration) {
	r.Helper()
	const step = 100 * time.Millisecond
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(step) {
		synctest.Wait()
		for _, n := range r.nodes {
			if n.serves() {
				r.hasAll(n)
			}
		}
	}
}

func (r *region) hasAll(n *node) {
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

// mendAll makes the region whole.
func (r *region) mendAll() {
	r.Helper()
	for _, n := range r.nodes {
		r.join(n, r.nodes...)
		if n.listening.Load() == nil {
			r.start(n)
		}
	}
	r.write(r.nodes[0])
	for _, n := range r.nodes {
		r.awaitService(n)
		r.hasAll(n)
	}
}

// betweenBuilds leaves greetings unanswered where one side is of an older build. It comes to the same whether that sends none, or
// none is understood.
func (r *region) betweenBuilds(to *node, sender, method string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	older := to.older.Load() || slices.ContainsFunc(r.nodes, func(n *node) bool { return n.id == sender && n.older.Load() })
	if older && method == clusterpb.Internode_Enter_FullMethodName {
		return status.Error(codes.Unimplemented, "unknown method")
	}
	return nil
}

func (r *region) log() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.lines, "\n")
}

// watcher keeps a node's log, and sees in it who wins which term.
type watcher struct {
	region  *region
	address string
	era     int
}

func (w watcher) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelInfo }
func (w watcher) WithAttrs([]slog.Attr) slog.Handler           { return w }
func (w watcher) WithGroup(string) slog.Handler                { return w }

func (w watcher) Handle(_ context.Context, record slog.Record) error {
	r := w.region
	r.mu.Lock()
	defer r.mu.Unlock()
	line := fmt.Sprintf("%7.3f %s %s", time.Since(r.began).Seconds(), w.address, record.Message)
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
