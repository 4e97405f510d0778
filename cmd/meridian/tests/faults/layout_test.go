//go:build faults

package faults

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"meridian/cluster/membership/transport"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/store/seal"
	"meridian/store/storetest/must"
)

const (
	regionID  = "cn-faults-1"
	account   = "100000000000001"
	accessKey = "LTAIfaults"
	secret    = "faults-suite-only"
)

// host is one machine of a region, and its server.
type host struct {
	devregion.Node
	binary string   // the build to run; empty for the build under test
	args   []string // extra arguments for the next starts
	proc   *process // nil if the server was never started

	member   string // the node's id in the region: equal to id at first, and new after each join
	joins    int
	former   []string // the data directories that this host used under its earlier node ids
	nonVoter bool
	vacant   atomic.Bool // the host is not a member, or is joining or leaving
}

// region is three servers with a proxy between every ordered pair of them.
type region struct {
	t        testing.TB
	dir      string
	nodes    []*host // the hosts that are members of the region
	spare    []*host // hosts that are not members, and may join
	ca       *transport.CA
	links    *links
	launcher *devregion.Launcher
	prefix   func(n *host) []string // a wrapper for the server's command line, such as strace
	// nextHeartbeat, unless nil, chooses the heartbeat timeout for each start of a server.
	nextHeartbeat func(n *host) time.Duration

	longestWait atomic.Int64 // the longest call of waitReady, in nanoseconds
}

// layOut writes the files for a region with the given numbers of nodes and spare hosts. Their data directories are in
// dataDir. The last arguments are extra settings in the form PATH=VALUE.
func layOut(t testing.TB, dir, dataDir string, count, spare int, set ...string) *region {
	t.Helper()
	// The first release takes MERIDIAN_DIR for a misspelt setting, and a server does not need it.
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "MERIDIAN_DIR=") })
	r := &region{t: t, dir: dir, launcher: &devregion.Launcher{Env: env}}
	ports := freePorts(t, 4*(count+spare))
	take := func() string { p := ports[0]; ports = ports[1:]; return p }
	for i := range count + spare {
		id := fmt.Sprintf("n%d", i+1)
		r.nodes = append(r.nodes, &host{member: id, Node: devregion.Node{
			ID: id, API: take(), HTTP: take(), Cluster: take(), Ops: take(),
			ConfigFile: filepath.Join(dir, id+".yaml"),
			DataDir:    filepath.Join(dataDir, id),
			LogFile:    filepath.Join(dir, id+".log"),
		}})
	}
	var err error
	if r.links, err = newLinks(r.nodes); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.end)
	for _, n := range r.nodes[count:] {
		r.vacate(n)
	}
	must.OK(t, r.write(set))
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
		cert, key, issued := r.ca.Issue(n.ID, []string{"127.0.0.1"})
		text, written := r.configuration(n, set)
		errs = append(errs, issued, written, file(n.ID+".crt", cert), file(n.ID+".key", key), os.MkdirAll(n.DataDir, 0o700),
			file(n.ID+".yaml", text))
	}
	return errors.Join(errs...)
}

// configuration returns the contents of a server's configuration file.
func (r *region) configuration(n *host, set []string) ([]byte, error) {
	var voters []any
	for _, other := range r.nodes {
		voters = append(voters, map[string]any{"id": other.ID, "address": other.Cluster})
	}
	values := map[string]any{}
	for path, value := range map[string]any{
		"node.id": n.ID, "node.data": n.DataDir, "region.id": regionID, "region.account": account,
		"listen.api.address": "", "listen.http.address": n.HTTP, "listen.ops.address": n.Ops,
		"listen.cluster.address": n.Cluster,
		"listen.cluster.tls":     map[string]any{"cert": n.ID + ".crt", "key": n.ID + ".key", "ca": "ca.pem"},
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
func (n *host) name(i int) string { return fmt.Sprintf("%sj%d", n.ID, i) }

// dial returns a node's cluster.dial setting, which maps each peer's id to the proxy in front of that peer. It includes
// the ids under which hosts may join later.
func (r *region) dial(n *host) map[string]string {
	dial := map[string]string{}
	for _, other := range r.hosts() {
		if other == n {
			continue
		}
		dial[other.ID] = r.links.address(n, other)
		for i := 1; i <= maxJoins && len(r.spare) > 0; i++ {
			dial[other.name(i)] = dial[other.ID]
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

// freePorts returns unused TCP addresses on loopback, which no other test takes until this one ends.
func freePorts(t testing.TB, count int) (addresses []string) {
	t.Helper()
	ports, reserved, err := devregion.ChoosePorts(0, count)
	must.OK(t, err)
	t.Cleanup(reserved.Close)
	for _, port := range ports {
		addresses = append(addresses, fmt.Sprintf("127.0.0.1:%d", port))
	}
	return addresses
}
