package clustertest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"meridian/cluster/base/wait"
	"meridian/cluster/membership/transport"
	"meridian/cluster/node"
	"meridian/cluster/node/settings"
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storetest/memdir"
)

// Account is the account id of every test region.
const Account = "1234567890123456"

// settleTimeout bounds each wait for a region, such as for a start, a stop or an election.
const settleTimeout = 30 * time.Second

// Options describe a region. The zero value is three nodes with timeouts short
// enough for tests.
type Options struct {
	Nodes  int    // default: 3
	Region string // default: cn-test-1
	Prefix string // of the nodes' names; default: n, for n1 and so on
	// Configure changes a node's configuration before each of its starts.
	Configure func(i int, c *node.Config)
	// Log receives the nodes' log records. By default they are discarded, or written to standard error if
	// MERIDIAN_TEST_LOG is set.
	Log slog.Handler
}

// Cluster is the nodes of a region under test.
type Cluster struct {
	tb      testing.TB
	options Options
	sim     *simulation // nil on the real clock
	root    string
	ca      *transport.CA
	rootKey string
	voters  []settings.Voter
	nodes   []*testNode

	ctx     context.Context // cancels starts that still wait for other nodes
	cancel  context.CancelFunc
	opening sync.WaitGroup
}

// testNode is one node of a Cluster, running or not.
type testNode struct {
	dir  string
	cert transport.Config
	link *link

	mu     sync.Mutex
	node   *node.Node
	seal   seal.Provider
	opened chan struct{} // closed when the start in progress ends; nil if there is none
	exited error         // first reason that the node gave for ending its process
}

// New bootstraps a region and waits until every node is ready. All nodes are killed when the test ends.
func New(tb testing.TB, o Options) *Cluster {
	tb.Helper()
	r := Prepare(tb, o)
	for i := range r.nodes {
		if err := r.Start(i); err != nil && len(r.nodes) == 1 {
			tb.Fatal(err)
		}
	}
	r.WaitReady()
	r.waitInitialized()
	return r
}

// waitInitialized waits until every node has applied the writes that a new region makes by itself, so that a test does
// not mistake them for its own.
func (r *Cluster) waitInitialized() {
	r.tb.Helper()
	ctx, cancel := context.WithTimeout(r.ctx, settleTimeout)
	defer cancel()
	for i := range r.nodes {
		for {
			var initialized bool
			err := r.Node(i).ReadWith(ctx, node.ReadOptions{}, func(v *store.View) (err error) {
				initialized, err = r.isInitialized(v)
				return err
			})
			if err == nil && initialized {
				break
			}
			select {
			case <-time.After(5 * time.Millisecond):
			case <-ctx.Done():
				r.tb.Fatalf("node %d of a new region has not applied the initial writes: %v", i, err)
			}
		}
	}
}

// isInitialized reports whether v has the transport key, the newest feature level and every voter.
func (r *Cluster) isInitialized(v *store.View) (bool, error) {
	keys, err := v.TransportKeys()
	region, _ := v.Region()
	if err != nil || len(keys) == 0 || region.FeatureLevel < store.FeatureLevel {
		return false, err
	}
	for _, voter := range r.voters {
		if _, registered, err := v.Node(voter.ID); err != nil || !registered {
			return false, err
		}
	}
	return true, nil
}

// Prepare creates the keys, certificates and addresses of a region without starting any node.
func Prepare(tb testing.TB, o Options) *Cluster {
	tb.Helper()
	if o.Nodes == 0 {
		o.Nodes = 3
	}
	if o.Region == "" {
		o.Region = "cn-test-1"
	}
	if o.Prefix == "" {
		o.Prefix = "n"
	}
	if o.Log == nil {
		o.Log = slog.DiscardHandler
		if os.Getenv("MERIDIAN_TEST_LOG") != "" {
			o.Log = slog.NewTextHandler(os.Stderr, nil)
		}
	}
	r := &Cluster{tb: tb, options: o, sim: simulationOf(tb), root: memdir.New(tb)}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	var err error
	r.ca, err = transport.NewCA(o.Region)
	if err != nil {
		tb.Fatal(err)
	}
	r.rootKey = filepath.Join(r.root, "root.key")
	if err := seal.GenerateFile(r.rootKey); err != nil {
		tb.Fatal(err)
	}
	for i, address := range r.addresses(o.Nodes) {
		r.voters = append(r.voters, settings.Voter{ID: fmt.Sprintf("%s%d", o.Prefix, i+1), Address: address})
		m := &testNode{
			dir:  filepath.Join(r.root, r.voters[i].ID),
			cert: r.issueCertificate(r.voters[i]),
			link: newLink(r.sim),
		}
		m.cert.Listen = m.link.listen
		m.cert.Dial = m.link.dial
		r.nodes = append(r.nodes, m)
	}
	tb.Cleanup(r.close)
	return r
}

