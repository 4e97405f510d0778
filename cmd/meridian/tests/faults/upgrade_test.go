//go:build faults && upgrade

package faults

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"meridian/cmd/meridian/tests/harness"
	"meridian/store"
)

var earlier = flag.String("upgrade.from", "", "the meridian binary of the release that a region is upgraded from")

// No client call fails while a region under load is upgraded node by node from the last release, raised to this
// build's feature level, downgraded, upgraded again, and given new members.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel() // The gate runs it beside TestStoppedRegionStartsOnThisBuild, which mostly waits.
	if *earlier == "" {
		t.Fatal("-upgrade.from has to name the binary of the last release")
	}
	s := rollingUpgrade
	s.steady = true
	s.smooth = true
	s.overlap = 1000
	s.load = sizes{writers: 2, readers: 2, crypto: 1, trials: 4, contenders: 2}
	s.set = append([]string{frequentStateChecks}, frequentSnapshots...)
	s.prepare = func(r *run) { r.install(*earlier, r.region.nodes...) }
	s.run = func(r *run) {
		clients := startClients(r)
		u := &upgrade{run: r}
		u.checkCiphertexts()
		upgradeThereAndBack(u)
		clients.end()
		// Each restart may lose one request, by closing an idle connection just as the request arrives on it.
		r.countUnanswered(r.rounds)
	}
	s.start(t)
}

// frequentStateChecks is the setting that sameState needs.
const frequentStateChecks = "raft.state_check=1s"

// frequentSnapshots are the settings that outrun needs.
var frequentSnapshots = []string{
	"raft.snapshot_interval=1s", "raft.snapshot_threshold=20", "raft.trailing_logs=" + strconv.Itoa(trailingLogs),
}

// trailingLogs is how many log entries a leader keeps after a snapshot. A node that is further behind receives the
// snapshot, which in this test comes from the other build.
const trailingLogs = 100

// upgradeThereAndBack installs this build on every node, then the last release, then this build again. A user must keep
// exactly its permissions on every node at every step.
func upgradeThereAndBack(u *upgrade) {
	u.awaitLevel(store.FloorLevel)
	u.createUser()
	u.replaceAll(harness.Binary)
	u.raiseLevel() // The last release has this build's level, so the region can still be downgraded.
	u.replaceAll(*earlier)
	u.replaceAll(harness.Binary)
	u.changeMembers()
}

// raiseLevel raises the region to this build's feature level.
func (u *upgrade) raiseLevel() {
	u.Helper()
	if output, err := meridian(u.environment(u.region.nodes[0]), "cluster", "upgrade"); err != nil {
		u.Fatalf("cluster upgrade: %v: %s", err, output)
	}
	u.awaitLevel(store.FeatureLevel)
	u.checkCiphertexts()
	u.sameState()
}

// upgrade is the state of a region's upgrade.
type upgrade struct {
	*run
	sealed   []string // ciphertexts from both builds
	user     *caller  // nil until createUser
	otherKey string   // a key that the user above has no permission for
}

// nodeStatus has the fields of a node's status page that the upgrade test reads.
type nodeStatus struct {
	FeatureLevel uint32 `json:"feature_level"`
	BuildLevel   uint32 `json:"build_level"` // the highest feature level that the build knows; 0 in the first release
	LastLog      int    `json:"last_log"`
}

func (n *host) readStatus() (nodeStatus, error) {
	text, err := harness.GetOps(&n.Node, "/status", opsTimeout)
	if err != nil {
		return nodeStatus{}, err
	}
	var page struct{ Status nodeStatus }
	err = json.Unmarshal([]byte(text), &page)
	return page.Status, err
}

// status returns the status of a running node.
func (r *run) status(n *host) (s nodeStatus) {
	r.Helper()
	r.retry(func() (err error) {
		s, err = n.readStatus()
		return err
	})
	return s
}

