package simulation

import (
	"cmp"
	"context"
	"crypto"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"meridian/cluster/membership/transport"
	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/node/settings"
	"meridian/cluster/protocol"
	"meridian/store/seal"
	"meridian/store/storetest/memdir"
)

// simNode is a host with a data directory.
type simNode struct {
	region           *region
	id, address, dir string
	key              crypto.Signer      // set for a node that "meridian init" or "meridian join" created
	configure        func(*node.Config) // changes the configuration before each start; may be nil
	heartbeat        time.Duration      // the heartbeat timeout for the next start; zero is the default
	protector        seal.Protector     // encrypts the key with which the node unseals; may be nil
	era              int                // the number of earlier restores from backup; each may repeat Raft terms
	*process                            // the node's most recent process
}

// process simulates the process of a node, from one start until it stops.
type process struct {
	cancel context.CancelFunc
	opened chan struct{}

	listening, open atomic.Pointer[node.Node]

	mu     sync.Mutex
	reason error // why the process exited by itself
}

func (p *process) exit(reason error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reason = cmp.Or(p.reason, reason)
}

func (p *process) exitError() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.reason
}

func (n *simNode) voter() settings.Voter { return settings.Voter{ID: n.id, Address: n.address} }

func (n *simNode) transport() transport.Config {
	r, from := n.region, n.address
	return transport.Config{
		Region: regionName, NodeID: n.id, Address: from, Advertise: from,
		CertFile: r.file(n.id + ".crt"), KeyFile: r.file(n.id + ".key"), CAFile: r.file("ca.crt"),
		Listen: r.listen,
		Dial:   func(ctx context.Context, _, to string) (net.Conn, error) { return r.dial(ctx, route{from, to}) },
	}
}

func (n *simNode) config() node.Config {
	r := n.region
	c := node.Config{
		NodeID:    n.id,
		Region:    regionName,
		Account:   clustertest.Account,
		DataDir:   n.dir,
		Voters:    r.voters,
		Transport: n.transport(),
		Seal:      r.seal,
		Logger:    slog.New(logWatcher{r, n.address, n.era}),
		Disk:      node.Disk{MinFree: 1 << 20, Reserve: -1},
		Timing:    settings.Timing{Heartbeat: n.heartbeat},
		NodeKey:   seal.NewNodeKey(n.nodeKeyFile(), n.protector),
		BootTime:  func() time.Duration { return time.Hour + time.Since(r.started) },
	}
	if n.key != nil {
		c.Voters, c.Transport.CAFile = nil, r.file(n.id+"-nodes.crt")
	}
	if n.key != nil && r.voters == nil {
		c.Certificates = node.Certificates{
			APIFile: r.file(n.id + "-api.crt"),
			CAFile:  r.file(n.id + "-ca.crt"),
			Hosts:   []string{strings.TrimSuffix(n.address, ":1")},
		}
	}
	return c
}

// start starts nodes. It returns once all their goroutines are blocked, without advancing the simulated clock.
func (r *region) start(nodes ...*simNode) {
	for _, n := range nodes {
		ctx, cancel := context.WithCancel(r.Context())
		p := &process{cancel: cancel, opened: make(chan struct{})}
		if r.heartbeatSource != nil {
			n.heartbeat = heartbeats[r.heartbeatSource.IntN(len(heartbeats))]
		}
		c := n.config()
		c.Exit, c.Listening = p.exit, p.listening.Store
		if n.configure != nil {
			n.configure(&c)
		}
		n.process = p
		go func() {
			defer close(p.opened)
			node, err := node.Open(ctx, c)
			p.open.Store(node)
			if ctx.Err() == nil {
				p.exit(err)
			}
		}()
	}
	synctest.Wait()
}

// detach cancels the node's start if that is still in progress. It returns the running node, or nil if the start did
// not complete.
func (p *process) detach() *node.Node {
	p.cancel()
	<-p.opened
	p.listening.Store(nil)
	return p.open.Swap(nil)
}

// kill ends nodes as a crash does.
func (r *region) kill(nodes ...*simNode) {
	for _, n := range nodes {
		if open := n.detach(); open != nil {
			r.must(open.Abort())
		}
	}
}

// stop shuts a node down gracefully, which leaves a snapshot.
func (r *region) stop(n *simNode) { r.must(n.detach().Shutdown(r.Context())) }

func (r *region) restart(nodes ...*simNode) {
	r.kill(nodes...)
	r.start(nodes...)
}

// save copies a node's disk as it is at this instant.
func (r *region) save(n *simNode) string {
	synctest.Wait()
	saved := filepath.Join(memdir.New(r.T), n.id)
	r.must(os.CopyFS(saved, os.DirFS(n.dir)))
	return saved
}

// restore kills a node, and replaces its disk with an earlier copy, which the method save has made.
func (r *region) restore(n *simNode, saved string) {
	r.kill(n)
	n.dir = saved
}

func (p *process) status() protocol.NodeStatus {
	if n := p.listening.Load(); n != nil {
		return n.Status()
	}
	return protocol.NodeStatus{}
}

func (p *process) isAdmitted() bool { return p.open.Load() != nil }
func (p *process) serves() bool     { return p.isAdmitted() && len(p.status().Refuses) == 0 }

// awaitNotReady waits until a node reports the given reason for not serving, with advice that contains the given words.
func (r *region) awaitNotReady(n *simNode, reason, words string) {
	r.Helper()
	r.await(n.id+" says "+reason+": "+words, func() bool {
		s := n.status()
		return len(s.Refuses) > 0 && s.Refuses[0] == reason && strings.Contains(s.Obstacle, words)
	})
}
