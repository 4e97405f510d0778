package harness

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/target"
	"meridian/store/storetest/must"
)

// ProcessesWith returns the PID and command line of every other process whose command line contains text. Arguments are
// separated by NUL bytes for the comparison, so text cannot span two of them. Without /proc it finds nothing.
func ProcessesWith(text string) []string {
	entries, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	var found []string
	for _, path := range entries {
		pid := filepath.Base(filepath.Dir(path))
		line, err := os.ReadFile(path)
		if err == nil && pid != fmt.Sprint(os.Getpid()) && bytes.Contains(line, []byte(text)) {
			found = append(found, pid+" "+string(bytes.ReplaceAll(line, []byte{0}, []byte(" "))))
		}
	}
	return found
}

// Regions is a set of regions of real server processes, which are killed when the test ends.
type Regions struct {
	T        testing.TB
	Layout   *devregion.Layout
	Launcher *devregion.Launcher
	Running  map[*devregion.Node]*devregion.Process

	nodeArgs map[*devregion.Node][]string // passed in addition to Launcher.Args
}

// StartRegions starts count regions with nodes servers each, and waits until every server can decrypt. set holds extra
// settings as PATH=VALUE. If the test fails, the tail of each server's log is printed.
func StartRegions(t testing.TB, count, nodes int, set ...string) *Regions {
	t.Helper()
	r := PrepareRegions(t, count, nodes, set...)
	r.Start(r.Layout.Nodes()...)
	r.WaitReady(r.Layout.Nodes()...)
	return r
}

// PrepareRegions is like StartRegions, but does not start the servers.
func PrepareRegions(t testing.TB, count, nodes int, set ...string) *Regions {
	t.Helper()
	return PrepareRegionsIn(t, t.TempDir(), count, nodes, set...)
}

// PrepareRegionsIn is like PrepareRegions for a given directory, which may hold the regions of an earlier run.
func PrepareRegionsIn(t testing.TB, dir string, count, nodes int, set ...string) *Regions {
	t.Helper()
	layout, err := devregion.Prepare(devregion.Options{Dir: dir, Regions: count, Nodes: nodes})
	must.OK(t, err)
	r := &Regions{
		T:        t,
		Layout:   layout,
		Launcher: &devregion.Launcher{Binary: Binary},
		Running:  map[*devregion.Node]*devregion.Process{},
		nodeArgs: map[*devregion.Node][]string{},
	}
	for _, s := range set {
		r.Launcher.Args = append(r.Launcher.Args, "--set", s)
	}
	t.Cleanup(layout.Close)
	t.Cleanup(r.Close)
	return r
}

// Close kills all servers and, if the test has failed, logs the tail of each server's log. It runs automatically when
// the test ends. A test must not call it as well, because a second call panics.
func (r *Regions) Close() {
	for _, p := range r.Running {
		p.Kill()
	}
	r.Launcher.Close()
	if r.T.Failed() {
		for _, n := range r.Layout.Nodes() {
			r.T.Logf("%s%s", n.ID, n.LogTail())
		}
	}
}

// Start starts the nodes' servers without waiting for them. It does not stop a server that is still running.
func (r *Regions) Start(nodes ...*devregion.Node) {
	r.T.Helper()
	common := r.Launcher.Args
	defer func() { r.Launcher.Args = common }()
	for _, n := range nodes {
		r.Launcher.Args = slices.Concat(common, r.nodeArgs[n])
		p, err := r.Launcher.Start(n)
		must.OK(r.T, err)
		r.Running[n] = p
	}
}

// WaitReady waits until the nodes can decrypt.
func (r *Regions) WaitReady(nodes ...*devregion.Node) {
	r.T.Helper()
	var processes []*devregion.Process
	for _, n := range nodes {
		processes = append(processes, r.Running[n])
	}
	ctx, cancel := context.WithTimeout(r.T.Context(), clitest.Timeout)
	defer cancel()
	must.OK(r.T, devregion.WaitReady(ctx, processes))
}

// Kill sends SIGKILL to all the nodes, and then waits for them to exit.
func (r *Regions) Kill(nodes ...*devregion.Node) {
	for _, n := range nodes {
		r.Running[n].Signal(os.Kill)
	}
	for _, n := range nodes {
		<-r.Running[n].Done()
	}
}