// issueCertificate writes a node's certificate files and returns a transport configuration that names them.
func (r *Cluster) issueCertificate(v settings.Voter) transport.Config {
	cert, key, err := r.ca.Issue(v.ID, []string{"127.0.0.1"})
	if err != nil {
		r.tb.Fatal(err)
	}
	write := func(name string, data []byte) string {
		path := filepath.Join(r.root, v.ID+name)
		if err := os.WriteFile(path, data, 0o600); err != nil {
			r.tb.Fatal(err)
		}
		return path
	}
	return transport.Config{
		Address: v.Address, Advertise: v.Address, CertFile: write(".pem", cert), KeyFile: write(".key", key),
		CAFile: write(".ca.pem", r.ca.CertPEM()),
	}
}

// Config returns the configuration of a node, after calling Options.Configure on it. Start adds the region's root key
// as the seal unless Configure has set one.
func (r *Cluster) Config(i int) node.Config {
	m := r.nodes[i]
	c := node.Config{
		NodeID: r.voters[i].ID, Region: r.options.Region, Account: Account,
		DataDir: m.dir, Voters: r.voters, Transport: m.cert,
		Logger: slog.New(r.options.Log).With("node", r.voters[i].ID),
		Timing: settings.Timing{
			Heartbeat: 150 * time.Millisecond, Commit: 25 * time.Millisecond,
			Jobs: 200 * time.Millisecond,
			// An election may outlive leases this short on a busy machine: reads then wait.
			LeaseWait: 4 * time.Second,
		},
		NodeKey: seal.NewNodeKey(r.NodeKeyFile(i), nil),
		Disk:    node.Disk{MinFree: 1 << 20, Reserve: -1},
		Exit:    func(reason error) { m.exit(reason) },
	}
	if r.sim != nil {
		c.BootTime = r.sim.bootTime
	}
	if r.options.Configure != nil {
		r.options.Configure(i, &c)
	}
	return c
}

// exit records the first reason that the node gives for ending its process. It takes the node off the network, so
// that it neither votes nor replicates, but leaves it open for the test to examine.
func (m *testNode) exit(reason error) {
	m.link.setExited(true)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.exited == nil {
		m.exited = reason
	}
}

// Start starts a stopped node and normally waits until it is open. Nodes wait for each other, so Start returns early
// during the bootstrap of a region, and while no majority has been started. WaitReady waits for such starts and reports
// their errors.
func (r *Cluster) Start(i int) error {
	m := r.nodes[i]
	c := r.Config(i)
	_, err := os.Stat(filepath.Join(m.dir, "raft.db"))
	bootstrapping := errors.Is(err, os.ErrNotExist) && len(r.nodes) > 1
	alone := make(chan struct{}, 1)
	onPhase := c.Phase
	c.Phase = func(phase string) {
		if onPhase != nil {
			onPhase(phase)
		}
		running, starts := r.runningAndStarting()
		if strings.HasPrefix(phase, "waiting") && running+len(starts) <= len(r.nodes)/2 {
			wait.Signal(alone)
		}
	}
	m.link.setExited(false)
	m.mu.Lock()
	m.exited = nil
	m.opened = make(chan struct{})
	m.mu.Unlock()
	result := make(chan error, 1)
	r.opening.Go(func() { result <- r.open(m, c) })
	if bootstrapping {
		return nil
	}
	select {
	case <-alone:
		return nil
	case err := <-result:
		if err != nil {
			return err
		}
	}
	_, starts := r.runningAndStarting() // the nodes that were waiting for this one
	for _, opened := range starts {
		<-opened
	}
	return nil
}

// runningAndStarting returns the number of running nodes, and a channel for each start in progress.
func (r *Cluster) runningAndStarting() (running int, starts []chan struct{}) {
	for _, m := range r.nodes {
		m.mu.Lock()
		if m.node != nil {
			running++
		}
		if m.opened != nil {
			starts = append(starts, m.opened)
		}
		m.mu.Unlock()
	}
	return running, starts
}

// open opens a node with the configuration c, using the cluster's root key unless c has a seal. It stores the node or
// the error in m, and closes m.opened in either case.
func (r *Cluster) open(m *testNode, c node.Config) error {
	ctx, cancel := context.WithTimeout(r.ctx, settleTimeout)
	defer cancel()
	var n *node.Node
	root, err := seal.OpenFile(r.rootKey)
	if err == nil {
		c.Seal = cmp.Or[seal.Provider](c.Seal, root)
		n, err = node.Open(ctx, c)
		if err != nil {
			err = errors.Join(err, root.Close())
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	close(m.opened)
	m.node = n
	m.seal = root
	m.opened = nil
	m.exited = cmp.Or(err, m.exited)
	return err
}

// Kill stops a node as a crash would, without transferring leadership. It does nothing if the node is stopped or still
// starting.
func (r *Cluster) Kill(i int) {
	if node, root := r.nodes[i].detach(); node != nil {
		_ = node.Abort()
		_ = root.Close()
	}
}

// Stop shuts a node down gracefully. It does nothing if the node is stopped or still starting.
func (r *Cluster) Stop(i int) error {
	node, root := r.nodes[i].detach()
	if node == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), settleTimeout)
	defer cancel()
	return errors.Join(node.Shutdown(ctx), root.Close())
}

