//go:build faults && upgrade

package failover

import (
	"os/exec"
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
)

// Regions are upgraded separately, so keys must replicate between the current build and the last release. Each region
// replicates one key to the other, where the replica is promoted to primary. The test then upgrades the older region,
// and changes each key in its new primary region.
func TestReplicationWithAnOlderRelease(t *testing.T) {
	r, newer, older := startWithOlderRelease(t)
	o := &operator{t: t, regionsFile: r.RegionsFile()}
	o.run(newer, "region", "trust", o.regionsFile, "--both", "--replicas")

	fromNewer := o.replicateAndPromote(newer, older)
	fromOlder := o.replicateAndPromote(older, newer)

	restartWithThisBuild(r, older, fromNewer)
	o.change(fromNewer, older, newer)
	o.change(fromOlder, newer, older)
}

// restartWithThisBuild upgrades the nodes of the older region to the current build. It then waits until that region can
// generate a data key under the given key.
func restartWithThisBuild(r *harness.Regions, older *devregion.Region, key string) {
	r.Stop(older.Nodes...)
	r.Start(older.Nodes...)
	r.WaitReady(older.Nodes...)
	usable := func() bool { // Retry: in the second of its start, a restarted node rejects new requests.
		_, err := r.Client(older).Call(r.T.Context(), "GenerateDataKey", params{"KeyId": key}, nil)
		return err == nil
	}
	if !clitest.Eventually(usable) {
		r.T.Fatalf("%s generates no data key after its restart", older.ID)
	}
}

// operator runs CLI commands with the current build's binary.
type operator struct {
	t           *testing.T
	regionsFile string
}

func (o *operator) command(in *devregion.Region, args ...string) *exec.Cmd {
	return exec.Command(harness.Binary, append(args, "--regions", o.regionsFile, "--region", in.ID)...)
}

// run runs a command that must succeed, and returns its output.
func (o *operator) run(in *devregion.Region, args ...string) string {
	o.t.Helper()
	var stderr strings.Builder
	c := o.command(in, args...)
	c.Stderr = &stderr
	out, err := c.Output()
	if err != nil {
		o.t.Fatalf("%v: %v: %s%s", c, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// replicateAndPromote creates a key in one region, replicates it to the other, and promotes that replica. It returns
// the key's alias.
func (o *operator) replicateAndPromote(from, to *devregion.Region) string {
	o.t.Helper()
	key := "alias/from-" + from.ID
	o.run(from, "key", "create", "--alias", key)
	o.run(from, "key", "replica", "add", key, "--to", to.ID)
	o.change(key, from, to)
	o.run(to, "key", "promote", key)
	o.change(key, to, from)
	return key
}

// change rotates, disables, deletes and enables a key in its primary region, and checks the effects in the replica.
func (o *operator) change(key string, primary, replica *devregion.Region) {
	o.t.Helper()
	o.run(primary, "key", "rotate", key)
	ciphertext := o.run(primary, "encrypt", key, "hello")
	id := o.run(primary, "key", "describe", key, "--quiet")
	confirm := []string{"--yes", "--reason", "test"}
	for _, step := range []struct {
		args  []string
		state string
	}{
		{append([]string{"key", "disable", id, "--everywhere"}, confirm...), "Disabled"},
		{[]string{"key", "enable", id, "--everywhere"}, "Enabled"},
		{append([]string{"key", "delete", id, "--everywhere"}, confirm...), "PendingDeletion"},
		{[]string{"key", "undelete", id, "--everywhere"}, "Disabled"},
		{[]string{"key", "enable", id, "--everywhere"}, "Enabled"},
	} {
		o.run(primary, step.args...)
		described := o.run(replica, "key", "describe", id, "--output", "json")
		if !strings.Contains(described, `"state": "`+step.state+`"`) {
			o.t.Errorf("after %q in %s, the key is not %s in %s: %s",
				step.args, primary.ID, step.state, replica.ID, described)
		}
	}
	if got := o.run(replica, "decrypt", ciphertext); got != "hello" {
		o.t.Errorf(`%s decrypts a ciphertext of %s to %q; want "hello"`, replica.ID, primary.ID, got)
	}
}
