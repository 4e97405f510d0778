//go:build faults

package keyring

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// A node is killed at each step of writing a scheduled backup. Meanwhile a keyring rotation is paused, at either its
// first or its last step. The rotation must still finish, and every backup file must pass "backup check".
func TestKillDuringScheduledBackup(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can attach strace to a server")
	}
	r := startRegion(t, "backups.every=2s")
	stages := []struct {
		step  protocol.RotationStep
		reach func(*rotation)
	}{
		{protocol.StepReplaceNodeKeys, func(*rotation) {}},
		{protocol.StepReplaceNodeKeysAgain, (*rotation).reachRetirement},
	}
	// Each case has a name, a system call, and a word from the name of a temporary file. strace kills the node when it
	// enters that system call on that file.
	for i, point := range []struct{ name, call, file string }{
		{"created", "ftruncate", "backup"},
		{"writing", "write", "backup"},
		{"verifying", "pread64", "backup"},
		{"syncing", "fsync", "backup"},
		{"renaming", "/^rename", "backup"},
		{"list", "/^rename", "destroyed"}, // After each backup, the node writes the list of destroyed keys.
	} {
		for j, stage := range stages {
			role := []string{leader, follower}[(i+j)%2]
			passed := t.Run(point.name+"-"+string(stage.step)+"-"+role, func(t *testing.T) {
				rotation := r.on(t).startHeldRotation(role)
				stage.reach(rotation)
				partial := "." + r.Region.ID + "." + rotation.victim.ID + "." + point.file + ".partial"
				r.killAtCall(rotation.victim, point.call, filepath.Join(r.backups, partial))
				if k := r.keyring(); !isWaitingFor(k, stage.step, rotation.victim) {
					t.Fatalf("the kill came at the wrong step: the rotation is at %+v", k.Rotation)
				}
				rotation.finish()
				r.waitForBackup()
			})
			if !passed {
				t.FailNow()
			}
		}
	}
	r.finish()
	r.kill(r.Region.Nodes...)
	list := filepath.Join(r.backups, r.Region.ID+".destroyed")
	for _, path := range r.scheduledBackups() {
		r.MustRun(r.Region.Nodes[0], "backup", "check", path, "--root-key", r.recoveryKey, "--destroyed", list)
	}
}

// killAtCall uses strace to kill a node as it enters the given system call on a temporary file. That file must still
// exist afterwards.
func (r *region) killAtCall(n *devregion.Node, call, path string) {
	r.T.Helper()
	r.load.exclude(n)
	server := r.Running[n]
	strace := exec.CommandContext(r.T.Context(), "strace", "-f", "-o", os.DevNull, "-p", strconv.Itoa(server.PID()),
		"-P", path, "-e", "trace="+call, "-e", "inject="+call+":signal=KILL")
	var output bytes.Buffer
	strace.Stderr = &output
	must.OK(r.T, strace.Start())
	isDead := clitest.Eventually(func() bool {
		status, _ := harness.TryGet(n.OpsURL() + "/readyz")
		return status == 0
	})
	// strace sometimes hangs after it has killed the server. Kill strace too, or the server's process cannot be reaped.
	ending := errors.Join(strace.Process.Kill(), strace.Wait())
	if !isDead || server.ExitStatus() != "signal: killed" {
		r.T.Fatalf("strace has not killed %s, and has ended with %v: %s", n.ID, ending, &output)
	}
	_, err := os.Stat(path)
	must.OK(r.T, err)
}