// detach marks the node as stopped, and returns the running node and its root key for the caller to close.
func (m *testNode) detach() (*node.Node, seal.Provider) {
	m.mu.Lock()
	defer m.mu.Unlock()
	node := m.node
	root := m.seal
	m.node = nil
	m.seal = nil
	return node, root
}

// Wipe removes the data directory of a stopped node.
func (r *Cluster) Wipe(i int) {
	if err := os.RemoveAll(r.nodes[i].dir); err != nil {
		r.tb.Fatal(err)
	}
}

// Dir returns the data directory of a node.
func (r *Cluster) Dir(i int) string { return r.nodes[i].dir }

// RootKeyFile returns the path of the region's root key.
func (r *Cluster) RootKeyFile() string { return r.rootKey }

// NodeKeyFile returns the path of the key with which a node unwraps the keyring. The file exists only once the region
// uses such node keys.
func (r *Cluster) NodeKeyFile(i int) string { return filepath.Join(r.root, r.voters[i].ID+".node-key") }

// Len returns the number of nodes.
func (r *Cluster) Len() int { return len(r.nodes) }

// Node returns a running node, or nil if it is stopped or still starting. A node that has asked to end its process (see
// Exited) is returned until Kill or Stop.
func (r *Cluster) Node(i int) *node.Node {
	m := r.nodes[i]
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.node
}

// Exited returns why a node asked to end its process or failed to start, or nil if neither has happened since its last
// Start.
func (r *Cluster) Exited(i int) error {
	m := r.nodes[i]
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.exited
}

// Leader waits until a running node reports itself as the leader and returns its index. That may be a former leader
// that was cut off and has not noticed yet.
func (r *Cluster) Leader() int {
	r.tb.Helper()
	for deadline := time.Now().Add(settleTimeout); time.Now().Before(deadline); time.Sleep(5 * time.Millisecond) {
		for i := range r.nodes {
			if n := r.Node(i); n != nil && n.Status().Role == "leader" {
				return i
			}
		}
	}
	r.tb.Fatal("no leader")
	return -1
}

// Follower waits for a leader and returns the index of another running node. The test fails if there is none.
func (r *Cluster) Follower() int {
	r.tb.Helper()
	leader := r.Leader()
	for i := range r.nodes {
		if i != leader && r.Node(i) != nil {
			return i
		}
	}
	r.tb.Fatal("no follower")
	return -1
}

// WaitReady waits until every node runs and is ready. The test fails if a node has exited, or is still stopped or not
// ready after settleTimeout.
func (r *Cluster) WaitReady() {
	r.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), settleTimeout)
	defer cancel()
	for i := range r.nodes {
		for {
			err := r.Exited(i)
			if err != nil {
				r.tb.Fatalf("node %s: %v", r.voters[i].ID, err)
			}
			if n := r.Node(i); n != nil {
				if err = n.Ready(ctx); err == nil {
					break
				}
			}
			if ctx.Err() != nil {
				r.tb.Fatalf("node %s is not ready: %v", r.voters[i].ID, err)
			}
			time.Sleep(5 * time.Millisecond)
		}
	}
}

// close kills all running nodes.
func (r *Cluster) close() {
	r.cancel()
	r.opening.Wait()
	var wg sync.WaitGroup
	for i := range r.nodes {
		r.Reconnect(i) // unblocks I/O on a link that is cut
		wg.Go(func() { r.Kill(i) })
	}
	wg.Wait()
}

// NonMemberConfig returns the configuration of an extra node that is not a member. It has a certificate from the
// region's CA, and lists itself and all members as voters.
func (r *Cluster) NonMemberConfig(id string) node.Config {
	v := settings.Voter{ID: id, Address: r.addresses(1)[0]}
	c := r.Config(0)
	c.NodeID = id
	c.NodeKey = seal.NewNodeKey(filepath.Join(r.root, id+".node-key"), nil)
	c.DataDir = filepath.Join(r.root, id)
	c.Transport = r.issueCertificate(v)
	link := newLink(r.sim)
	c.Transport.Listen = link.listen
	c.Transport.Dial = link.dial
	c.Voters = append(append([]settings.Voter(nil), r.voters...), v)
	c.Exit = func(error) { link.setExited(true) }
	return c
}
