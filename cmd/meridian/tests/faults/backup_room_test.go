//go:build faults

package faults

import (
	"os"
	"strings"
)

// smallVolume has room for backups, which leave twice disk.min_free. It also holds the space for revocations twice,
// because a recovery keeps the old files.
const smallVolume = 80 << 20

func mountForBackups(r *run) {
	scheduleBackups(r)
	n := r.region.nodes[0]
	for _, dir := range []string{n.data, n.backups(), r.saveCommand(n).dir} {
		r.mount(dir, smallVolume)
	}
}

func fillForBackups(r *run) {
	n := r.region.nodes[0]
	r.awaitBackup(n)
	for _, leave := range []uint64{0, 4 << 10, 20 << 20}[:rounds(1, 3)] {
		r.broken("full volume for backups", nil, func() { r.fillScheduled(n, leave) })
	}

	save := r.saveCommand(n)
	r.succeeds(save)
	earlier := r.content(r.saved())
	r.withMoreAndMoreRoom("save", save, func() {
		r.must(same("the earlier file is intact", r.content(r.saved()) == earlier, true))
		r.wantTidy(save.dir)
	})
	r.checkBackup(r.saved())

	recovery, all := r.loseOthers(n)
	files := r.matching(n.data, "*")
	r.withMoreAndMoreRoom("recover", recovery, func() { r.must(same("files", r.matching(n.data, "*"), files)) })
	r.comesBack(n, recovery, all)

	r.must(os.Remove(r.saved())) // of the former region
	n, restore, more := r.loseAll()
	r.mount(restore.dir, smallVolume)
	r.withMoreAndMoreRoom("restore", restore, func() {
		r.must(same("half done", append(r.matching(n.config), r.matching(n.data, "*.*")...), []string{}))
	})
	r.comesBack(n, restore, append(all, more...))
}

func (r *run) fillScheduled(n *node, leave uint64) {
	statusNames := func(want bool) error {
		said, _ := meridian(r.environment(n), "status", "--ops", "http://"+n.ops) // a problem is an exit code
		return same("the volume is named in "+said, strings.Contains(said, n.id+" has a backup failure: "+n.backups()), want)
	}
	r.fill(n.backups(), leave)
	r.until(func() error { return statusNames(true) })
	r.awaitBackup(r.region.without(n)[0])
	r.acquire(n)
	r.checkScheduled(n)
	r.until(func() error { return leftovers(n.backups()) })
	r.must(os.Remove(filler(n.backups())))
	r.awaitBackup(n)
	r.until(func() error { return statusNames(false) })
}

// withMoreAndMoreRoom gives a command on a full volume again until it succeeds, and has refused look at what each failure leaves.
func (r *run) withMoreAndMoreRoom(name string, c command, refused func()) {
	const page = 4 << 10
	for leave, failures := uint64(0), 0; ; failures++ {
		r.fill(c.dir, leave)
		host := r.launchBelow(c)
		ending := host.proc.ending()
		r.must(os.Remove(filler(c.dir)))
		if ending == "exit status 0" {
			r.must(same(name+" has failed before", failures > 0, true))
			r.number("levels that refused "+name, "%d", failures)
			return
		}
		r.wantOneLine(host, "no space left|not enough (free )?space")
		refused()
		if leave == smallVolume {
			r.Fatalf("%s fails on an empty volume", name)
		}
		if *short {
			leave = 8*leave + page*r.rand.Uint64N(32)
		}
		leave = min(leave+max(page, leave/4), smallVolume) // No step skips the last attempt, on an empty volume.
	}
}
