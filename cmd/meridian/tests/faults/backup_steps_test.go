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

	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
)

// command is a command line that exits by itself, and changes files only in dir.
type command struct {
	dir  string
	line []string
}

// launchUnder starts a command with an empty log, under another program such as strace if one is given.
func (r *run) launchUnder(c command, program ...string) *host {
	launched := &host{Node: devregion.Node{LogFile: r.file("command.log", nil)}}
	r.launch(launched, slices.Concat(program, c.line))
	return launched
}

// wantExit runs a command, and checks how it ends, such as with "exit status 0". The optional last arguments name a
// program, such as strace, under which the command runs.
func (r *run) wantExit(how string, c command, below ...string) {
	r.Helper()
	if launched := r.launchUnder(c, below...); launched.proc.ExitStatus() != how {
		r.Fatalf("%v ended with %s, want %s%s",
			slices.Concat(below, c.line), launched.proc.ExitStatus(), how, launched.LogTail())
	}
}

func (r *run) mustSucceed(c command, below ...string) {
	r.Helper()
	r.wantExit("exit status 0", c, below...)
}

// killPointsOf runs a command under strace, and returns the points at which to kill later runs. For each file that the
// command changes, these are the first write, the first sync, the first rename, and so on.
func (r *run) killPointsOf(c command) (points []point) {
	trace := r.file("command.strace", nil)
	r.mustSucceed(c, harness.TraceChanges(trace)...)
	for _, p := range harness.KillPoints(r, r.readFile(trace), c.dir) {
		points = append(points, point(p))
	}
	return points
}

// sampleKillPoints returns all kill points, or two in a short run. One of the two is from the last quarter, in which
// the command moves its files into place.
func (r *run) sampleKillPoints(all []point) []point {
	points := all
	if *short {
		points = []point{oneOf(r, all[:len(all)*3/4]), oneOf(r, all[len(all)*3/4:])}
	}
	r.addResult("steps killed at", "%d of %d", len(points), len(all))
	return points
}

// killAtEachStep runs a command once for each of its kill points (see killPointsOf), and kills it there. Before each
// run it resets the command's directory to its original contents. After each kill it calls the given function.
func (r *run) killAtEachStep(c command, then func()) {
	before := filepath.Join(r.TempDir(), "before")
	r.must(exec.Command("cp", "-a", c.dir, before).Run())
	for _, p := range r.sampleKillPoints(r.killPointsOf(c)) {
		r.Logf("kill at %v", p)
		r.must(os.RemoveAll(c.dir))
		r.must(exec.Command("cp", "-a", before, c.dir).Run())
		r.wantExit("signal: killed", c, p.strace(c.dir, "KILL")...)
		then()
	}
}

var unfinishedName = regexp.MustCompile(`^\.|\.partial$|\.tmp$|^unfinished$|^successor$|^succession\.json$`)

// leftovers returns an error if a directory contains temporary files of an unfinished command.
func leftovers(dir string) error {
	return filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && unfinishedName.MatchString(e.Name()) {
			return fmt.Errorf("%s is left over", path)
		}
		return err
	})
}

func (r *run) wantNoLeftovers(dir string) {
	r.Helper()
	if err := leftovers(dir); err != nil {
		r.Error(err)
	}
}

func (r *run) readFile(path string) string {
	r.Helper()
	text, err := os.ReadFile(path)
	r.must(err)
	return string(text)
}

func (r *run) glob(pattern ...string) []string {
	found, err := filepath.Glob(filepath.Join(pattern...))
	r.must(err)
	return found
}
