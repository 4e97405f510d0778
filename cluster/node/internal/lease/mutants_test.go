package lease

import (
	"cmp"
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var tryMutants = flag.Bool("lease.mutants", false, "run the simulation with each mistake of TestMutants")

// mistake is a seeded bug, in this package or in the simulated node that uses it. The simulation must catch it.
type mistake struct {
	name  string
	edits []edit
}

// edit is a replacement of text in a file of this package. The old text must occur exactly once.
type edit struct{ file, old, new string }

// The mutants are deliberate bugs. Their names use these terms:
// - "c" is the log index that a follower must have applied before it may use a lease.
// - "authority" is the time at which a quorum last confirmed the leader (rule 5 in doc.go).
// - "left" is a server's notice that it has stopped.
// - "fast rule" is the shortened wait of a new leader for the old leader's leases (rule 12).
var mutants = []mistake{
	{"lease checked before the work only", []edit{
		{"sim_walk_test.go", "case !r.active:", "case !r.active && !s.lease.MayServe(s.fsm):\ncase !r.active:"},
		{"sim_walk_test.go", "if s.lease.MayServe(r.view) {", "if true {"},
	}},
	{"check compares the node's index, not the view's", []edit{
		{"sim_walk_test.go", "s.lease.MayServe(r.view)", "s.lease.MayServe(s.fsm)"},
	}},
	{"no release wait", []edit{
		{"release.go", "upTo = min(upTo, acked)", ""},
	}},
	{"release wait ignores non-voters", []edit{
		{"release.go", "if end := n.grantsEnd(t, id, now); now < end {",
			"if members, _ := n.cfg.Machine.Configuration(); !voterIndex(members, id) {\ncontinue\n}\nif end := n.grantsEnd(t, id, now); now < end {"},
	}},
	{"new leader releases at once", []edit{
		{"term.go", "if id != n.cfg.Self {", "if false {"},
	}},
	{"new leader waits only for its own lease length", []edit{
		{"release.go", "n.cfg.MaxLength + n.cfg.MaxMargin", "n.cfg.Length + n.cfg.Margin"},
	}},
	{"leader allows only for its own margin", []edit{
		{"grant.go", "n.cfg.MaxMargin", "n.cfg.Margin"},
	}},
	{"grant to a slow server does not cover the released writes", []edit{
		{"release.go", "t.released = max(t.released, upTo)", ""},
	}},
	{"renewal in a new term clears the old lease at the leader", []edit{
		{"grant.go", "if m.Term == t.term && !r.bounded {",
			"if m.Term == t.term {\ndelete(t.inherited, from)\n}\nif m.Term == t.term && !r.bounded {"},
	}},
	{"leader keeps the records of an earlier term when it wins again", []edit{
		{"term.go", "old := n.leader\n",
			"old := n.leader\nif old != nil {\nt.records, t.inherited = old.records, map[NodeID]bool{}\nfor _, r := range t.records {\nr.bounded = false\n}\n}\n"},
	}},
	{"authority measured at the receipt of the echo", []edit{
		{"grant.go", "if m.Echo.Term == t.term {", "if m.Echo.Term == t.term {\nm.Echo.Sent = now"},
	}},
	{"echo without a look at the term after the receipt", []edit{
		{"holder.go", "g.Term != n.cfg.Raft.Term() || ", ""},
	}},
	{"term read before the receipt of the grant", []edit{
		{"holder.go", "g.Term != n.cfg.Raft.Term()", "g.Term != n.lastTerm"},
	}},
	{"leader grants without its own authority", []edit{
		{"quorum.go", "if v == n.cfg.Self {", "if true {"},
	}},
	{"authority over the applied configuration", []edit{
		{"quorum.go", "return quorumNewest(n.cfg.Raft.Latest().Voters,",
			"members, _ := n.cfg.Machine.Configuration()\nreturn quorumNewest(members.Voters,"},
	}},
	{"removal proposed at once", []edit{
		{"leave.go", "return now >= n.grantsEnd(t, id, now), nil",
			"delete(t.records, id)\ndelete(t.inherited, id)\nreturn now >= Never, nil"},
		{"grant.go", " && n.cfg.Raft.Latest().has(id) && !n.leader.leaving[id]", ""},
	}},
	{"new leader removes a server that has no grant of its own", []edit{
		{"leave.go", "n.grantsEnd(t, id, now)", "t.record(id).end"},
	}},
	{"grants go on while the removal is in flight", []edit{
		{"grant.go", " && n.cfg.Raft.Latest().has(id) && !n.leader.leaving[id]", ""},
	}},
	{"lease to a server whose configuration is not committed", []edit{
		{"grant.go", "members.has(id) && n.cfg.Raft.Latest().has(id)", "(members.has(id) || n.cfg.Raft.Latest().has(id))"},
	}},
	{"late left message ends a newer lease", []edit{
		{"leave.go", "!l.Name.before(r.newest)", "true"},
		{"grant.go", "!r.newest.before(m.Name)", "false"},
	}},
	{"left of an older term ends what an older leader granted", []edit{
		{"leave.go", "if l.Term == t.term {", "if true {"},
	}},
	{"grant recorded after sending", []edit{ // The leader records a lease only when it renews that lease.
		{"term.go", "type followerRecord struct {", "type followerRecord struct {\nsent Instant"},
		{"grant.go", "r.end = max(r.end, x+n.cfg.Length+n.cfg.MaxMargin)",
			"r.end, r.sent = max(r.end, r.sent), x+n.cfg.Length+n.cfg.MaxMargin"},
	}},
	// The leader reads the log index that a follower must apply before it may use a lease. It then releases its lock,
	// and only afterwards records the lease.
	{"c read before the record", []edit{
		{"grant.go", "issue(r *followerRecord, g *Grant, x Instant) {",
			"issue(r *followerRecord, g *Grant, x Instant) {\ng.MinView = n.cfg.Machine.Index()\nn.mu.Unlock()\nn.interleave()\nn.mu.Lock()"},
		{"grant.go", "	n.interleave()\n	g.MinView = n.cfg.Machine.Index()\n	n.interleave()\n", ""},
	}},
	{"grants before the term's barrier is applied", []edit{
		{"sim_walk_test.go", "!ok || s.applied < s.noopAt", "!ok"},
	}},
	{"c is the commit index", []edit{
		{"grant.go", "g.MinView = n.cfg.Machine.Index()", "g.MinView = n.cfg.Machine.(*server).commit"},
	}},
	{"lease runs from the receipt of the grant", []edit{
		{"holder.go", "grant{sent.at + g.Length, g.MinView}", "grant{now + g.Length, g.MinView}"},
	}},
	{"no margin", []edit{
		{"grant.go", "x+n.cfg.Length+n.cfg.MaxMargin", "x+n.cfg.Length"},
		{"release.go", "n.cfg.MaxLength + n.cfg.MaxMargin", "n.cfg.MaxLength"},
	}},
	{"a deposed leader releases a later term's write", []edit{
		{"release.go", "t.term != term || ", ""},
	}},
	{"an older snapshot takes the state backwards", []edit{
		{"sim_raft_test.go", "if a.snapshot {", "if a.snapshot {\nif a.commit < s.applied {\ns.applied, s.fsm = 0, 0\n}"},
	}},
	{"fast rule over a configuration that just changed", []edit{
		{"release.go", "if members.Index == latest.Index && ", "if true || members.Index == latest.Index && "},
	}},
	{"fast rule counts an age reported in an older term", []edit{
		{"grant.go", "if m.Term == t.term && !r.bounded {", "if !r.bounded {"},
	}},
	{"fast rule: an ex-leader reports only what it heard", []edit{
		{"holder.go", "max(n.started, n.lastLed)", "n.started"},
	}},
	{"fast rule: a restarted node reports a great age", []edit{
		{"holder.go", "max(n.started, n.lastLed)", "max(Never/2, n.lastLed)"},
	}},
}

// TestMutants plants each bug in the source, and checks that the simulation catches it. If there is a scripted scenario
// with the bug's name, the simulation runs that scenario. Otherwise it runs random ones. Without -lease.mutants, the
// test checks only that the edits still match the source.
func TestMutants(t *testing.T) {
	for name := range scripts {
		if !slices.ContainsFunc(mutants, func(m mistake) bool { return m.name == name }) {
			t.Errorf("the script %q has no matching mutant", name)
		}
	}
	for _, m := range mutants {
		t.Run(m.name, func(t *testing.T) {
			overlay := m.overlay(t)
			if !*tryMutants {
				return
			}
			t.Parallel()
			run := "^TestNoStaleAnswer$"
			if scripts[m.name] != nil {
				run = "^TestScripts$/^" + regexp.QuoteMeta(m.name) + "$"
			}
			out, err := exec.CommandContext(t.Context(), "go", "test", "-overlay", overlay, "-vet=off", "-run", run, ".").CombinedOutput()
			if caught := staleAnswer.Find(out); err != nil && caught != nil {
				t.Logf("%s", caught)
				return
			}
			t.Errorf("%s does not catch it: %v\n%s", run, err, out)
		})
	}
}

// staleAnswer matches the simulation's report of a stale read, or of a server that cannot serve.
var staleAnswer = regexp.MustCompile(`.*(answered (from view|at index)|cannot answer).*`)

// overlay applies the edits to copies of the files, and returns the file for the go command's -overlay flag.
func (m mistake) overlay(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	copies := map[string]string{} // by original
	for _, e := range m.edits {
		source, err := os.ReadFile(cmp.Or(copies[e.file], e.file))
		if err != nil {
			t.Fatal(err)
		}
		if count := strings.Count(string(source), e.old); count != 1 {
			t.Fatalf("%s contains this %d times, want once: %s", e.file, count, e.old)
		}
		copies[e.file] = filepath.Join(dir, e.file)
		if err := os.WriteFile(copies[e.file], []byte(strings.Replace(string(source), e.old, e.new, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	overlay, err := json.Marshal(struct{ Replace map[string]string }{copies})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(path, overlay, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
