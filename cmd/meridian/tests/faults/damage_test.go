//go:build faults

package faults

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// damage is one way to corrupt the files of a stopped server.
type damage struct {
	name string
	do   func(r *run, n *host, older string) error // takes the path of an earlier copy of the data directory
	// If the flag refuses is set, the server must not start with these files, because it has lost Raft votes or
	// acknowledged log entries.
	refuses bool
	// If the flag hides is set, the server may start despite the damage, and exit only when it reads the damaged page.
	hides bool
}

func inData(n *host, name string) string { return filepath.Join(n.DataDir, name) }

var damages = []damage{
	{name: "state deleted", do: func(_ *run, n *host, _ string) error { return os.Remove(inData(n, "state.db")) }},
	{name: "state truncated", do: func(r *run, n *host, _ string) error { return truncate(r, inData(n, "state.db")) }},
	{name: "state emptied", do: func(_ *run, n *host, _ string) error { return os.Truncate(inData(n, "state.db"), 0) }},
	{name: "state older", do: func(_ *run, n *host, older string) error {
		return copyFile(filepath.Join(older, "state.db"), inData(n, "state.db"))
	}},
	{name: "state with flipped bits", hides: true, do: func(r *run, n *host, _ string) error { return flipBits(r, inData(n, "state.db")) }},
	{name: "state and snapshots deleted", do: func(_ *run, n *host, _ string) error {
		return errors.Join(os.Remove(inData(n, "state.db")), os.RemoveAll(inData(n, "snapshots")))
	}},
	{name: "leftover temporaries", do: leaveTemporaries},
	{name: "log deleted", refuses: true, do: func(_ *run, n *host, _ string) error { return os.Remove(inData(n, "raft.db")) }},
	{name: "log emptied", refuses: true, do: func(_ *run, n *host, _ string) error { return os.Truncate(inData(n, "raft.db"), 0) }},
	{name: "log older", refuses: true, do: func(_ *run, n *host, older string) error {
		return copyFile(filepath.Join(older, "raft.db"), inData(n, "raft.db"))
	}},
	{name: "log of another node", refuses: true, do: func(r *run, n *host, _ string) error {
		return copyFile(inData(r.region.without(n)[0], "raft.db"), inData(n, "raft.db"))
	}},
	{name: "folder emptied", refuses: true, do: func(_ *run, n *host, _ string) error {
		return errors.Join(os.RemoveAll(n.DataDir), os.Mkdir(n.DataDir, 0o700))
	}},
}

// damageFiles kills a server, damages its files, and restarts it as a supervisor would. A short run tries only every
// second kind of damage.
func damageFiles(r *run) {
	var healed []time.Duration
	count := 0
	skip := -1
	if *short {
		skip = r.rand.IntN(2)
	}
	for range rounds(1, 8) {
		for i, d := range damages {
			if i%2 == skip {
				continue
			}
			n := r.victim(count)
			count++
			older := filepath.Join(r.region.dir, "older")
			r.must(errors.Join(os.RemoveAll(older), copyDir(n.DataDir, older)))
			r.runLoadFor(r.between(time.Second, 2*time.Second)) // New writes make the copy outdated.
			r.withFault(d.name, []*host{n}, func() {
				r.region.kill(n)
				whole := filepath.Join(r.region.dir, "whole")
				killed := time.Now()
				r.must(errors.Join(os.RemoveAll(whole), copyDir(n.DataDir, whole)))
				r.must(d.do(r, n, older))
				began := time.Now()
				if !d.refuses {
					r.supervise(n, d.name)
					healed = append(healed, time.Since(began))
					if d.hides {
						r.runWithHiddenDamage(n, d.name)
					}
					return
				}
				// The server must not serve with the damaged files. It must serve again once its intact files are put back.
				r.mustNotStart(n, d.name)
				r.must(errors.Join(os.RemoveAll(n.DataDir), copyDir(whole, n.DataDir)))
				r.wentBack(n, killed)
				r.supervise(n, d.name+", undone")
			})
			r.runLoadFor(r.between(200*time.Millisecond, time.Second))
		}
	}
	median, longest := spread(healed)
	r.addResult("ready again, median", "%v", median)
	r.addResult("ready again, longest", "%v", longest)
}

