//go:build faults

package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"meridian/cmd/meridian/tests/harness"
)

// mustCall retries a request until it succeeds. The request is left out of the history that the suite checks for
// consistency, because the scenarios that use mustCall roll data directories back between requests.
func (r *run) mustCall(n *host, action string, params map[string]string) (out response) {
	r.Helper()
	c := r.load.caller("operator")
	defer c.close()
	r.retry(func() error {
		if o := c.call(r.Context(), n, op{Action: action}, params, &out); o.Outcome != done {
			return fmt.Errorf("%s at %s: %s %s %s%s", action, n.member, o.Outcome, o.Code, o.Error, n.LogTail())
		}
		return nil
	})
	return out
}

// testKey is a key that must survive a restore, with its latest description and a ciphertext.
type testKey struct{ key, description, blob string }

// createTestKeys creates five keys through a node.
func (r *run) createTestKeys(n *host) (all []testKey) {
	for i := range 5 {
		p := testKey{key: r.mustCall(n, "CreateKey", nil).KeyMetadata.KeyId, description: fmt.Sprint("written ", i)}
		p.blob = r.mustCall(n, "Encrypt", map[string]string{"KeyId": p.key, "Plaintext": plaintext}).CiphertextBlob
		r.mustCall(n, "UpdateKeyDescription", map[string]string{"KeyId": p.key, "Description": p.description})
		all = append(all, p)
	}
	return all
}

// wantSingleNodeRegion checks that a node is the region's only member, has all the keys, and accepts writes.
func (r *run) wantSingleNodeRegion(n *host, all []testKey) {
	r.Helper()
	r.region.waitReady(n)
	for _, p := range all {
		r.must(checkEqual("plaintext", r.mustCall(n, "Decrypt", map[string]string{"CiphertextBlob": p.blob}).Plaintext, plaintext))
		described := r.mustCall(n, "DescribeKey", map[string]string{"KeyId": p.key})
		r.must(checkEqual("description", described.KeyMetadata.Description, p.description))
	}
	r.mustCall(n, "CreateKey", nil)
	r.must(checkEqual("members", len(r.members(n)), 1))
}

// startAndCheck starts the node that a restore or recovery has created, and checks its files and keys.
func (r *run) startAndCheck(n *host, by command, all []testKey) {
	r.Helper()
	r.wantNoLeftovers(by.dir)
	r.region.start(n)
	r.wantSingleNodeRegion(n, all)
}

// checkKillAtEachStep runs a restore or recovery command repeatedly, and kills it at a different step each time. After
// each kill it calls afterKill, and then starts and checks the resulting node. It leaves the node running at the end.
func (r *run) checkKillAtEachStep(n *host, c command, all []testKey, afterKill func()) {
	r.killAtEachStep(c, func() {
		afterKill()
		r.startAndCheck(n, c, all)
		r.region.kill(n)
	})
	r.startAndCheck(n, c, all)
}

// loseAll creates test keys, backs the region up, and kills it. It returns a spare host, the command that restores the
// backup there, and the keys. The command's last argument is --no-start.
func (r *run) loseAll() (n *host, restore command, all []testKey) {
	old := r.region.nodes[0]
	n = r.region.spare[0]
	all = r.createTestKeys(old)
	r.load.Stop()
	r.mustSucceed(r.saveCommand(old))
	r.region.kill(old)
	r.region.vacate(old)
	r.region.occupy(n)
	flags := r.newHost(n)
	return n, r.restoreCommand(n, flags...), all
}

func (r *run) restoreCommand(n *host, flags ...string) command {
	dir := filepath.Dir(n.ConfigFile)
	r.must(os.MkdirAll(dir, 0o700))
	return command{dir, slices.Concat([]string{harness.Binary, "backup", "restore", r.saved(), "--root-key", r.rootKey()},
		flags, []string{"--no-start"})}
}

// killRestore kills "backup restore" at each step, and while it starts the node. Running it again must succeed.
func killRestore(r *run) {
	n, restore, all := r.loseAll()
	r.checkKillAtEachStep(n, restore, all, func() { r.mustSucceed(restore) })

	r.region.kill(n)
	r.must(os.RemoveAll(restore.dir))
	r.killAt([]point{{"fdatasync", "data/NEW/raft.db"}, {"fdatasync", "data/NEW/state.db"}}, n, "", restore.line[:len(restore.line)-1])
	r.wantSingleNodeRegion(n, all)
}

// killReplace kills "backup restore --replace" at each step. Running the command again must succeed, and must set the
// replaced node's data aside unchanged.
func killReplace(r *run) {
	n, restore, all := r.loseAll()
	r.mustSucceed(restore)
	r.startAndCheck(n, restore, all)
	r.region.kill(n)
	data := func(dir string) string { return r.readFile(dir+"/raft.db") + r.readFile(dir+"/state.db") }
	former := data(n.DataDir)
	aside := filepath.Join(n.DataDir, "removed-"+n.member)
	replace := r.restoreCommand(n, "--dir", restore.dir, "--replace", n.member)
	old := n.member
	n.become(restore.dir, old+"-2")
	r.checkKillAtEachStep(n, replace, all, func() {
		r.mustSucceed(replace)
		r.must(checkEqual("the former data is set aside", data(aside) == former, true))
		r.wantAuditLogOf(old, n)
		r.must(checkEqual("configurations", r.glob(replace.dir, "*.yaml"), []string{n.ConfigFile}))
	})
}
