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

	"meridian/cmd/meridian/tests/harness"
)

func (r *run) rootKey() string { return filepath.Join(r.region.dir, "root.key") }

// saved returns the path that saveCommand writes to.
func (r *run) saved() string { return filepath.Join(r.region.dir, "saved", "region.backup") }

func (r *run) saveCommand(at *host) command {
	dir := filepath.Dir(r.saved())
	r.must(os.MkdirAll(dir, 0o700))
	save := []string{harness.Binary, "backup", "save", r.saved()}
	return command{dir, slices.Concat([]string{"env"}, r.environment(at), save)}
}

func (r *run) checkBackup(file string, flags ...string) {
	r.Helper()
	r.mustSucceed(command{line: append([]string{harness.Binary, "backup", "check", file, "--root-key", r.rootKey()}, flags...)})
}

// killSave saves a backup, and then overwrites it with runs of "backup save" that are killed at each step. Finally it
// kills the node that sends the backup. After each kill, the output file must be a valid backup.
func killSave(r *run) {
	n := r.region.nodes[0]
	save := r.saveCommand(n)
	r.mustSucceed(save)
	checkAndSaveAgain := func() {
		r.checkBackup(r.saved())
		earlier := r.readFile(r.saved())
		r.mustSucceed(save)
		r.must(checkEqual("the file is replaced", r.readFile(r.saved()) != earlier, true))
		r.checkBackup(r.saved())
		r.wantNoLeftovers(save.dir)
	}
	r.killAtEachStep(save, checkAndSaveAgain)
	r.load.Stop()
	r.killSender(n, save)
	checkAndSaveAgain()
}

// killSender pauses "backup save" at its first write, and kills the node that sends the backup. The backup is too large
// for the connection's buffers, so the command cannot have received all of it. The command must fail, and keep the
// earlier file.
func (r *run) killSender(n *host, save command) {
	r.bloat(n)
	earlier := r.readFile(r.saved())
	first := point{"write", ".region.backup.partial"}
	launched := r.launchUnder(save, append(first.strace(save.dir, "STOP:when=1"), "-o", os.DevNull)...)
	r.retry(func() error {
		info, err := os.Stat(filepath.Join(save.dir, first.File))
		return checkEqual("the backup has begun", err == nil && info.Size() > 0, true)
	})
	r.region.kill(n)
	r.retry(func() error {
		// strace stops the command once for each of its threads, so keep resuming it until it exits.
		_ = syscall.Kill(-launched.proc.pid, syscall.SIGCONT)
		return checkEqual("the command runs", launched.proc.Running(), false)
	})
	r.wantOneLine(launched, "nothing was saved")
	r.must(checkEqual("ending", launched.proc.ExitStatus(), "exit status 5"))
	r.must(checkEqual("the earlier file is intact", r.readFile(r.saved()) == earlier, true))
	r.wantNoLeftovers(save.dir)
	r.region.start(n)
	r.mustCall(n, "CreateKey", nil)
}

// bloat creates 1,000 keys with long descriptions, so that the region's backup grows by 8 MB.
func (r *run) bloat(n *host) {
	var all sync.WaitGroup
	for range 20 {
		all.Go(func() {
			for range 50 {
				r.mustCall(n, "CreateKey", map[string]string{"Description": strings.Repeat("x", 8000)})
			}
		})
	}
	all.Wait()
}

// wantOneLine checks that a command's output is a single line that matches a regular expression. Before that line, a
// restore may name the revocation list that it has found.
func (r *run) wantOneLine(launched *host, with string) {
	r.Helper()
	if launched.logged("\n")-launched.logged("The revocation list is ") != 1 || !regexp.MustCompile(with).MatchString(r.readFile(launched.LogFile)) {
		r.Errorf("want one line with %q%s", with, launched.LogTail())
	}
}

func (n *host) backups() string { return filepath.Join(filepath.Dir(n.ConfigFile), "backups-"+n.ID) }

func scheduleBackups(r *run) {
	for _, n := range r.region.nodes {
		n.args = []string{"--set", "backups.to=" + n.backups(), "--set", "backups.every=1s", "--set", "backups.keep=2"}
	}
}

// awaitBackup waits until a node has written its next scheduled backup.
func (r *run) awaitBackup(n *host) {
	r.Helper()
	before := n.logged("backup_made")
	if !eventually(waitLimit, func() bool { return n.logged("backup_made") > before }) {
		r.Fatalf("%s makes no backup%s", n.ID, n.LogTail())
	}
}

// checkScheduled verifies a node's scheduled backups. Call it only while the node is not writing a backup.
func (r *run) checkScheduled(n *host) {
	r.Helper()
	all := r.glob(n.backups(), "*.backup")
	if len(all) == 0 || len(all) > 3 {
		r.Fatalf("the backups are %v, want 1 to 3 (at most one more than backups.keep)", all)
	}
	for _, file := range all {
		r.checkBackup(file, "--destroyed", filepath.Join(n.backups(), regionID+".destroyed"))
	}
}

// killScheduled kills a node at each step of writing a scheduled backup. The existing backups must stay valid, and the
// next scheduled backup must succeed.
func killScheduled(r *run) {
	n := r.region.nodes[0]
	points := []point{{"fsync", "."}}
	for _, kind := range []string{"backup", "destroyed"} {
		for _, calls := range []string{"openat", "ftruncate", "write", "fsync", "/^rename"} {
			points = append(points, point{calls, "." + regionID + "." + n.ID + "." + kind + ".partial"})
		}
	}
	r.awaitBackup(n)
	r.retry(func() error { return checkEqual("lists", len(r.glob(n.backups(), "*.destroyed")), 1) })
	for _, p := range r.sampleKillPoints(points) {
		r.Logf("kill at %v", p)
		t := r.trace(n, p.Calls, []string{filepath.Join(n.backups(), p.File)}, "-e", "inject="+p.Calls+":signal=KILL")
		r.retry(func() error { return checkEqual("the node is dead", n.proc.dead(), true) })
		t.detach()
		r.must(checkEqual("ending", n.proc.ExitStatus(), "signal: killed"))
		r.checkScheduled(n)
		r.region.start(n)
		r.awaitBackup(n)
		r.retry(func() error { return leftovers(n.backups()) })
		r.retry(func() error { return checkEqual("backups", len(r.glob(n.backups(), "*.backup")), 2) })
	}
	r.mustCall(n, "CreateKey", nil)
}