// Stop stops the nodes gracefully. The test fails if a server has to be killed or exits with an error.
func (r *Regions) Stop(nodes ...*devregion.Node) {
	r.T.Helper()
	var processes []*devregion.Process
	for _, n := range nodes {
		processes = append(processes, r.Running[n])
	}
	for _, late := range devregion.StopAll(processes, clitest.Timeout) {
		r.T.Errorf("%s did not stop", late.ID)
	}
	for _, p := range processes {
		if p.ExitStatus() != "exit status 0" {
			r.T.Errorf("%s ended with %s; want exit status 0%s", p.Node.ID, p.ExitStatus(), p.Node.LogTail())
		}
	}
}

// Leader waits until the region has a leader and returns it.
func (r *Regions) Leader(region *devregion.Region) *devregion.Node {
	r.T.Helper()
	var leader *devregion.Node
	if !clitest.Eventually(func() bool {
		var err error
		leader, err = region.Leader(r.T.Context())
		return err == nil
	}) {
		r.T.Fatalf("%s has no leader", region.ID)
	}
	return leader
}

// Others returns all nodes of the region except one.
func Others(region *devregion.Region, except *devregion.Node) []*devregion.Node {
	return Without(region.Nodes, except)
}

// Without returns a copy of a list of nodes without the given ones.
func Without[N comparable](nodes []N, except ...N) []N {
	return slices.DeleteFunc(slices.Clone(nodes), func(n N) bool { return slices.Contains(except, n) })
}

// Client returns a client that tries the given nodes in order, or all nodes of the region if none is given.
func (r *Regions) Client(region *devregion.Region, nodes ...*devregion.Node) *client.Client {
	r.T.Helper()
	if len(nodes) == 0 {
		nodes = region.Nodes
	}
	c, err := region.Client(nodes...)
	must.OK(r.T, err)
	r.T.Cleanup(c.Close)
	return c
}

// RegionsFile writes a file for the --regions flag and returns its path.
func (r *Regions) RegionsFile() string {
	r.T.Helper()
	var ready target.ReadyFile
	for _, region := range r.Layout.Regions {
		entry := target.ReadyRegion{
			ID:              region.ID,
			Account:         devregion.Account,
			CAFile:          region.CAFile,
			AccessKeyID:     devregion.AccessKeyID,
			AccessKeySecret: devregion.AccessKeySecret,
		}
		for _, n := range region.Nodes {
			entry.Endpoints = append(entry.Endpoints, n.Endpoint())
		}
		ready.Regions = append(ready.Regions, entry)
	}
	path := filepath.Join(r.T.TempDir(), "regions.json")
	must.OK(r.T, ready.Write(path))
	return path
}

// Must calls an action and returns the decoded response. An error fails the test.
func Must[T any](t testing.TB, c *client.Client, action string, params map[string]string) T {
	t.Helper()
	var out T
	if _, err := c.Call(t.Context(), action, params, &out); err != nil {
		t.Fatalf("%s: %v", action, err)
	}
	return out
}

// MustMeridian is like Must for an action of Meridian's own API version.
func MustMeridian[T any](t testing.TB, c *client.Client, action string, params map[string]string) T {
	t.Helper()
	var out T
	if _, err := c.CallMeridian(t.Context(), action, params, &out); err != nil {
		t.Fatalf("%s: %v", action, err)
	}
	return out
}

// The fields of API responses that the tests read.
type (
	KeyResponse struct {
		KeyMetadata struct{ KeyId, KeyState string }
	}
	CryptResponse struct{ KeyId, CiphertextBlob, Plaintext string }
)

// CreateKey creates a key and returns its ID.
func CreateKey(t testing.TB, c *client.Client) string {
	t.Helper()
	return Must[KeyResponse](t, c, "CreateKey", nil).KeyMetadata.KeyId
}

// Get requests a path from a node's ops listener. A connection error fails the test.
func (r *Regions) Get(n *devregion.Node, path string) (status int, body string) {
	r.T.Helper()
	status, body = TryGet(n.OpsURL() + path)
	if status == 0 {
		r.T.Fatalf("GET %s on %s: %s", path, n.ID, body)
	}
	return status, body
}

// TryGet requests a URL. If the request fails, status is 0 and body is the error message.
func TryGet(url string) (status int, body string) {
	resp, err := http.Get(url)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(text)
}

// LogEvents returns the event names in a node's JSON log, in order, including those from before a restart.
func LogEvents(t testing.TB, n *devregion.Node) []string {
	t.Helper()
	text, err := os.ReadFile(n.LogFile)
	must.OK(t, err)
	var events []string
	for line := range strings.Lines(string(text)) {
		if _, rest, ok := strings.Cut(line, `"event":"`); ok {
			name, _, _ := strings.Cut(rest, `"`)
			events = append(events, name)
		}
	}
	return events
}
