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
)

// until repeats something until it succeeds.
func (r *run) until(try func() error) {
	r.Helper()
	for end := time.Now().Add(patience); ; time.Sleep(50 * time.Millisecond) {
		if err := try(); err == nil || time.Now().After(end) {
			r.must(err)
			return
		}
	}
}

func same(what string, got, want any) error {
	if fmt.Sprint(got) != fmt.Sprint(want) {
		return fmt.Errorf("%s: %v, want %v", what, got, want)
	}
	return nil
}

// meridian runs the command line in an environment, and returns what it says.
func meridian(env []string, args ...string) (string, error) {
	cmd := exec.Command(*binary, args...)
	cmd.Env = env
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("meridian %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out)), err
}

// verb runs `meridian cluster` against a node.
func (r *run) verb(at *node, args ...string) (string, error) {
	return meridian(r.environment(at), append([]string{"cluster"}, args...)...)
}

// environment leads the command line to a node.
func (r *run) environment(at *node) []string {
	return []string{
		"HOME=" + r.region.dir, "MERIDIAN_ENDPOINT=http://" + at.api,
		"ALIBABA_CLOUD_ACCESS_KEY_ID=" + accessKey, "ALIBABA_CLOUD_ACCESS_KEY_SECRET=" + secret,
	}
}

// operate repeats a verb at one member after the other, as an operator does whom a fault gets in the way of.
func (r *run) operate(args ...string) (said string) {
	r.Helper()
	next := r.rand.IntN(len(r.region.nodes))
	r.until(func() (err error) {
		next++
		said, err = r.verb(r.region.nodes[next%len(r.region.nodes)], args...)
		return err
	})
	return said
}

// callOwn makes one call of Meridian's own, sooner than a command would.
func (r *run) callOwn(at *node, action string, params map[string]string, out any) error {
	c := r.load.caller("operator")
	defer c.close()
	_, err := c.clients[at].CallMeridian(r.Context(), action, params, out)
	return err
}

type member struct{ NodeID, Role, Address, Trouble, Pending string }

// members are those of the configuration that a node has applied, by their ids.
func (r *run) members(at *node) map[string]member {
	r.Helper()
	var out struct{ Nodes struct{ Node []member } }
	r.until(func() error { return r.callOwn(at, "DescribeCluster", nil, &out) })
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
	removed  = "removed" // or not added yet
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

func (n *node) role() string {
	switch {
	case n.vacant.Load():
		return removed
	case n.nonVoter:
		return nonVoter
	}
	return voter
}

// awaitMembers waits until every member names just those that the suite counts, in their roles, well and with nothing pending.
func (r *run) awaitMembers() {
	r.Helper()
	r.region.waitReady(r.region.nodes...)
	want := map[string]string{}
	for _, n := range r.region.nodes {
		want[n.member] = n.role()
	}
	for _, at := range r.region.nodes {
		r.until(func() error {
			got := map[string]string{}
			for id, m := range r.members(at) {
				got[id] = strings.TrimSpace(m.role() + " " + m.Trouble + " " + m.Pending)
			}
			return same("members at "+at.member, got, want)
		})
	}
}

// file writes one into the region's folder.
func (r *run) file(name string, text []byte) (path string) {
	path = filepath.Join(r.region.dir, name)
	r.must(os.WriteFile(path, text, 0o600))
	return path
}

// importAuthority has the region, which was formed by hand, issue certificates.
func (r *run) importAuthority() {
	key, err := r.region.ca.KeyPEM()
	r.must(err)
	r.operate("authority", "import", "--cert", r.file("authority.crt", r.region.ca.CertPEM()), "--key", r.file("authority.key", key))
}

// newHost gives a spare host a new id and an empty folder, and returns the flags of init and join for it.
func (r *run) newHost(n *node) []string {
	if n.joins++; n.joins > maxJoins {
		r.Fatalf("the others have no proxy for join %d of %s", n.joins, n.id)
	}
	dir := filepath.Join(r.region.dir, n.name(n.joins))
	n.become(dir, n.name(n.joins))
	flags := []string{"--dir", dir, "--name", n.member, "--address", "127.0.0.1"}
	for _, s := range []string{
		"listen.api.address=" + n.https, "listen.http.address=" + n.api, "listen.ops.address=" + n.ops,
		"listen.cluster.address=" + n.cluster, "listen.cluster.advertise=" + n.cluster,
		"disk.min_free=16MiB", "disk.reserve=1MiB",
	} {
		flags = append(flags, "--set", s)
	}
	return flags
}

// become notes where init and join put a member's files.
func (n *node) become(dir, id string) {
	n.former = append(n.former, n.data)
	n.member, n.config, n.data = id, filepath.Join(dir, id+".yaml"), filepath.Join(dir, "data", id)
	n.log = filepath.Join(filepath.Dir(dir), id+".log")
}

func (r *run) token() string { return r.operate("token", "--quiet") }

// joinLine is the command by which a spare host joins.
func (r *run) joinLine(n *node, flags ...string) []string {
	n.nonVoter = true // until it is promoted
	dial, err := json.Marshal(r.region.dial(n))
	r.must(err)
	return slices.Concat([]string{*binary, "join", r.token(), "--set", "cluster.dial=" + string(dial)}, r.newHost(n), flags)
}

// launch starts a command on a host. That of init or join goes on as its server.
func (r *run) launch(n *node, line []string) {
	var err error
	n.proc, err = r.region.launcher.start(n.log, line[0], line[1:]...)
	r.must(err)
}

// finished says whether init or join has only its server left to run.
func (n *node) finished() bool {
	ready, _ := n.ready()
	_, err := os.Stat(filepath.Join(filepath.Dir(n.config), "unfinished"))
	return ready && os.IsNotExist(err)
}

// finish waits for that. It types the line again only if the command found the region unavailable.
func (r *run) finish(n *node, line []string) {
	r.Helper()
	r.until(func() error {
		switch {
		case n.finished():
			return nil
		case n.proc.running():
		case n.proc.ending() == "exit status 5":
			r.launch(n, line)
		default:
			r.Fatalf("%s of %s ended with %s%s", line[1], n.member, n.proc.ending(), n.logTail())
		}
		return fmt.Errorf("%s of %s does not come to its end%s", line[1], n.member, n.logTail())
	})
}

func (r *run) join(n *node, flags ...string) {
	r.Helper()
	line := r.joinLine(n, flags...)
	r.launch(n, line)
	r.finish(n, line)
	r.region.occupy(n)
	r.did("AddMember", n)
}

func (r *run) promote(n *node) {
	r.operate("promote", n.member)
	n.nonVoter = false
	r.did("PromoteMember", n)
}

func (r *run) demote(n *node) {
	r.operate("demote", n.member)
	n.nonVoter = true
	r.did("DemoteMember", n)
}

func (r *run) remove(n *node) {
	r.region.vacate(n)
	r.operate("remove", n.member)
	r.endsRemoved(n)
}

// endsRemoved wants a server to end by itself, and to say why.
func (r *run) endsRemoved(n *node) {
	r.Helper()
	if !eventually(patience, func() bool { return !n.proc.running() }) || n.logged("this node was removed") == 0 {
		r.Fatalf("%s does not end as one that was removed%s", n.member, n.logTail())
	}
	r.did("RemoveMember", n)
}