// supervise keeps restarting a server until it is ready. A server that finds corruption in its state exits, and repairs
// the state at its next start.
func (r *run) supervise(n *host, after string) {
	r.Helper()
	deadline := time.Now().Add(waitLimit)
	for starts := 0; time.Now().Before(deadline) && starts < 8; starts++ {
		r.region.start(n)
		var ready bool
		eventually(time.Until(deadline), func() bool {
			ready, _ = n.ready()
			return ready || !n.proc.Running()
		})
		if ready {
			return
		}
	}
	r.Fatalf("%s: %s does not become ready%s", after, n.ID, n.LogTail())
}

// runWithHiddenDamage runs a server for a while on files with damage that it may not have noticed yet, and restarts it
// if it exits. It then deletes the server's state, so that no damage remains for later rounds.
func (r *run) runWithHiddenDamage(n *host, after string) {
	r.Helper()
	for end := time.Now().Add(r.between(time.Second, 3*time.Second)); time.Now().Before(end); {
		if !n.proc.Running() {
			r.addResult("damage found in use", "yes")
			r.supervise(n, after)
		}
		r.runLoadFor(10 * time.Millisecond)
	}
	n.proc.kill()
	r.must(os.Remove(inData(n, "state.db")))
	r.supervise(n, after+", deleted")
}

// mustNotStart starts a server, and checks that it never becomes ready.
func (r *run) mustNotStart(n *host, after string) {
	r.Helper()
	r.region.start(n)
	var ready bool
	eventually(6*time.Second, func() bool {
		ready, _ = n.ready()
		return ready || !n.proc.Running()
	})
	switch {
	case ready:
		r.Errorf("%s: %s serves again under its old id", after, n.ID)
	case n.proc.Running():
		// The server is waiting for the region to admit it as a member, and must serve no request meanwhile.
		r.mustRefuseOrBeDown(n)
	}
	n.proc.kill()
}

func (r *run) mustRefuseOrBeDown(n *host) {
	r.Helper()
	c := r.load.caller("outcast")
	defer c.close()
	o := c.try(r.load.Ctx, n, op{Action: "GenerateDataKey", Object: r.load.stable}, map[string]string{"KeyId": r.load.stable}, nil)
	if o.Outcome != unreachable && o.Outcome != unavailable {
		r.Errorf("GenerateDataKey at %s: %s %s, want %s or %s", n.ID, o.Outcome, o.Code, unreachable, unavailable)
	}
}

// damagedPrefix limits damage to the start of a state file. bbolt grows the file in steps of 16 MiB, so most of it is
// unused.
const damagedPrefix = 1 << 20

// truncate cuts a file off at a random offset within damagedPrefix.
func truncate(r *run, path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	return os.Truncate(path, r.rand.Int64N(min(info.Size(), damagedPrefix)))
}

// flipBits flips eight random bits within damagedPrefix.
func flipBits(r *run, path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	for range 8 {
		at := r.rand.Int64N(min(info.Size(), damagedPrefix))
		b := make([]byte, 1)
		if _, err := f.ReadAt(b, at); err != nil {
			return err
		}
		b[0] ^= 1 << r.rand.IntN(8)
		if _, err := f.WriteAt(b, at); err != nil {
			return err
		}
	}
	return nil
}

// leaveTemporaries creates the temporary files that a crash can leave behind.
func leaveTemporaries(_ *run, n *host, older string) error {
	half, err := os.ReadFile(filepath.Join(older, "state.db"))
	if err != nil {
		return err
	}
	half = half[:len(half)/2]
	tmp := inData(n, filepath.Join("snapshots", "9-99999-1700000000000.tmp"))
	return errors.Join(
		os.WriteFile(inData(n, "state.db.new"), half, 0o600),
		os.WriteFile(inData(n, "raft.db.new"), half, 0o600),
		os.WriteFile(inData(n, "probe"), nil, 0o600),
		os.MkdirAll(tmp, 0o700),
		os.WriteFile(filepath.Join(tmp, "state.bin"), half, 0o600),
	)
}

func copyFile(from, to string) error {
	text, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return os.WriteFile(to, text, 0o600)
}

// copyDir copies a directory, and keeps sparse files sparse. It ignores files that vanish during the copy.
func copyDir(from, to string) error {
	out, err := exec.Command("cp", "-a", "--sparse=always", from, to).CombinedOutput()
	var exit *exec.ExitError
	if errors.As(err, &exit) && onlyGone(string(out)) {
		return nil
	}
	return err
}

func onlyGone(output string) bool {
	for line := range strings.Lines(output) {
		if !strings.Contains(line, fs.ErrNotExist.Error()) && !strings.Contains(line, "No such file") {
			return false
		}
	}
	return true
}
