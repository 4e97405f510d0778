package harness

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/store/storetest/must"
)

// Hosts is a region that is set up with init and join, as an operator would. Each node has a directory of its own, and
// protects its node key with a Provider. Region.Nodes lists the members.
type Hosts struct {
	*Regions
	Region    *devregion.Region
	Spare     []*devregion.Node // the hosts that have not joined
	Providers map[*devregion.Node]*Provider
	Dir       string // contains the hosts' directories and logs

	advertised map[*devregion.Node]string // the address of each host's proxy, if it has one
}

// PrepareHosts prepares the given number of regions with count nodes each, and starts nothing. The nodes of the first
// region become spare hosts, to be set up with Init, Join or Restore. set holds extra settings as PATH=VALUE.
func PrepareHosts(t testing.TB, regions, count int, set ...string) *Hosts {
	t.Helper()
	return PrepareRegions(t, regions, count, set...).prepareHosts()
}

// PrepareHostsOf is like PrepareHosts for one region with the given id. The hosts' names begin with prefix.
func PrepareHostsOf(t testing.TB, region, prefix string, count int, set ...string) *Hosts {
	t.Helper()
	r := PrepareRegions(t, 1, count, set...)
	r.Layout.Regions[0].ID = region
	for i, n := range r.Layout.Nodes() {
		n.ID = fmt.Sprint(prefix, i+1)
		n.Region = region
	}
	return r.prepareHosts()
}

func (r *Regions) prepareHosts() *Hosts {
	t := r.T
	h := &Hosts{
		Regions:    r,
		Providers:  map[*devregion.Node]*Provider{},
		Dir:        t.TempDir(),
		advertised: map[*devregion.Node]string{},
	}
	h.Region = &devregion.Region{ID: r.Layout.Regions[0].ID, Dir: r.Layout.Regions[0].Dir}
	h.Spare = slices.Clone(r.Layout.Regions[0].Nodes)
	for _, n := range h.Spare {
		dir := filepath.Join(h.Dir, n.ID)
		n.ConfigFile = filepath.Join(dir, n.ID+".yaml")
		n.DataDir = filepath.Join(dir, "data", n.ID)
		n.LogFile = dir + ".log"
		h.Providers[n] = newProvider(t, filepath.Join(dir, "seal", "own.key"))
	}
	t.Cleanup(func() { r.Kill(slices.Collect(maps.Keys(r.Running))...) }) // before the directories are removed
	return h
}

// WithProviders gives each node of a prepared region a Provider, from its next start on. The result has no spare hosts.
func (r *Regions) WithProviders(region *devregion.Region) *Hosts {
	h := &Hosts{Regions: r, Region: region, Providers: map[*devregion.Node]*Provider{}, Dir: region.Dir}
	for _, n := range region.Nodes {
		h.Providers[n] = newProvider(r.T, filepath.Join(region.Dir, n.ID+".own.key"))
		for _, s := range h.Providers[n].settings() {
			r.nodeArgs[n] = append(r.nodeArgs[n], "--set", s)
		}
	}
	r.T.Cleanup(func() { r.Kill(slices.Collect(maps.Keys(r.Running))...) }) // before the providers are removed
	return h
}

// HostDir returns the directory that contains a node's configuration and keys.
func HostDir(n *devregion.Node) string { return filepath.Dir(n.ConfigFile) }

// TakeSpare returns a host that has not joined, with the flags that set it up without starting its node.
func (h *Hosts) TakeSpare() (n *devregion.Node, flags []string) {
	n = h.Spare[0]
	h.Spare = h.Spare[1:]
	flags = []string{"--dir", HostDir(n), "--name", n.ID, "--address", "127.0.0.1", "--no-start"}
	settings := append(h.Providers[n].settings(),
		"listen.api.address="+n.API,
		"listen.http.address="+n.HTTP,
		"listen.ops.address="+n.Ops,
		"listen.cluster.address="+n.Cluster,
		"listen.cluster.advertise="+n.Cluster,
		"disk.reserve=1MiB")
	if address, ok := h.advertised[n]; ok {
		settings = append(settings, "listen.api.advertise="+address)
	}
	for _, s := range settings {
		flags = append(flags, "--set", s)
	}
	return n, flags
}