// awaitLevel waits until every node has at least the given feature level.
func (r *run) awaitLevel(want uint32) {
	r.Helper()
	for _, n := range r.region.nodes {
		r.retry(func() error {
			if level := r.status(n).FeatureLevel; level < want {
				return fmt.Errorf("%s has feature level %d, want %d", n.ID, level, want)
			}
			return nil
		})
	}
}

// startRelease creates the region with a release, and waits until it has the floor's feature level, or the
// highest one of an older release.
func (r *run) startRelease(build string) {
	r.Helper()
	r.install(build, r.region.nodes...)
	r.region.start(r.region.nodes...)
	r.region.waitReady(r.region.nodes...)
	r.awaitLevel(min(r.status(r.region.nodes[0]).BuildLevel, store.FloorLevel))
}

// replaceAll restarts each node with the given build, the leader last. The first node is kept down until it has fallen
// so far behind that it needs a snapshot, which it must accept from a node of the other build.
func (u *upgrade) replaceAll(build string) {
	u.Helper()
	leader := u.region.leader()
	followers := u.region.without(leader)
	first := followers[0]
	const mark = "Installed remote snapshot"
	before := first.logged(mark)
	u.replace(first, build, func() { u.outrun(first) })
	if !eventually(waitLimit, func() bool { return first.logged(mark) > before }) {
		u.Errorf("%s took no snapshot from a node of the other build", first.ID)
	}
	for _, n := range append(followers[1:], leader) {
		u.replace(n, build, func() {})
	}
}

// replace restarts a node with the given build, and then checks the ciphertexts and the state of every node.
func (u *upgrade) replace(n *host, build string, whileDown func()) {
	u.Helper()
	u.withFault("replace the binary of", []*host{n}, func() {
		u.region.stop(n)
		u.install(build, n)
		whileDown()
		u.region.start(n)
		u.region.waitReady(n)
		u.waitUsable(n)
	})
	u.checkCiphertexts()
	u.sameState()
}

// changeMembers adds two voters to the region that the earlier release created, and removes an original one.
func (u *upgrade) changeMembers() {
	cert, key, err := u.region.ca.Issue(u.region.spare[0].name(1), []string{"127.0.0.1"})
	u.must(err)
	certFile := u.file("ready.crt", cert)
	keyFile := u.file("ready.key", key)
	u.addVoter("--node-cert", certFile, "--node-key", keyFile, "--api-cert", certFile, "--api-key", keyFile)
	u.importCA()
	u.addVoter()
	first := u.region.nodes[0]
	u.withFault("remove", []*host{first}, func() { u.remove(first) })
	u.awaitMembers()
	u.checkCiphertexts()
	u.sameState()
}

func (u *upgrade) addVoter(flags ...string) {
	n := u.region.spare[0]
	u.withFault("join", []*host{n}, func() {
		u.join(n, flags...)
		u.waitUsable(n)
	})
	u.promote(n)
}

// outrun leaves a stopped node so far behind that it will need a snapshot. It makes writes until every running node has
// compacted away log entries that the stopped node lacks.
func (u *upgrade) outrun(stopped *host) {
	u.Helper()
	// The log of the stopped node may reach past its own snapshot, but not past the leader's log.
	status, err := u.region.leader(stopped).readStatus()
	u.must(err)
	if status.LastLog == 0 {
		u.Fatal("the leader's status has no last_log")
	}
	bound := status.LastLog + trailingLogs
	u.writeMany(2 * trailingLogs)
	for _, n := range u.region.without(stopped) {
		if !eventually(waitLimit, func() bool { return u.newestSnapshot(n) > bound }) {
			u.Fatalf("%s has no snapshot beyond index %d", n.ID, bound)
		}
	}
}

// newestSnapshot is the index of a node's newest snapshot, by the name of its
// directory, TERM-INDEX-TIME. It is 0 if the node has none.
func (u *upgrade) newestSnapshot(n *host) (newest int) {
	u.Helper()
	names, err := filepath.Glob(filepath.Join(n.DataDir, "snapshots", "*-*-*[0-9]"))
	u.must(err)
	for _, name := range names {
		index, err := strconv.Atoi(strings.Split(filepath.Base(name), "-")[1])
		u.must(err)
		newest = max(newest, index)
	}
	return newest
}

