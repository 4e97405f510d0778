//go:build faults

package faults

import (
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
)

// point is a system call at which a command is killed. In its field File, the placeholders NEW and OLD stand for the
// host's new and old node id.
type point harness.KillPoint

func (p point) strace(dir, signal string) []string { return harness.KillPoint(p).Strace(dir, signal) }

// renamePoints returns the system calls at which to kill a command: those that rename, link or delete the given files.
func renamePoints(files ...string) (points []point) {
	for _, f := range files {
		points = append(points, point{"/^(rename|link|unlink)", f})
	}
	return points
}

var (
	request   = []point{{Calls: "connect"}}
	ownKeys   = renamePoints("unfinished/node.key", "unfinished/api.key")
	nodeFiles = renamePoints("root.key", "root.secret", "NEW-node.key", "NEW-api.key", "NEW-node.crt", "nodes.crt",
		"NEW-api.crt", "ca.crt", "data/NEW/raft.db")
	starting = slices.Concat(renamePoints("NEW.yaml"), []point{{"fdatasync", "data/NEW/state.db"}}, renamePoints("unfinished"))

	initPoints   = slices.Concat(ownKeys, nodeFiles, starting)
	joinPoints   = slices.Concat(ownKeys, request, nodeFiles, starting)
	rejoinPoints = slices.Concat(renamePoints("unfinished/node-after-OLD.key", "unfinished/api-after-OLD.key"), request,
		renamePoints("data/OLD/raft.db", "data/OLD/state.db",
			"data/OLD/removed-OLD"), nodeFiles, renamePoints("data/OLD/audit", "OLD.yaml"), starting)
)

// killCommands kills "join" and "join --rejoin" on one host, and "init" on another, at each of a list of system calls.
// After the kills, running the same command again must succeed.
func killCommands(r *run) {
	r.importCA()
	n := r.region.spare[0]
	kills := 0
	for round := range rounds(1, 1+len(rejoinPoints)) {
		some := func(points []point) []point {
			points = r.pointsOf(round, points)
			kills += len(points)
			return points
		}
		r.killInit(round, some(initPoints))
		r.withFault("kill join", []*host{n}, func() {
			if round > 0 {
				r.remove(n)
			}
			r.killAt(some(joinPoints), n, "", r.joinLine(n, "--non-voter"))
			r.region.occupy(n)
			r.awaitMembers()
			r.killRejoin(n, some(rejoinPoints))
		})
	}
	r.addResult("kills at their point", "%d", kills)
}

// pointsOf returns the system calls at which to kill a command in the given round of the test. Round 0 gets the whole
// list, or a random third of it in a short run. Each later round gets a single system call.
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

// killInit runs "init" for a separate region, and kills it at each of the given system calls in turn. It then lets
// "init" finish, and checks that the region's default key encrypts.
func (r *run) killInit(round int, points []point) {
	ports := freePorts(r, 4)
	founder := devregion.Node{ID: "founder", HTTP: ports[0], API: ports[1], Cluster: ports[2], Ops: ports[3]}
	n := &host{Node: founder, joins: round}
	r.killAt(points, n, "", append([]string{harness.Binary, "init"}, r.newHost(n)...))
	defer n.proc.kill()
	env := []string{"HOME=" + r.region.dir, "MERIDIAN_DIR=" + filepath.Dir(n.ConfigFile)}
	_, err := meridian(env, "encrypt", "alias/default", "hello")
	r.must(err)
}

// killRejoin runs "join --rejoin" for a node, and kills the command at each of the given system calls in turn. It then
// lets the command finish. The region must give the node its old id with the suffix "-2". Any other id would show that
// one of the killed commands had left an extra member behind.
func (r *run) killRejoin(n *host, points []point) {
	old := n.member
	oldData := n.DataDir
	dir := filepath.Dir(n.ConfigFile)
	r.region.vacate(n)
	r.region.stop(n)
	n.become(dir, old+"-2")
	r.killAt(points, n, old, []string{harness.Binary, "join", r.token(), "--dir", dir, "--rejoin"})
	r.region.occupy(n)
	r.awaitMembers()
	r.expectAuditRecord("AddMember", n)
	r.wantAuditLogOf(old, n)
	aside := filepath.Join(oldData, "removed-"+old)
	kept, err := filepath.Glob(aside + "/[rs]*.db")
	r.must(err)
	r.must(checkEqual("set aside", kept, []string{aside + "/raft.db", aside + "/state.db"}))
}

// killAt runs a command line once for each of the given system calls, and kills it at that call. It then runs the
// command to completion.
func (r *run) killAt(points []point, n *host, old string, line []string) {
	r.Helper()
	for _, p := range points {
		p.File = strings.NewReplacer("NEW", n.member, "OLD", old).Replace(p.File)
		r.launch(n, append(p.strace(filepath.Dir(n.ConfigFile), "KILL"), line...))
		if !eventually(waitLimit, func() bool { return !n.proc.Running() || n.finished() }) || n.proc.Running() {
			_ = syscall.Kill(-n.proc.pid, syscall.SIGKILL) // both strace and the traced command
			r.Fatalf("%s of %s never reached the kill point %v%s", line[1], n.member, p, n.LogTail())
		}
		if n.proc.ExitStatus() != "signal: killed" {
			r.Fatalf("%s of %s ended with %s before %v%s", line[1], n.member, n.proc.ExitStatus(), p, n.LogTail())
		}
	}
	r.launch(n, line)
	r.finish(n, line)
}

// wantAuditLogOf checks that a node has inherited the audit log of the previous node on its host.
func (r *run) wantAuditLogOf(former string, n *host) {
	r.Helper()
	r.must(checkEqual("chains of "+former+" at "+n.member, len(r.glob(auditDirIn(n.DataDir), former+".*")), 1))
}
