//go:build faults

package storage

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/regionstatus"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
	"meridian/store/storetest/must"
)

// These are RestartSec and RestartPreventExitStatus of the systemd unit.
const (
	restartDelay = 2 * time.Second
	exitConfig   = 78
)

type node struct {
	*devregion.Node
	host
	t        *testing.T
	volume   volume
	syscalls *interceptor
	client   *client.Client

	kill   func()        // sends SIGKILL and prevents restarts, but does not wait
	exited chan struct{} // closed once the node has exited and will not be restarted
	starts harness.List[time.Time]
	stops  harness.List[time.Time] // when the process was killed or exited by itself
	exits  harness.List[time.Time]
}

// start runs the server in the background, and restarts it as systemd would. If the node's previous process was killed,
// the new process starts only after the old one has exited. If the volume is frozen, the old process cannot exit until
// it is thawed.
func (n *node) start() {
	ctx, cancel := context.WithCancel(n.t.Context())
	n.kill = func() {
		n.stops.Add(time.Now())
		cancel()
	}
	log, err := os.OpenFile(n.LogFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	must.OK(n.t, err)
	previous := n.exited
	exited := make(chan struct{})
	n.exited = exited
	go func() {
		defer close(exited)
		defer log.Close()
		if previous != nil {
			<-previous
		}
		for {
			line := n.command(harness.Binary, "server", "--config", n.ConfigFile)
			c := exec.CommandContext(ctx, line[0], line[1:]...)
			c.Stdout = log
			c.Stderr = log
			n.starts.Add(time.Now())
			err := n.syscalls.run(c)
			fmt.Fprintln(log, "the process has ended:", err)
			if ctx.Err() != nil {
				return
			}
			n.stops.Add(time.Now())
			n.exits.Add(time.Now())
			if err == nil || c.ProcessState.ExitCode() == exitConfig {
				return
			}
			time.Sleep(restartDelay)
		}
	}()
}

// ranThroughout reports whether one process ran from a second before a period until a second after it.
func (n *node) ranThroughout(p period) bool {
	stops := n.stops.All()
	for i, start := range n.starts.All() {
		if p.start.Sub(start) > time.Second && (i >= len(stops) || stops[i].Sub(p.end) > time.Second) {
			return true
		}
	}
	return false
}

// meridian runs a subcommand on the node's host.
func (n *node) meridian(args ...string) (string, error) {
	return harness.RunContext(n.t.Context(), n.command(), n.Node, args...)
}

// get requests a path of the ops listener. Any status but 200 is a *client.Error.
func (n *node) get(path string) (string, error) { return harness.GetOps(n.Node, path, noticeLimit) }

// key is a key's id with one of its ciphertexts.
type key struct {
	id string
	harness.Ciphertext
}

func (n *node) newKey() key {
	id := harness.CreateKey(n.t, n.client)
	made, err := harness.Encrypt(n.t.Context(), n.client, id)
	must.OK(n.t, err)
	return key{id, made}
}

func (n *node) decrypt(k key) error {
	ctx, cancel := context.WithTimeout(n.t.Context(), noticeLimit)
	defer cancel()
	err := k.Decrypt(ctx, n.client)
	if errors.Is(err, harness.ErrWrongPlaintext) {
		n.t.Errorf("Decrypt on %s: %v", n.ID, err)
	}
	return err
}

// write creates a key whose description fills several packets.
func (n *node) write() (id string, _ error) {
	var description string
	for len(description) < 4000 {
		description += rand.Text()
	}
	var out harness.KeyResponse
	_, err := n.client.Call(n.t.Context(), "CreateKey", map[string]string{"Description": description}, &out)
	return out.KeyMetadata.KeyId, err
}

func (n *node) callOnKey(action, id string) error {
	_, err := n.client.Call(n.t.Context(), action, map[string]string{"KeyId": id}, nil)
	return err
}

type region struct {
	t      *testing.T
	subnet string
	logs   string // a directory that is kept if the test fails
	nodes  []*node
	ca     []byte
}

// settingUp lets only one test create its region at a time. Creating many concurrently would slow down the regions
// that other tests are measuring.
var settingUp sync.Mutex

// newRegion creates a region of three voters with "meridian init" and "meridian join". Each node gets the kind of
// volume that the given fault needs, but the fault is not injected yet. Pass fault{} for a region that will have no
// fault.
func newRegion(t *testing.T, id string, f fault, initFlags ...string) *region {
	r := &region{t: t, subnet: newSubnet(), logs: newVolume(t, t.TempDir(), tmpfs).dir}
	t.Cleanup(func() { r.keepLogs(id) })
	func() {
		settingUp.Lock()
		defer settingUp.Unlock()
		r.addNode(f, append([]string{"init", "--region", id}, initFlags...)...)
		token, err := r.nodes[0].meridian("cluster", "token", "--quiet", "--uses", "2")
		must.OK(t, err)
		r.addNode(f, "join", token)
		r.addNode(f, "join", token)
	}()
	must.OK(t, eventually(r.checkHealthy))

	ca, err := os.ReadFile(filepath.Join(harness.HostDir(r.nodes[0].Node), "ca.crt"))
	must.OK(t, err)
	r.ca = ca
	for _, n := range r.nodes {
		n.client = r.newClient(n)
	}
	return r
}

// newClient returns a client that uses the root access key and calls only node n.
func (r *region) newClient(n *node) *client.Client {
	secret, err := os.ReadFile(filepath.Join(harness.HostDir(r.nodes[0].Node), "root.secret"))
	must.OK(r.t, err)
	c, err := client.New(client.Config{
		Endpoints:   []string{n.Endpoint()},
		AccessKeyID: "root",
		Secret:      crypto.Secret(strings.TrimSpace(string(secret))),
		CA:          r.ca,
		OnlyCA:      true,
	})
	must.OK(r.t, err)
	r.t.Cleanup(c.Close)
	return c
}

// addNode sets up a new host with a subcommand such as "init" or "join", starts its node, and waits until that is
// ready.
func (r *region) addNode(f fault, subcommand ...string) {
	t := r.t
	dir := t.TempDir()
	id := fmt.Sprint("n", len(r.nodes)+1)
	n := &node{t: t, host: newHost(t, fmt.Sprint(r.subnet, 11+len(r.nodes)))}
	n.Node = &devregion.Node{
		ID:         id,
		API:        n.address + ":9410",
		Ops:        n.address + ":9412",
		ConfigFile: filepath.Join(dir, id+".yaml"),
		LogFile:    filepath.Join(r.logs, id+".log"),
	}
	n.volume = f.newVolume(t, filepath.Join(dir, "data"))
	n.syscalls = &interceptor{volume: n.volume, calls: f.intercepts}
	flags := []string{"--name", id, "--address", n.address, "--no-start", "--set", "listen.ops.address=:9412"}
	_, err := n.meridian(append(subcommand, flags...)...)
	must.OK(t, err)
	n.start()
	t.Cleanup(func() { <-n.exited })
	r.nodes = append(r.nodes, n)
	must.OK(t, eventually(func() error {
		_, err := n.get("/readyz")
		return err
	}))
}

func (r *region) keepLogs(id string) {
	if !r.t.Failed() {
		return
	}
	dir := filepath.Join(*keep, r.t.Name(), id)
	must.OK(r.t, os.RemoveAll(dir))
	must.OK(r.t, os.CopyFS(dir, os.DirFS(r.logs)))
	r.t.Log("the logs are in", dir)
}

// regionStatus is a region in the output of "meridian status", which prints each problem as a string.
type regionStatus struct {
	regionstatus.Status
	Problems []string `json:"problems"`
}

// status runs "meridian status" outside the nodes' network namespaces, as a client would.
func (r *region) status() (regionStatus, error) {
	var urls []string
	for _, n := range r.nodes {
		urls = append(urls, n.OpsURL())
	}
	// The command also prints a report when its exit code is not zero.
	out, err := harness.RunContext(r.t.Context(), nil, r.nodes[0].Node,
		"status", "--output", "json", "--ops", strings.Join(urls, ","))
	var report struct{ Regions []regionStatus }
	decodeErr := json.Unmarshal([]byte(out), &report)
	if decodeErr != nil || len(report.Regions) == 0 {
		return regionStatus{}, errors.Join(errors.New("status printed no report"), decodeErr, err)
	}
	return report.Regions[0], nil
}

func tolerance(s regionStatus) regionstatus.FailureTolerance {
	if s.FailureTolerance == nil {
		return regionstatus.FailureTolerance{}
	}
	return *s.FailureTolerance
}

func describe(s regionStatus) string {
	return fmt.Sprintf("leader %q, reads %s, writes %s, tolerance %+v, problems %v",
		s.Leader, s.Reads, s.Writes, tolerance(s), s.Problems)
}

func (r *region) checkHealthy() error {
	s, err := r.status()
	if err != nil {
		return err
	}
	if s.Reads != "all" || s.Writes != "taken" || tolerance(s).Reads != 1 || tolerance(s).Writes != 1 {
		return errors.New("the region is not healthy: " + describe(s))
	}
	return nil
}

// node returns the node with this id, or nil.
func (r *region) node(id string) *node {
	for _, n := range r.nodes {
		if n.ID == id {
			return n
		}
	}
	return nil
}
