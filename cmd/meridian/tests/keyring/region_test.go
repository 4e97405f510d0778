//go:build faults

package keyring

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/seal"
	"meridian/store/storetest/must"
)

type params = map[string]string

// region is a region of three nodes that background clients keep calling. Each node can unseal only with its own key
// file (its node key). If the hosts also shared a root key, a node that had lost its node key could still unseal, and
// the tests would not notice the loss.
type region struct {
	*harness.Hosts
	load        *load
	recoveryKey string
	backups     string   // the directory of scheduled backups
	connection  []string // extra flags that tell a subcommand how to reach the node, if its host's files do not
}

// loadSettings are the server settings that the background clients need.
var loadSettings = []string{
	"limits.version_interval=0s", "export.keys=on", "raft.hold=30s", "raft.heartbeat_timeout=1s",
}

// startRegion starts a region with two spare hosts. The nodes of a second region are prepared, but not started. The
// trailing arguments are extra settings, as PATH=VALUE.
func startRegion(t *testing.T, set ...string) *region {
	r := &region{recoveryKey: filepath.Join(t.TempDir(), "recovery.key"), backups: t.TempDir()}
	backups := []string{"backups.to=" + r.backups, "backups.every=20s", "backups.keep=1000"}
	r.Hosts = harness.PrepareHosts(t, 2, 5, slices.Concat(backups, loadSettings, set)...)
	r.Init("--recovery-key", r.recoveryKey)
	token := r.Token()
	r.Join(token)
	r.Join(token)
	r.load = startLoad(t, r.Region.Nodes)
	r.WaitForVoters()
	return r
}

// on makes the region report its failures to the given subtest until that subtest ends. It returns the region.
func (r *region) on(t *testing.T) *region {
	parent := r.T
	r.T = t
	t.Cleanup(func() { r.T = parent })
	return r
}

func (r *region) at(n *devregion.Node) *client.Client { return harness.RootClient(r.T, n) }

// retry repeats a subcommand until it succeeds, as an operator would.
func (r *region) retry(on *devregion.Node, args ...string) {
	r.T.Helper()
	harness.Retry(r.T, "repeating a command", func() error {
		_, err := r.Run(on, args...)
		return err
	})
}

// The roles of the node that a test kills.
const leader, follower = "leader", "follower"

// pick returns a node that has the given Raft role (leader or follower), and the region's other nodes.
func (r *region) pick(role string) (picked *devregion.Node, others []*devregion.Node) {
	picked = r.Leader(r.Region)
	if role == follower {
		picked = harness.Others(r.Region, picked)[0]
	}
	return picked, harness.Others(r.Region, picked)
}

// kill sends SIGKILL to nodes. From then on, the background clients tolerate failed calls to those nodes, but to no
// others.
func (r *region) kill(nodes ...*devregion.Node) {
	r.load.exclude(nodes...)
	r.Kill(nodes...)
}

// restartKilled starts nodes that were killed. It first repairs each node's provider, the external command that
// decrypts the node's key file.
func (r *region) restartKilled(nodes ...*devregion.Node) {
	r.T.Helper()
	for _, n := range nodes {
		r.Providers[n].Repair()
	}
	r.Start(nodes...)
	r.WaitReady(nodes...)
	r.load.include(nodes...)
}

// holdNextKey makes a node hang during the next keyring rotation: after it has written its new node key to a file, and
// before it proposes that key through Raft.
func (r *region) holdNextKey(n *devregion.Node) {
	p := r.Providers[n]
	p.HoldWhile(p.NodeKey + seal.PendingSuffix)
}

// waitForKeyring waits until the keyring, as a running node describes it, meets a condition.
func (r *region) waitForKeyring(what string, condition func(protocol.Keyring) bool) (k protocol.Keyring) {
	r.T.Helper()
	return waitForKeyring(r.T, r.at(r.RunningMembers()[0]), what, condition)
}

// waitForKeyring polls DescribeKeyring until the keyring meets a condition. The timeout restarts whenever the keyring
// makes progress, because a busy machine rewraps slowly.
func waitForKeyring(t testing.TB, c *client.Client, what string, condition func(protocol.Keyring) bool) protocol.Keyring {
	t.Helper()
	var furthest [2]uint64 // the keyring's version number, and how many secrets its rotation has processed
	progressed := time.Now()
	for ; ; time.Sleep(25 * time.Millisecond) {
		k, _, err := harness.DescribeKeyring(t.Context(), c, "")
		if err == nil && condition(k) {
			return k
		}
		position := [2]uint64{k.Generation}
		if k.Rotation != nil {
			position[1] = k.Rotation.Done
		}
		if slices.Compare(position[:], furthest[:]) > 0 {
			furthest = position
			progressed = time.Now()
		}
		if time.Since(progressed) > clitest.Timeout {
			text, errJSON := json.Marshal(k)
			t.Fatalf("waiting until %s: the keyring is %s, with the error %v", what, text, errors.Join(err, errJSON))
		}
	}
}

