//go:build faults

package faults

import (
	"os"
	"strings"
)

// smallVolume is the size of the volumes that fillForBackups fills. When empty, a volume must be large enough for each
// command. A backup runs only if it leaves twice disk.min_free unused. A recovery keeps the old data files, and so
// needs a second copy of the space that a node reserves for writing revocations on a full disk.
const smallVolume = 80 << 20

func mountForBackups(r *run) {
	scheduleBackups(r)
	n := r.region.nodes[0]
	for _, dir := range []string{n.DataDir, n.backups(), r.saveCommand(n).dir} {
		r.mount(dir, smallVolume)
	}
}

// fillForBackups runs scheduled backups, "backup save", "recover" and "backup restore" on full volumes.
func fillForBackups(r *run) {
	n := r.region.nodes[0]
	r.awaitBackup(n)
	for _, leave := range []uint64{0, 4 << 10, 20 << 20}[:rounds(1, 3)] {
		r.withFault("full volume for backups", nil, func() { r.fillScheduled(n, leave) })
	}

	save := r.saveCommand(n)
	r.mustSucceed(save)
	earlier := r.readFile(r.saved())
	r.retryWithMoreSpace("save", save, func() {
		r.must(checkEqual("the earlier file is intact", r.readFile(r.saved()) == earlier, true))
		r.wantNoLeftovers(save.dir)
	})
	r.checkBackup(r.saved())

	recovery, all := r.loseOthers(n)
	files := r.glob(n.DataDir, "*")
	r.retryWithMoreSpace("recover", recovery, func() { r.must(checkEqual("files", r.glob(n.DataDir, "*"), files)) })
	r.startAndCheck(n, recovery, all)

	// Remove the backup from before the recovery, because loseAll saves a new one.
	r.must(os.Remove(r.saved()))
	n, restore, more := r.loseAll()
	r.mount(restore.dir, smallVolume)
	r.retryWithMoreSpace("restore", restore, func() {
		r.must(checkEqual("half done", append(r.glob(n.ConfigFile), r.glob(n.DataDir, "*.*")...), []string{}))
	})
	r.startAndCheck(n, restore, append(all, more...))
}

// fillScheduled fills the volume to which a node writes its scheduled backups. "meridian status" must report the
// failure, and a peer must take over the backups. The node must resume them once there is space.
func (r *run) fillScheduled(n *host, leave uint64) {
	statusNames := func(want bool) error {
		// The error is ignored, because the command fails whenever it reports a problem.
		output, _ := meridian(r.environment(n), "status", "--ops", n.OpsURL())
		return checkEqual("the volume is named in "+output, strings.Contains(output, n.ID+" has a backup failure: "+n.backups()), want)
	}
	r.fill(n.backups(), leave)
	r.retry(func() error { return statusNames(true) })
	r.awaitBackup(r.region.without(n)[0])
	r.createTestKeys(n)
	r.checkScheduled(n)
	r.retry(func() error { return leftovers(n.backups()) })
	r.must(os.Remove(filler(n.backups())))
	r.awaitBackup(n)
	r.retry(func() error { return statusNames(false) })
}

// retryWithMoreSpace runs a command on a full volume, and frees more space for each retry until it succeeds.
// It calls afterFailure after each failure, to check the files that the command left.
func (r *run) retryWithMoreSpace(name string, c command, afterFailure func()) {
	const page = 4 << 10
	for leave, failures := uint64(0), 0; ; failures++ {
		r.fill(c.dir, leave)
		launched := r.launchUnder(c)
		ending := launched.proc.ExitStatus()
		r.must(os.Remove(filler(c.dir)))
		if ending == "exit status 0" {
			r.must(checkEqual(name+" has failed before", failures > 0, true))
			r.addResult("levels that refused "+name, "%d", failures)
			return
		}
		r.wantOneLine(launched, "no space left|not enough (free )?space")
		afterFailure()
		if leave == smallVolume {
			r.Fatalf("%s fails on an empty volume", name)
		}
		if *short {
			leave = 8*leave + page*r.rand.Uint64N(32)
		}
		// Cap the free space at smallVolume, so that the last attempt always runs on an empty volume.
		leave = min(leave+max(page, leave/4), smallVolume)
	}
}
