//go:build faults

package drill

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/regionstatus"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

const nodesPerRegion = 3

// confirmed has the flags that skip a command's confirmation prompt.
var confirmed = []string{"--yes", "--reason", "drill"}

// region is a region as its operator sees it. It gets new hosts when it is restored or created again.
type region struct {
	*harness.Hosts
	t           *testing.T
	id          string
	partner     *region
	filter      harness.Filter
	recoveryKey string
	setups      int // how many times it has been set up on new hosts
}

func (r *region) String() string { return r.id }

func (r *region) prepareHosts() {
	r.setups++
	prefix := fmt.Sprintf("%s-%d-n", r.id, r.setups)
	r.Hosts = harness.PrepareHostsOf(r.t, r.id, prefix, nodesPerRegion, "limits.version_interval=0s")
	r.AdvertiseProxies(r.filter)
}

// create sets up an empty region on new hosts.
func (r *region) create() {
	r.prepareHosts()
	r.recoveryKey = filepath.Join(r.t.TempDir(), "recovery.key")
	r.Init("--recovery-key", r.recoveryKey)
	r.joinSpareHosts()
}

// restore sets up the region on new hosts from a backup. It does not reapply the disables and deletions that came after
// the backup (the revocation list), so only the partner region knows about those.
func (r *region) restore(backup string) {
	r.prepareHosts()
	r.Restore(backup, "--root-key", r.recoveryKey, "--destroyed", "none")
	r.joinSpareHosts()
}

func (r *region) joinSpareHosts() {
	token := r.Token()
	for len(r.Spare) > 0 {
		r.Join(token)
	}
}

// restart starts the nodes that have been killed.
func (r *region) restart() {
	r.t.Helper()
	r.Start(harness.Without(r.Region.Nodes, r.RunningMembers()...)...)
	r.WaitReady(r.Region.Nodes...)
}

// run runs a command on the region's first host. The command must succeed.
func (r *region) run(args ...string) string {
	r.t.Helper()
	return r.MustRun(r.Region.Nodes[0], args...)
}

// runPending runs a command whose change cannot be replicated to the partner region yet. The command must report that
// with the exit code ExitUnavailable.
func (r *region) runPending(args ...string) {
	r.t.Helper()
	_, err := r.Run(r.Region.Nodes[0], args...)
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != clierr.ExitUnavailable {
		r.t.Fatalf("%q in %s returns %v; want exit code %d", args, r, err, clierr.ExitUnavailable)
	}
}

// query runs a command and decodes its JSON output. If the output is valid, it ignores the command's exit code.
func (r *region) query(result any, args ...string) error {
	out, err := r.Run(r.Region.Nodes[0], append(args, "--output", "json")...)
	if errDecode := json.Unmarshal([]byte(out), result); errDecode != nil {
		return errors.Join(err, errDecode)
	}
	return nil
}

// describe returns a file that describes the region, with its root access key.
func (r *region) describe() string {
	r.t.Helper()
	file := filepath.Join(r.t.TempDir(), r.id+".region")
	must.OK(r.t, os.WriteFile(file, []byte(r.run("region", "describe", "--with-access-key")), 0o600))
	return file
}

func (r *region) saveBackup() string {
	r.t.Helper()
	file := filepath.Join(r.t.TempDir(), r.id+".backup")
	r.run("backup", "save", file)
	return file
}

// The three commands that the failover drill runs: pair the regions, take over from the lost one, and reunite them.

func (r *region) pairCommand() []string { return []string{"region", "pair", r.partner.describe()} }

func (r *region) takeoverCommand() []string {
	return append([]string{"region", "takeover", "--lost", r.partner.id}, confirmed...)
}

func (r *region) rejoinCommand() []string {
	return append([]string{"region", "rejoin", r.partner.describe()}, confirmed...)
}

// waitForStatus waits until `meridian status` reports a pair for which the condition holds.
func (r *region) waitForStatus(want string, holds func(*regionstatus.Pair) bool) {
	r.t.Helper()
	harness.Retry(r.t, fmt.Sprintf("waiting for %s to report %s", r, want), func() error {
		var status struct {
			Regions []struct{ Pair *regionstatus.Pair }
		}
		if err := r.query(&status, "status", "--region", r.id); err != nil {
			return err
		}
		if len(status.Regions) != 1 || status.Regions[0].Pair == nil {
			return fmt.Errorf("the status has no pair: %+v", status)
		}
		if pair := status.Regions[0].Pair; !holds(pair) {
			return fmt.Errorf("the pair is %+v", pair)
		}
		return nil
	})
}

func (r *region) waitForState(state protocol.PairState) {
	r.t.Helper()
	r.waitForStatus("the state "+string(state), func(s *regionstatus.Pair) bool { return s.State == state })
}
