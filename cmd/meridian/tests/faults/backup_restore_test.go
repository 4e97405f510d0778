//go:build faults

package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// ask repeats a request until it is answered. It is not recorded, for folders are put back between such requests.
func (r *run) ask(n *node, action string, params map[string]string) (out answer) {
	r.Helper()
	c := r.load.caller("operator")
	defer c.close()
	r.until(func() error {
		if o := c.call(r.Context(), n, op{Action: action}, params, &out); o.Outcome != done {
			return fmt.Errorf("%s at %s: %s %s %s%s", action, n.member, o.Outcome, o.Code, o.Error, n.logTail())
		}
		return nil
	})
	return out
}

// possession is a key that has to come back, with the last write to it and a ciphertext.
type possession struct{ key, description, blob string }

// acquire makes some at a node.
func (r *run) acquire(n *node) (all []possession) {
	for i := range 5 {
		p := possession{key: r.ask(n, "CreateKey", nil).KeyMetadata.KeyId, description: fmt.Sprint("written ", i)}
		p.blob = r.ask(n, "Encrypt", map[string]string{"KeyId": p.key, "Plaintext": plaintext}).CiphertextBlob
		r.ask(n, "UpdateKeyDescription", map[string]string{"KeyId": p.key, "Description": p.description})
		all = append(all, p)
	}
	return all
}

// wantAlone wants a node to be a region of one, which has everything and takes writes.
func (r *run) wantAlone(n *node, all []possession) {
	r.Helper()
	r.region.waitReady(n)
	for _, p := range all {
		r.must(same("plaintext", r.ask(n, "Decrypt", map[string]string{"CiphertextBlob": p.blob}).Plaintext, plaintext))
		r.must(same("description", r.ask(n, "DescribeKey", map[string]string{"KeyId": p.key}).KeyMetadata.Description, p.description))
	}
	r.ask(n, "CreateKey", nil)
	r.must(same("members", len(r.members(n)), 1))
}

// comesBack starts the node that a command has made.
func (r *run) comesBack(n *node, by command, all []possession) {
	r.Helper()
	r.wantTidy(by.dir)
	r.region.start(n)
	r.wantAlone(n, all)
}

// survivesKills kills a command that makes a node at each step. The last such node goes on running.
func (r *run) survivesKills(n *node, c command, all []possession, goOn func()) {
	r.killAtEachStep(c, func() {
		goOn()
		r.comesBack(n, c, all)
		r.region.kill(n)
	})
	r.comesBack(n, c, all)
}

// loseAll backs the region up and loses it, and returns the host and the command to restore it, with --no-start at the end.
func (r *run) loseAll() (n *node, restore command, all []possession) {
	old, n := r.region.nodes[0], r.region.spare[0]
	all = r.acquire(old)
	r.load.end()
	r.succeeds(r.saveCommand(old))
	r.region.kill(old)
	r.region.vacate(old)
	r.region.occupy(n)
	flags := r.newHost(n)
	return n, r.restoreCommand(n, flags...), all
}

func (r *run) restoreCommand(n *node, flags ...string) command {
	dir := filepath.Dir(n.config)
	r.must(os.MkdirAll(dir, 0o700))
	return command{dir, slices.Concat([]string{*binary, "backup", "restore", r.saved(), "--root-key", r.rootKey()}, flags, []string{"--no-start"})}
}

func killRestore(r *run) {
	n, restore, all := r.loseAll()
	r.survivesKills(n, restore, all, func() { r.succeeds(restore) })

	r.region.kill(n)
	r.must(os.RemoveAll(restore.dir))
	r.killAt([]point{{"fdatasync", "data/NEW/raft.db"}, {"fdatasync", "data/NEW/state.db"}}, n, "", restore.line[:len(restore.line)-1])
	r.wantAlone(n, all)
}

func killReplace(r *run) {
	n, restore, all := r.loseAll()
	r.succeeds(restore)
	r.comesBack(n, restore, all)
	r.region.kill(n)
	data := func(dir string) string { return r.content(dir+"/raft.db") + r.content(dir+"/state.db") }
	former, aside := data(n.data), filepath.Join(n.data, "removed-"+n.member)
	replace := r.restoreCommand(n, "--dir", restore.dir, "--replace", n.member)
	old := n.member
	n.become(restore.dir, old+"-2")
	r.survivesKills(n, replace, all, func() {
		r.succeeds(replace)
		r.must(same("the former data is set aside", data(aside) == former, true))
		r.wantTrailOf(old, n)
		r.must(same("configurations", r.matching(replace.dir, "*.yaml"), []string{n.config}))
	})
}