func (r *region) keyring() protocol.Keyring {
	r.T.Helper()
	return r.waitForKeyring("a node responds", func(protocol.Keyring) bool { return true })
}

// startRotation starts a rotation of the keyring, and returns the keyring as it was before.
func (r *region) startRotation() protocol.Keyring {
	r.T.Helper()
	before := r.keyring()
	r.MustRun(r.RunningMembers()[0], append([]string{"seal", "rotate", "--no-wait"}, r.connection...)...)
	return before
}

// waitForRotation waits until no rotation is running, and requires that all KEKs and node keys have been replaced.
func (r *region) waitForRotation(before protocol.Keyring) {
	r.T.Helper()
	after := r.waitForKeyring("the rotation has ended", func(k protocol.Keyring) bool {
		return k.Rotation == nil && k.OldestKEK > before.CurrentKEK
	})
	for _, n := range r.Region.Nodes {
		if id := nodeKeyID(after, n); id == "" || id == nodeKeyID(before, n) {
			r.T.Errorf("after the rotation, %s has the node key %q; want a new one", n.ID, id)
		}
	}
}

func (r *region) rotate() {
	r.T.Helper()
	r.waitForRotation(r.startRotation())
}

// holderKeyID returns the key id of the named key holder, or "" if there is none. A key holder is a key that can
// decrypt the keyring, such as a recovery key.
func holderKeyID(k protocol.Keyring, name string) string {
	if i := slices.IndexFunc(k.Holders, func(h protocol.KeyHolder) bool { return h.Name == name }); i >= 0 {
		return k.Holders[i].KeyID
	}
	return ""
}

func nodeKeyID(k protocol.Keyring, n *devregion.Node) string { return holderKeyID(k, "node/"+n.ID) }

func isWaitingFor(k protocol.Keyring, step protocol.RotationStep, n *devregion.Node) bool {
	return k.Rotation != nil && k.Rotation.Step == step && slices.Contains(k.Rotation.WaitingFor, n.ID)
}

// generateKey returns the path of a new key file.
func generateKey(t testing.TB) string {
	path := filepath.Join(t.TempDir(), "holder.key")
	must.OK(t, seal.GenerateFile(path))
	return path
}

// removeHolderArgs returns the command that removes a key holder (a key that can decrypt the keyring). The removal
// starts a keyring rotation. The command does not wait for the rotation to end, because a rotation can end only while
// all nodes are up.
func removeHolderArgs(name, keptKey string) []string {
	return []string{"seal", "remove", name, "--keep", keptKey, "--no-wait", "--yes", "--reason", "test"}
}

// logSince returns a function that reports whether a node has logged a text since the call of logSince.
func logSince(t testing.TB, n *devregion.Node) (contains func(text string) bool) {
	f, err := os.Open(n.LogFile)
	must.OK(t, err)
	t.Cleanup(func() { f.Close() })
	_, err = f.Seek(0, io.SeekEnd)
	must.OK(t, err)
	var logged bytes.Buffer
	return func(text string) bool {
		_, err := logged.ReadFrom(f)
		must.OK(t, err)
		return bytes.Contains(logged.Bytes(), []byte(text))
	}
}

// createKeys creates count KMS keys. A keyring rotation rewraps every key, so with many keys that step lasts long
// enough for a test to kill a node during it.
func (r *region) createKeys(count int) { harness.CreateKeys(r.T, r.at(r.Leader(r.Region)), count) }

// restartAll kills all nodes and starts them again. A node keeps retired KEKs and unwrapped keys in memory for a while,
// so only a restart shows that the keys on disk can still unwrap everything.
func (r *region) restartAll() {
	r.T.Helper()
	r.kill(r.Region.Nodes...)
	r.restartKilled(r.Region.Nodes...)
}

// finish stops the background clients and restarts all nodes. Every ciphertext that those clients got must then
// decrypt, and every access key that they created must work.
func (r *region) finish() {
	r.T.Helper()
	r.load.waitForProgress(r.T)
	r.load.Stop()
	r.restartAll()
	r.load.verify(r.T, r.Region.Nodes)
}

// scheduledBackups returns the paths of the scheduled backups, oldest first.
func (r *region) scheduledBackups() []string {
	paths, err := filepath.Glob(filepath.Join(r.backups, r.Region.ID+"-*.backup"))
	if len(paths) == 0 {
		r.T.Fatalf("there is no scheduled backup: %v", err)
	}
	return paths
}

// checkBackups requires that a key can decrypt every secret in each of the given backups. The first argument is the
// path of the key's file.
func (r *region) checkBackups(key string, paths ...string) {
	r.T.Helper()
	for _, path := range paths {
		r.MustRun(r.Region.Nodes[0], "backup", "check", path, "--root-key", key)
	}
}

func (r *region) status(n *devregion.Node) protocol.NodeStatus {
	r.T.Helper()
	var response struct{ Status protocol.NodeStatus }
	_, text := r.Get(n, "/status")
	must.OK(r.T, json.Unmarshal([]byte(text), &response))
	return response.Status
}
