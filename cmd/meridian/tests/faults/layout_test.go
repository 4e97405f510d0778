//go:build faults

package faults

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"meridian/cluster/membership/transport"
	"meridian/store/seal"
)

const (
	regionID  = "cn-faults-1"
	account   = "100000000000001"
	accessKey = "LTAIfaults"
	secret    = "faults-suite-only"
)

// node is one host of a region, and its server. Addresses are host:port.
type node struct {
	id                string
	api, cluster, ops string
	config, data, log string
	binary            string   // the build to run; empty for the build under test
	args              []string // extra arguments for the next starts
	proc              *process // nil if the server was never started

	member   string // the node's id in the region: equal to id at first, and new after each join
	joins    int
	former   []string // the data directories that this host used under its earlier node ids
	nonVoter bool
	https    string      // the API's HTTPS address, used after a join
	vacant   atomic.Bool // the host is not a member, or is joining or leaving
}

// region is three servers with a proxy between every ordered pair of them.
type region struct {
	t        testing.TB
	dir      string
	nodes    []*node // the hosts that are members of the region
	spare    []*node // hosts that are not members, and may join
	ca       *transport.CA
	links    *links
	launcher *launcher
	prefix   func(n *node) []string // a wrapper for the server's command line, such as strace
	// nextHeartbeat, unless nil, chooses the heartbeat timeout for each start of a server.
	nextHeartbeat func(n *node) time.Duration

	longestWait atomic.Int64 // the longest call of waitReady, in nanoseconds
}

// layOut writes the files for a region with the given numbers of nodes and spare hosts. Their data directories are in
// dataDir. The last arguments are extra settings in the form PATH=VALUE.
func layOut(t testing.TB, dir, dataDir string, count, spare int, set ...string) *region {
	t.Helper()
	r := &region{t: t, dir: dir}
	var err error
	if r.launcher, err = newLauncher(); err != nil {
		t.Fatal(err)
	}
	ports := freePorts(t, 4*(count+spare))
	take := func() string { p := ports[0]; ports = ports[1:]; return p }
	for i := range count + spare {
		id := fmt.Sprintf("n%d", i+1)
		r.nodes = append(r.nodes, &node{
			id: id, member: id, https: take(), api: take(), cluster: take(), ops: take(),
			config: filepath.Join(dir, id+".yaml"), data: filepath.Join(dataDir, id), log: filepath.Join(dir, id+".log"),
		})
	}
	if r.links, err = newLinks(r.nodes); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.end)
	for _, n := range r.nodes[count:] {
		r.vacate(n)
	}
	if err := r.write(set); err != nil {
		t.Fatal(err)
	}
	return r
}

func (r *region) write(set []string) (err error) {
	if r.ca, err = transport.NewCA(regionID); err != nil {
		return err
	}
	file := func(name string, text []byte) error { return os.WriteFile(filepath.Join(r.dir, name), text, 0o600) }
	errs := []error{
		file("ca.pem", r.ca.CertPEM()),
		file("root.secret", []byte(secret+"\n")),
		seal.GenerateFile(filepath.Join(r.dir, "root.key")),
	}
	for _, n := range r.nodes {
		cert, key, issued := r.ca.Issue(n.id, []string{"127.0.0.1"})
		text, written := r.configuration(n, set)
		errs = append(errs, issued, written, file(n.id+".crt", cert), file(n.id+".key", key), os.MkdirAll(n.data, 0o700),
			file(n.id+".yaml", text))
	}
	return errors.Join(errs...)
}

// configuration returns the contents of a server's configuration file.
func (r *region) configuration(n *node, set []string) ([]byte, error) {
	var voters []any
	for _, other := range r.nodes {
		voters = append(voters, map[string]any{"id": other.id, "address": other.cluster})
	}
	values := map[string]any{}
	for path, value := range map[string]any{
		"node.id": n.id, "node.data": n.data, "region.id": regionID, "region.account": account,
		"listen.api.address": "", "listen.http.address": n.api, "listen.ops.address": n.ops,
		"listen.cluster.address": n.cluster,
		"listen.cluster.tls":     map[string]any{"cert": n.id + ".crt", "key": n.id + ".key", "ca": "ca.pem"},
		"bootstrap.voters":       voters, "cluster.dial": r.dial(n),
		"access.root.id": accessKey, "access.root.secret": "file://root.secret", "seal.path": "root.key",
		"limits.aliases": 1_000_000, "limits.keys": 1_000_000, "limits.key_versions": 1_000_000,
		"disk.min_free": "16MiB", "disk.reserve": "1MiB", "shutdown.grace": "5s",
	} {
		place(values, path, value)
	}
	for _, s := range set {
		path, text, _ := strings.Cut(s, "=")
		place(values, path, text)
	}
	return yaml.Marshal(values)
}

// maxJoins is the number of times that one host can join the region.
const maxJoins = 40

// name returns the node id that a host uses when it joins the region for the i-th time.
func (n *node) name(i int) string { return fmt.Sprintf("%sj%d", n.id, i) }

// dial returns a node's cluster.dial setting, which maps each peer's id to the proxy in front of that peer. It includes
// the ids under which hosts may join later.
func (r *region) dial(n *node) map[string]string {
	dial := map[string]string{}
	for _, other := range r.hosts() {
		if other == n {
			continue
		}
		dial[other.id] = r.links.address(n, other)
		for i := 1; i <= maxJoins && len(r.spare) > 0; i++ {
			dial[other.name(i)] = dial[other.id]
		}
	}
	return dial
}

// place stores a value in nested maps, at a path whose parts are separated by dots.
func place(values map[string]any, path string, value any) {
	name, rest, deeper := strings.Cut(path, ".")
	if !deeper {
		values[name] = value
		return
	}
	inner, ok := values[name].(map[string]any)
	if !ok {
		inner = map[string]any{}
		values[name] = inner
	}
	place(inner, rest, value)
}

// freePorts returns unused TCP addresses on loopback, with ports below the kernel's ephemeral range. It reserves each
// port by holding the UDP port of the same number until the test ends. Package devregion follows the same convention,
// so no other test takes the ports of a stopped node.
func freePorts(t testing.TB, count int) []string {
	t.Helper()
	var addresses []string
	for range 1000 * count {
		address := fmt.Sprintf("127.0.0.1:%d", 15_000+rand.IntN(17_000))
		held, err := net.ListenPacket("udp", address)
		if err != nil {
			continue
		}
		t.Cleanup(func() { _ = held.Close() })
		l, err := net.Listen("tcp", address)
		if err != nil {
			continue
		}
		_ = l.Close()
		addresses = append(addresses, address)
		if len(addresses) == count {
			return addresses
		}
	}
	t.Fatal("no free ports")
	return nil
}