// install replaces each node's binary with the given build. Like an operator, it writes the new file beside the old
// one, and then renames it.
func (r *run) install(build string, nodes ...*host) {
	r.Helper()
	for _, n := range nodes {
		if n.binary == "" {
			n.binary = filepath.Join(r.TempDir(), "meridian")
		}
		// If this process wrote the file, the child of a parallel test could inherit it open, and exec would fail.
		if out, err := exec.Command("cp", build, n.binary+".new").CombinedOutput(); err != nil {
			r.Fatalf("copying %s: %v: %s", build, err, out)
		}
		r.must(os.Rename(n.binary+".new", n.binary))
	}
}

// waitUsable waits until a node that reports ready also encrypts. That can take a moment: the node may return 503 for a
// request that was signed before it started, and the time in a signature is rounded down to the second.
func (u *upgrade) waitUsable(n *host) {
	u.Helper()
	c := u.load.caller("waiting")
	defer c.close()
	var last op
	if !eventually(waitLimit, func() bool { _, last = u.encrypt(c, n); return last.Outcome == done }) {
		u.Fatalf("%s does not encrypt: %s %s %s", n.ID, last.Outcome, last.Code, last.Error)
	}
}

func (u *upgrade) encrypt(c *caller, n *host) (blob string, o op) {
	var out response
	o = c.try(context.Background(), n, op{Action: "Encrypt", Object: u.load.stable},
		map[string]string{"KeyId": u.load.stable, "Plaintext": plaintext}, &out)
	return out.CiphertextBlob, o
}

// checkCiphertexts encrypts on every node, and then decrypts all ciphertexts so far on every node. After
// createUser, it also checks on every node that this user can use its own key and not another.
func (u *upgrade) checkCiphertexts() {
	u.Helper()
	c := u.load.caller("exchange")
	defer c.close()
	for _, n := range u.region.nodes {
		blob, o := u.encrypt(c, n)
		if o.Outcome != done {
			u.Fatalf("%s does not encrypt: %s %s %s", n.ID, o.Outcome, o.Code, o.Error)
		}
		u.sealed = append(u.sealed, blob)
	}
	for _, n := range u.region.nodes {
		for i, blob := range u.sealed {
			var out response
			o := c.try(context.Background(), n, op{Action: "Decrypt", Object: u.load.stable},
				map[string]string{"CiphertextBlob": blob}, &out)
			if o.Outcome != done || out.Plaintext != plaintext {
				u.Errorf("%s does not decrypt ciphertext %d of %d: %s %s %s", n.ID, i+1, len(u.sealed), o.Outcome, o.Code, o.Error)
			}
		}
	}
	if u.user != nil {
		u.encryptEverywhere(u.user, "its own key", u.load.stable, "")
		u.encryptEverywhere(u.user, "another key", u.otherKey, "Forbidden.NoPermission")
	}
}

// sameState waits until every node has compared its state with its peers' once more, and has found no difference.
func (u *upgrade) sameState() {
	u.Helper()
	since := float64(time.Now().Unix())
	agrees := func(n *host) bool {
		if !n.proc.Running() { // A node exits if its state differs from the majority's.
			u.Fatalf("%s ended: %s%s", n.ID, n.proc.ExitStatus(), n.LogTail())
		}
		at, _ := n.metric("meridian_state_compared_timestamp_seconds")
		differs, ok := n.metric("meridian_state_differs")
		return ok && differs == 0 && at > since
	}
	if !eventually(waitLimit, func() bool { return !slices.ContainsFunc(u.region.nodes, func(n *host) bool { return !agrees(n) }) }) {
		u.Error("the nodes do not find their states equal")
	}
}
