//go:build faults

package faults

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"

	"meridian/cmd/meridian/tests/harness"
)

// command is a line that ends by itself, and changes files within one folder.
type command struct {
	dir  string
	line []string
}

// launchBelow starts a command, below another program if one is given, with a fresh log.
func (r *run) launchBelow(c command, program ...string) *node {
	host := &node{log: r.file("command.log", nil)}
	r.launch(host, slices.Concat(program, c.line))
	return host
}

// ends wants a command to end in a certain way.
func (r *run) ends(how string, c command, below ...string) {
	r.Helper()
	if host := r.launchBelow(c, below...); host.proc.ending() != how {
		r.Fatalf("%v ended with %s, want %s%s", slices.Concat(below, c.line), host.proc.ending(), how, host.logTail())
	}
}

func (r *run) succeeds(c command, below ...string) {
	r.Helper()
	r.ends("exit status 0", c, below...)
}

// stepsOf runs a command, and returns a point for the first call of each kind that changes each file.
func (r *run) stepsOf(c command) (points []point) {
	trace := r.file("command.strace", nil)
	r.succeeds(c, harness.TraceChanges(trace)...)
	for _, p := range harness.KillPoints(r, r.content(trace), c.dir) {
		points = append(points, point(p))
	}
	return points
}

// drawn are all points, or in the short form two: one is of the last quarter, where files are moved into place.
func (r *run) drawn(all []point) []point {
	points := all
	if *short {
		points = []point{oneOf(r, all[:len(all)*3/4]), oneOf(r, all[len(all)*3/4:])}
	}
	r.number("steps killed at", "%d of %d", len(points), len(all))
	return points
}

// killAtEachStep kills a command, each time in its folder as that is now, and has then look at what is left.
func (r *run) killAtEachStep(c command, then func()) {
	before := filepath.Join(r.TempDir(), "before")
	r.must(exec.Command("cp", "-a", c.dir, before).Run())
	for _, p := range r.drawn(r.stepsOf(c)) {
		r.Logf("kill at %v", p)
		r.must(os.RemoveAll(c.dir))
		r.must(exec.Command("cp", "-a", before, c.dir).Run())
		r.ends("signal: killed", c, p.strace(c.dir, "KILL")...)
		then()
	}
}

var unfinishedName = regexp.MustCompile(`^\.|\.partial$|\.tmp$|^unfinished$|^successor$|^succession\.json$`)

// leftovers is an error if a folder has files of work that is not finished.
func leftovers(dir string) error {
	return filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && unfinishedName.MatchString(e.Name()) {
			return fmt.Errorf("%s is left over", path)
		}
		return err
	})
}

func (r *run) wantTidy(dir string) {
	r.Helper()
	if err := leftovers(dir); err != nil {
		r.Error(err)
	}
}

func (r *run) content(path string) string {
	r.Helper()
	text, err := os.ReadFile(path)
	r.must(err)
	return string(text)
}

func (r *run) matching(pattern ...string) []string {
	found, err := filepath.Glob(filepath.Join(pattern...))
	r.must(err)
	return found
}
