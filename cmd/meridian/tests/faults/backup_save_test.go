//go:build faults

package faults

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
)

func (r *run) rootKey() string { return filepath.Join(r.region.dir, "root.key") }

// saved is the file of saveCommand.
func (r *run) saved() string { return filepath.Join(r.region.dir, "saved", "region.backup") }

func (r *run) saveCommand(at *node) command {
	dir := filepath.Dir(r.saved())
	r.must(os.MkdirAll(dir, 0o700))
	return command{dir, slices.Concat([]string{"env"}, r.environment(at), []string{*binary, "backup", "save", r.saved()})}
}

func (r *run) checkBackup(file string, flags ...string) {
	r.Helper()
	r.succeeds(command{line: append([]string{*binary, "backup", "check", file, "--root-key", r.rootKey()}, flags...)})
}

func killSave(r *run) {
	n := r.region.nodes[0]
	save := r.saveCommand(n)
	r.succeeds(save)
	goesOn := func() {
		r.checkBackup(r.saved())
		earlier := r.content(r.saved())
		r.succeeds(save)
		r.must(same("the file is replaced", r.content(r.saved()) != earlier, true))
		r.checkBackup(r.saved())
		r.wantTidy(save.dir)
	}
	r.killAtEachStep(save, goesOn)
	r.load.end()
	r.killSender(n, save)
	goesOn()
}

// killSender stops the command at its first write, with more to come than a connection holds.
func (r *run) killSender(n *node, save command) {
	r.bloat(n)
	earlier, first := r.content(r.saved()), point{"write", ".region.backup.partial"}
	host := r.launchBelow(save, append(first.strace(save.dir, "STOP:when=1"), "-o", os.DevNull)...)
	r.until(func() error {
		info, err := os.Stat(filepath.Join(save.dir, first.File))
		return same("the backup has begun", err == nil && info.Size() > 0, true)
	})
	r.region.kill(n)
	r.until(func() error {
		_ = syscall.Kill(-host.proc.pid, syscall.SIGCONT) // each of its threads stops it once
		return same("the command runs", host.proc.running(), false)
	})
	r.wantOneLine(host, "nothing was saved")
	r.must(same("ending", host.proc.ending(), "exit status 5"))
	r.must(same("the earlier file is intact", r.content(r.saved()) == earlier, true))
	r.wantTidy(save.dir)
	r.region.start(n)
	r.ask(n, "CreateKey", nil)
}

// bloat adds 8 MB to a backup.
func (r *run) bloat(n *node) {
	var all sync.WaitGroup
	for range 20 {
		all.Go(func() {
			for range 50 {
				r.ask(n, "CreateKey", map[string]string{"Description": strings.Repeat("x", 8000)})
			}
		})
	}
	all.Wait()
}

func (r *run) wantOneLine(host *node, with string) {
	r.Helper()
	if host.logged("\n") != 1 || !regexp.MustCompile(with).MatchString(r.content(host.log)) {
		r.Errorf("want one line with %q%s", with, host.logTail())
	}
}

func (n *node) backups() string { return filepath.Join(filepath.Dir(n.config), "backups-"+n.id) }

func scheduleBackups(r *run) {
	for _, n := range r.region.nodes {
		n.args = []string{"--set", "backups.to=" + n.backups(), "--set", "backups.every=1s", "--set", "backups.keep=2"}
	}
}

// awaitBackup waits for a node's next one.
func (r *run) awaitBackup(n *node) {
	r.Helper()
	before := n.logged("backup_made")
	if !eventually(patience, func() bool { return n.logged("backup_made") > before }) {
		r.Fatalf("%s makes no backup%s", n.id, n.logTail())
	}
}

// checkScheduled checks the folder of a node that does not write there now.
func (r *run) checkScheduled(n *node) {
	r.Helper()
	all := r.matching(n.backups(), "*.backup")
	if len(all) == 0 || len(all) > 3 {
		r.Fatalf("want one more backup than is kept at most, and one at least: %v", all)
	}
	for _, file := range all {
		r.checkBackup(file, "--destroyed", filepath.Join(n.backups(), regionID+".destroyed"))
	}
}

func killScheduled(r *run) {
	n := r.region.nodes[0]
	points := []point{{"fsync", "."}}
	for _, kind := range []string{"backup", "destroyed"} {
		for _, calls := range []string{"openat", "ftruncate", "write", "fsync", "/^rename"} {
			points = append(points, point{calls, "." + regionID + "." + n.id + "." + kind + ".partial"})
		}
	}
	r.awaitBackup(n)
	r.until(func() error { return same("lists", len(r.matching(n.backups(), "*.destroyed")), 1) })
	for _, p := range r.drawn(points) {
		r.Logf("kill at %v", p)
		t := r.trace(n, p.Calls, []string{filepath.Join(n.backups(), p.File)}, "-e", "inject="+p.Calls+":signal=KILL")
		r.until(func() error { return same("the node is dead", n.proc.dead(), true) })
		t.detach()
		r.must(same("ending", n.proc.ending(), "signal: killed"))
		r.checkScheduled(n)
		r.region.start(n)
		r.awaitBackup(n)
		r.until(func() error { return leftovers(n.backups()) })
		r.until(func() error { return same("backups", len(r.matching(n.backups(), "*.backup")), 2) })
	}
	r.ask(n, "CreateKey", nil)
}
