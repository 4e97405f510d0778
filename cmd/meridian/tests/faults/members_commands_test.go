//go:build faults

package faults

import (
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"meridian/cmd/meridian/tests/harness"
)

// point is where a command is killed. In its File, NEW and OLD stand for the ids of the host's nodes.
type point harness.KillPoint

func (p point) strace(dir, signal string) []string { return harness.KillPoint(p).Strace(dir, signal) }

// naming are the points just before files get or lose their names.
func naming(files ...string) (points []point) {
	for _, f := range files {
		points = append(points, point{"/^(rename|link|unlink)", f})
	}
	return points
}

var (
	request  = []point{{Calls: "connect"}}
	ownKeys  = naming("unfinished/node.key", "unfinished/api.key")
	outfit   = naming("root.key", "root.secret", "NEW-node.key", "NEW-api.key", "NEW-node.crt", "nodes.crt", "NEW-api.crt", "ca.crt", "data/NEW/raft.db")
	starting = slices.Concat(naming("NEW.yaml"), []point{{"fdatasync", "data/NEW/state.db"}}, naming("unfinished"))

	initPoints   = slices.Concat(ownKeys, outfit, starting)
	joinPoints   = slices.Concat(ownKeys, request, outfit, starting)
	rejoinPoints = slices.Concat(naming("unfinished/node-after-OLD.key", "unfinished/api-after-OLD.key"), request,
		naming("data/OLD/raft.db", "data/OLD/state.db", "data/OLD/removed-OLD"), outfit, naming("data/OLD/audit", "OLD.yaml"), starting)
)

// killCommands has one host join and join again, and another make a region of its own.
func killCommands(r *run) {
	r.importAuthority()
	n, kills := r.region.spare[0], 0
	for round := range rounds(1, 1+len(rejoinPoints)) {
		some := func(points []point) []point {
			points = r.pointsOf(round, points)
			kills += len(points)
			return points
		}
		r.killInit(round, some(initPoints))
		r.broken("kill join", []*node{n}, func() {
			if round > 0 {
				r.remove(n)
			}
			r.killAt(some(joinPoints), n, "", r.joinLine(n, "--non-voter"))
			r.region.occupy(n)
			r.awaitMembers()
			r.killRejoin(n, some(rejoinPoints))
		})
	}
	r.number("kills at their point", "%d", kills)
}

// pointsOf are at first all, one after the other, or a third of them in the short form. Then each has a round to itself.
func (r *run) pointsOf(round int, all []point) (points []point) {
	switch {
	case round > 0:
		return []point{all[(round-1)%len(all)]}
	case !*short:
		return all
	}
	for three := range slices.Chunk(all, 3) {
		points = append(points, oneOf(r, three))
	}
	return points
}

// killInit makes another region, which has to use its first key.
func (r *run) killInit(round int, points []point) {
	ports := freePorts(r, 4)
	n := &node{id: "founder", joins: round, api: ports[0], https: ports[1], cluster: ports[2], ops: ports[3]}
	r.killAt(points, n, "", append([]string{*binary, "init"}, r.newHost(n)...))
	defer n.proc.kill()
	_, err := meridian([]string{"HOME=" + r.region.dir, "MERIDIAN_DIR=" + filepath.Dir(n.config)}, "encrypt", "alias/default", "hello")
	r.must(err)
}

// killRejoin leaves the name to the region, which would give a second seat a second one.
func (r *run) killRejoin(n *node, points []point) {
	old, oldData, dir := n.member, n.data, filepath.Dir(n.config)
	r.region.vacate(n)
	r.region.stop(n)
	n.become(dir, old+"-2")
	r.killAt(points, n, old, []string{*binary, "join", r.token(), "--dir", dir, "--rejoin"})
	r.region.occupy(n)
	r.awaitMembers()
	r.did("AddMember", n)
	r.wantTrailOf(old, n)
	aside := filepath.Join(oldData, "removed-"+old)
	kept, err := filepath.Glob(aside + "/[rs]*.db")
	r.must(err)
	r.must(same("set aside", kept, []string{aside + "/raft.db", aside + "/state.db"}))
}

// killAt types the same line for each point, and once more to its end.
func (r *run) killAt(points []point, n *node, old string, line []string) {
	r.Helper()
	for _, p := range points {
		p.File = strings.NewReplacer("NEW", n.member, "OLD", old).Replace(p.File)
		r.launch(n, append(p.strace(filepath.Dir(n.config), "KILL"), line...))
		if !eventually(patience, func() bool { return !n.proc.running() || n.finished() }) || n.proc.running() {
			_ = syscall.Kill(-n.proc.pid, syscall.SIGKILL) // strace, and the command below it
			r.Fatalf("%s of %s does not come by %v%s", line[1], n.member, p, n.logTail())
		}
		if n.proc.ending() != "signal: killed" {
			r.Fatalf("%s of %s ended with %s before %v%s", line[1], n.member, n.proc.ending(), p, n.logTail())
		}
	}
	r.launch(n, line)
	r.finish(n, line)
}

// wantTrailOf wants a node to have taken over the audit trail of its host's former one.
func (r *run) wantTrailOf(former string, n *node) {
	r.Helper()
	r.must(same("chains of "+former+" at "+n.member, len(r.matching(trailIn(n.data), former+".*")), 1))
}
