//go:build faults

package faults

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"meridian/cmd/meridian/tests/harness"
)

// retry calls the given function until it succeeds, and fails the test after waitLimit.
func (r *run) retry(try func() error) {
	r.Helper()
	r.must(harness.Poll(waitLimit, 50*time.Millisecond, try))
}

// checkEqual returns an error unless the two values print identically.
func checkEqual(what string, got, want any) error {
	if fmt.Sprint(got) != fmt.Sprint(want) {
		return fmt.Errorf("%s: %v, want %v", what, got, want)
	}
	return nil
}

// meridian runs the binary in the given environment, and returns its output.
func meridian(env []string, args ...string) (string, error) {
	cmd := exec.Command(harness.Binary, args...)
	cmd.Env = env
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("meridian %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out)), err
}

// clusterCommand runs `meridian cluster` against a node.
func (r *run) clusterCommand(at *host, args ...string) (string, error) {
	return meridian(r.environment(at), append([]string{"cluster"}, args...)...)
}

// environment returns the variables that point the command line at a node.
func (r *run) environment(at *host) []string {
	return []string{
		"HOME=" + r.region.dir, "MERIDIAN_ENDPOINT=http://" + at.HTTP,
		"ALIBABA_CLOUD_ACCESS_KEY_ID=" + accessKey, "ALIBABA_CLOUD_ACCESS_KEY_SECRET=" + secret,
	}
}

// retryClusterCommand runs a "meridian cluster" command against one member after another until it succeeds, as an
// operator would during a fault.
func (r *run) retryClusterCommand(args ...string) (output string) {
	r.Helper()
	next := r.rand.IntN(len(r.region.nodes))
	r.retry(func() (err error) {
		next++
		output, err = r.clusterCommand(r.region.nodes[next%len(r.region.nodes)], args...)
		return err
	})
	return output
}

// callMeridian calls one of Meridian's own API actions directly, which is faster than starting a command.
func (r *run) callMeridian(at *host, action string, params map[string]string, out any) error {
	c := r.load.caller("operator")
	defer c.close()
	_, err := c.clients[at].CallMeridian(r.Context(), action, params, out)
	return err
}

type member struct{ NodeID, Role, Address, Trouble, Pending string }

// members returns the membership that a node has applied, by node id.
func (r *run) members(at *host) map[string]member {
	r.Helper()
	var out struct{ Nodes struct{ Node []member } }
	r.retry(func() error { return r.callMeridian(at, "DescribeCluster", nil, &out) })
	all := map[string]member{}
	for _, m := range out.Nodes.Node {
		all[m.NodeID] = m
	}
	return all
}

// The roles, as SetNodeRole takes them.
const (
	voter    = "voter"
	nonVoter = "non-voter"
	removed  = "removed" // also the role of a node that has not joined yet
)

func (m member) role() string {
	switch m.Role {
	case "":
		return removed
	case "leader":
		return voter
	}
	return m.Role
}

func (n *host) role() string {
	switch {
	case n.vacant.Load():
		return removed
	case n.nonVoter:
		return nonVoter
	}
	return voter
}

// awaitMembers waits until every member lists exactly the expected members and roles, all healthy and with
// no pending change.
func (r *run) awaitMembers() {
	r.Helper()
	r.region.waitReady(r.region.nodes...)
	want := map[string]string{}
	for _, n := range r.region.nodes {
		want[n.member] = n.role()
	}
	for _, at := range r.region.nodes {
		r.retry(func() error {
			got := map[string]string{}
			for id, m := range r.members(at) {
				got[id] = strings.TrimSpace(m.role() + " " + m.Trouble + " " + m.Pending)
			}
			return checkEqual("members at "+at.member, got, want)
		})
	}
}

// file writes a file into the region's directory, and returns its path.
func (r *run) file(name string, text []byte) (path string) {
	path = filepath.Join(r.region.dir, name)
	r.must(os.WriteFile(path, text, 0o600))
	return path
}

// importCA imports the test's CA into a region that was configured by hand, so that the region can issue certificates
// to nodes that join.
func (r *run) importCA() {
	key, err := r.region.ca.KeyPEM()
	r.must(err)
	r.retryClusterCommand("authority", "import", "--cert", r.file("authority.crt", r.region.ca.CertPEM()),
		"--key", r.file("authority.key", key))
}

// newHost gives a spare host a new id and an empty directory. It returns the flags to pass to "meridian init" or
// "meridian join" on that host.
func (r *run) newHost(n *host) []string {
	n.joins++
	if n.joins > maxJoins {
		r.Fatalf("the others have no proxy for join %d of %s", n.joins, n.ID)
	}
	dir := filepath.Join(r.region.dir, n.name(n.joins))
	n.become(dir, n.name(n.joins))
	flags := []string{"--dir", dir, "--name", n.member, "--address", "127.0.0.1"}
	for _, s := range []string{
		"listen.api.address=" + n.API, "listen.http.address=" + n.HTTP, "listen.ops.address=" + n.Ops,
		"listen.cluster.address=" + n.Cluster, "listen.cluster.advertise=" + n.Cluster,
		"disk.min_free=16MiB", "disk.reserve=1MiB",
	} {
		flags = append(flags, "--set", s)
	}
	return flags
}

// become sets the node's id, and sets its paths to the files that "meridian init" or "meridian join" creates in the
// given directory.
func (n *host) become(dir, id string) {
	n.former = append(n.former, n.DataDir)
	n.member = id
	n.ConfigFile = filepath.Join(dir, id+".yaml")
	n.DataDir = filepath.Join(dir, "data", id)
	n.LogFile = filepath.Join(filepath.Dir(dir), id+".log")
}

func (r *run) token() string { return r.retryClusterCommand("token", "--quiet") }

// joinLine gives a spare host a new id, and returns the "meridian join" command line for it.
func (r *run) joinLine(n *host, flags ...string) []string {
	n.nonVoter = true // a new node stays a non-voter until it is promoted
	dial, err := json.Marshal(r.region.dial(n))
	r.must(err)
	join := []string{harness.Binary, "join", r.token(), "--set", "cluster.dial=" + string(dial)}
	return slices.Concat(join, r.newHost(n), flags)
}

// launch starts a command on a host. If the command is "meridian init" or "meridian join", the process then keeps
// running as the host's server.
func (r *run) launch(n *host, line []string) { n.proc = r.region.launch(n, line) }

// finished reports whether "meridian init" or "meridian join" has completed on the host, and the server is ready.
func (n *host) finished() bool {
	ready, _ := n.ready()
	_, err := os.Stat(filepath.Join(filepath.Dir(n.ConfigFile), "unfinished"))
	return ready && os.IsNotExist(err)
}

// finish waits until "meridian init" or "meridian join" has completed on a host. It reruns the command only if the
// region was unavailable.
func (r *run) finish(n *host, line []string) {
	r.Helper()
	r.retry(func() error {
		switch {
		case n.finished():
			return nil
		case n.proc.Running():
		case n.proc.ExitStatus() == "exit status 5":
			r.launch(n, line)
		default:
			r.Fatalf("%s of %s ended with %s%s", line[1], n.member, n.proc.ExitStatus(), n.LogTail())
		}
		return fmt.Errorf("%s of %s does not complete%s", line[1], n.member, n.LogTail())
	})
}

func (r *run) join(n *host, flags ...string) {
	r.Helper()
	line := r.joinLine(n, flags...)
	r.launch(n, line)
	r.finish(n, line)
	r.region.occupy(n)
	r.expectAuditRecord("AddMember", n)
}

func (r *run) promote(n *host) {
	r.retryClusterCommand("promote", n.member)
	n.nonVoter = false
	r.expectAuditRecord("PromoteMember", n)
}

func (r *run) demote(n *host) {
	r.retryClusterCommand("demote", n.member)
	n.nonVoter = true
	r.expectAuditRecord("DemoteMember", n)
}

func (r *run) remove(n *host) {
	r.region.vacate(n)
	r.retryClusterCommand("remove", n.member)
	r.endsRemoved(n)
}

// endsRemoved checks that a removed server exits by itself, and logs the reason.
func (r *run) endsRemoved(n *host) {
	r.Helper()
	if !eventually(waitLimit, func() bool { return !n.proc.Running() }) || n.logged("this node was removed") == 0 {
		r.Fatalf("%s did not exit with a message about its removal%s", n.member, n.LogTail())
	}
	r.expectAuditRecord("RemoveMember", n)
}
