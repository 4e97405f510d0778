//go:build faults

package faults

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"meridian/cmd/meridian/tests/harness"
)

// waitLimit limits every wait. It is so generous that only a real failure of the region exceeds it.
const waitLimit = 60 * time.Second

// opsTimeout limits a request to an ops listener.
const opsTimeout = 2 * time.Second

// eventually waits until a condition holds, and returns false on timeout.
func eventually(within time.Duration, holds func() bool) bool {
	deadline := time.Now().Add(within)
	for !holds() {
		if time.Now().After(deadline) {
			return false
		}
		time.Sleep(5 * time.Millisecond)
	}
	return true
}

// start starts servers, or starts them again, and does not wait for them.
func (r *region) start(nodes ...*host) {
	r.t.Helper()
	for _, n := range nodes {
		command := append([]string{cmp.Or(n.binary, harness.Binary), "server", "--config", n.ConfigFile}, n.args...)
		if r.nextHeartbeat != nil {
			command = append(command, "--set", "raft.heartbeat_timeout="+r.nextHeartbeat(n).String())
		}
		if r.prefix != nil {
			command = append(r.prefix(n), command...)
		}
		p := r.launch(n, command)
		if r.prefix != nil {
			p.pid = r.wrappedServerPID(p, cmp.Or(n.binary, harness.Binary))
		}
		n.proc = p
	}
}

// wrappedServerPID returns the pid of the server that a wrapper such as strace has started.
func (r *region) wrappedServerPID(p *process, program string) int {
	r.t.Helper()
	var pid int
	if !eventually(waitLimit, func() bool {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", p.PID(), p.PID()))
		for field := range strings.FieldsSeq(string(text)) {
			exe, _ := os.ReadFile("/proc/" + field + "/cmdline")
			if strings.HasPrefix(string(exe), program+"\x00") {
				pid, _ = strconv.Atoi(field)
			}
		}
		return pid != 0 || !p.Running()
	}) || pid == 0 {
		r.t.Fatal("the server did not start under its tracer")
	}
	return pid
}

// ready reports whether a node can decrypt now, and the reason if it cannot.
func (n *host) ready() (bool, string) {
	if _, err := harness.GetOps(&n.Node, "/readyz", opsTimeout); err != nil {
		return false, err.Error()
	}
	return true, ""
}

// waitReady waits until servers can decrypt. It fails the test if one of them exits.
func (r *region) waitReady(nodes ...*host) {
	r.t.Helper()
	began := time.Now()
	defer func() { r.longestWait.Store(max(r.longestWait.Load(), int64(time.Since(began)))) }()
	for _, n := range nodes {
		var reason string
		if !eventually(waitLimit, func() bool {
			if !n.proc.Running() {
				r.t.Fatalf("%s ended: %s%s", n.ID, n.proc.ExitStatus(), n.LogTail())
			}
			var ok bool
			ok, reason = n.ready()
			return ok
		}) {
			r.t.Fatalf("%s is not ready: %s%s", n.ID, reason, n.LogTail())
		}
	}
}

// metric returns the value of one of a node's metrics, or false if it cannot be read.
func (n *host) metric(name string) (float64, bool) {
	page, err := harness.GetOps(&n.Node, "/metrics", opsTimeout)
	if err != nil {
		return 0, false
	}
	for line := range strings.SplitSeq(page, "\n") {
		if rest, ok := strings.CutPrefix(line, name+" "); ok {
			value, err := strconv.ParseFloat(rest, 64)
			return value, err == nil
		}
	}
	return 0, false
}

func (n *host) leads() bool {
	value, ok := n.metric("meridian_raft_is_leader")
	return ok && value == 1
}

// leader waits until a node other than the given ones is the leader, and returns it.
func (r *region) leader(but ...*host) *host {
	r.t.Helper()
	var found *host
	if !eventually(waitLimit, func() bool {
		found = nil
		for _, n := range r.without(but...) {
			if n.proc != nil && n.proc.Running() && n.leads() {
				found = n
			}
		}
		return found != nil
	}) {
		r.t.Fatal("no node leads")
	}
	return found
}

// without returns the region's nodes, except for the given ones.
func (r *region) without(but ...*host) []*host { return harness.Without(r.nodes, but...) }

// hosts returns members and spare hosts. Clients call both, because a removed node must not serve stale data either.
func (r *region) hosts() []*host { return slices.Concat(r.nodes, r.spare) }

// vacate moves a node from the test's list of members to its list of spare hosts. This is only bookkeeping, and does
// not change the region's real membership.
func (r *region) vacate(n *host) {
	n.vacant.Store(true)
	r.nodes = r.without(n)
	r.spare = append(r.spare, n)
}

// occupy moves a node from the test's list of spare hosts to its list of members. This is only bookkeeping, and does
// not change the region's real membership.
func (r *region) occupy(n *host) {
	n.vacant.Store(false)
	r.nodes = append(r.nodes, n)
	r.spare = slices.DeleteFunc(r.spare, func(s *host) bool { return s == n })
}

// kill sends SIGKILL to servers, as close to simultaneously as possible.
func (r *region) kill(nodes ...*host) {
	for _, n := range nodes {
		n.proc.signal(syscall.SIGKILL)
	}
	for _, n := range nodes {
		n.proc.kill()
	}
}

// stop stops servers cleanly.
func (r *region) stop(nodes ...*host) {
	r.t.Helper()
	for _, n := range nodes {
		n.proc.signal(syscall.SIGTERM)
	}
	for _, n := range nodes {
		select {
		case <-n.proc.Done():
		case <-time.After(waitLimit):
			r.t.Fatalf("%s did not stop%s", n.ID, n.LogTail())
		}
		if n.proc.ExitStatus() != "exit status 0" {
			r.t.Errorf("%s ended with %s, want exit status 0%s", n.ID, n.proc.ExitStatus(), n.LogTail())
		}
	}
}

// logged counts the lines of a node's log that hold a text.
func (n *host) logged(text string) int {
	all, _ := os.ReadFile(n.LogFile)
	return strings.Count(string(all), text)
}

func (r *region) end() {
	for _, n := range r.hosts() {
		if n.proc != nil {
			n.proc.signal(syscall.SIGCONT)
			n.proc.kill()
		}
	}
	r.links.close()
	r.launcher.Close()
	if r.t.Failed() {
		r.keep()
	}
}

// keep saves the nodes' logs and data after a failed test. It copies them to the directory that also holds the test's
// record of client calls.
func (r *region) keep() {
	to := keepDir(r.t.Name())
	if err := os.MkdirAll(to, 0o700); err != nil {
		r.t.Log(err)
		return
	}
	if out, err := exec.Command("cp", "-r", r.dir+"/.", to).CombinedOutput(); err != nil {
		r.t.Logf("keeping logs: %v %s", err, out)
	}
	r.t.Logf("logs and data are kept in %s", to)
}

func keepDir(test string) string {
	return filepath.Join(*keep, strings.ReplaceAll(test, "/", "-"))
}