// Init creates the region on a spare host, with extra flags for init.
func (h *Hosts) Init(flags ...string) {
	h.T.Helper()
	n, hostFlags := h.TakeSpare()
	region := []string{
		"init", "--region", h.Region.ID, "--root-secret", filepath.Join(h.Region.Dir, "root.secret"),
		"--set", "access.root.id=" + devregion.AccessKeyID,
	}
	h.MustRun(n, slices.Concat(region, hostFlags, flags)...)
	h.Region.CAFile = filepath.Join(HostDir(n), "ca.crt")
	h.StartMember(n)
}

// Restore creates the region on a spare host from a backup, with extra flags for backup restore.
func (h *Hosts) Restore(backup string, flags ...string) {
	h.T.Helper()
	n, hostFlags := h.TakeSpare()
	h.MustRun(n, slices.Concat([]string{"backup", "restore", backup}, hostFlags, flags)...)
	h.Region.CAFile = filepath.Join(HostDir(n), "ca.crt")
	h.StartMember(n)
}

// Token returns a token with which two hosts can join.
func (h *Hosts) Token() string {
	h.T.Helper()
	return h.MustRun(h.Region.Nodes[0], "cluster", "token", "--quiet", "--uses", "2")
}

// Join adds a spare host to the region, with extra flags for join.
func (h *Hosts) Join(token string, flags ...string) *devregion.Node {
	h.T.Helper()
	n, hostFlags := h.TakeSpare()
	h.MustRun(n, slices.Concat([]string{"join", token}, hostFlags, flags)...)
	h.StartMember(n)
	return n
}

// StartMember starts the node of a host that has been set up, waits until it is ready, and adds it to Region.Nodes.
func (h *Hosts) StartMember(n *devregion.Node) {
	h.T.Helper()
	h.Start(n)
	h.WaitReady(n)
	h.Region.Nodes = append(h.Region.Nodes, n)
}

// WaitForVoters waits until a running member lists as many members as Region.Nodes has, three of which vote. The region
// then tolerates the loss of a node.
func (h *Hosts) WaitForVoters() {
	h.T.Helper()
	c := RootClient(h.T, h.RunningMembers()[0])
	Retry(h.T, "waiting for the voters of "+h.Region.ID, func() error {
		var described struct {
			Nodes struct{ Node []struct{ Role string } }
		}
		_, err := c.CallMeridian(h.T.Context(), protocol.ActionDescribeCluster, nil, &described)
		voters := 0
		for _, n := range described.Nodes.Node {
			if n.Role == "leader" || n.Role == "voter" {
				voters++
			}
		}
		if err == nil && (voters < 3 || len(described.Nodes.Node) != len(h.Region.Nodes)) {
			return fmt.Errorf("the members are %v", described.Nodes.Node)
		}
		return err
	})
}

// RunningMembers returns the members whose servers are running.
func (h *Hosts) RunningMembers() []*devregion.Node {
	exited := func(n *devregion.Node) bool { return !h.Running[n].Running() }
	return slices.DeleteFunc(slices.Clone(h.Region.Nodes), exited)
}

// Run runs a subcommand on a node's host, and returns its standard output. The error includes its standard error.
func (r *Regions) Run(on *devregion.Node, args ...string) (string, error) {
	return r.RunBelow(nil, on, args...)
}

// RunBelow is like Run, but passes the subcommand to another program, such as strace.
func (r *Regions) RunBelow(program []string, on *devregion.Node, args ...string) (string, error) {
	return RunContext(r.T.Context(), program, on, args...)
}

// RunContext is like RunBelow, but kills the subcommand with SIGKILL when ctx is done.
func RunContext(ctx context.Context, program []string, on *devregion.Node, args ...string) (string, error) {
	var stderr bytes.Buffer
	ctx, cancel := context.WithTimeout(ctx, 5*clitest.Timeout)
	defer cancel()
	line := slices.Concat(program, []string{Binary}, args)
	c := exec.CommandContext(ctx, line[0], line[1:]...)
	c.Env = append(os.Environ(), "MERIDIAN_DIR="+HostDir(on), "HOME="+HostDir(on))
	c.Stderr = &stderr
	out, err := c.Output()
	if err != nil {
		err = fmt.Errorf("meridian %s: %w: %s%s", strings.Join(args, " "), err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// MustRun is like Run, but an error fails the test.
func (r *Regions) MustRun(on *devregion.Node, args ...string) string {
	r.T.Helper()
	out, err := r.Run(on, args...)
	must.OK(r.T, err)
	return out
}
