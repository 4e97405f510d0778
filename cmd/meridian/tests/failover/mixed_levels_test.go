//go:build faults && upgrade

package failover

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// newSpec is a signing spec that needs a feature level above the floor.
const newSpec = "ML_DSA_65"

// mixedLevels is a region at this build's feature level, and one at the floor that starts with the last release.
type mixedLevels struct {
	*operator
	regions      *harness.Regions
	newer, older *devregion.Region
}

// A commandIn is a command line, and the region in which it runs.
type commandIn struct {
	in   *devregion.Region
	args []string
}

func (c commandIn) dryRun() commandIn {
	return commandIn{c.in, slices.Concat(c.args, []string{"--dry-run"})}
}

// Each command that would offer a key to a region below its level is refused before any change: while that region runs
// the last release, and while it runs this build at the old level. The command succeeds once the level is raised.
//
// -upgrade.from must name a build that creates its regions at the floor, as the section "upgrade" makes one.
func TestKeyIsNotOfferedBelowItsLevel(t *testing.T) {
	const key = "alias/new"
	create := []string{"key", "create", "--spec", newSpec, "--alias", key}
	start := func(t *testing.T) *mixedLevels {
		r, newer, older := startWithOlderRelease(t)
		return &mixedLevels{&operator{t: t, regionsFile: r.RegionsFile()}, r, newer, older}
	}
	t.Run("create", func(t *testing.T) {
		m := start(t)
		m.run(m.newer, "region", "pair", m.regionsFile)
		m.run(m.newer, "key", "create", "--spec", newSpec, "--local")
		m.wantRefusedUntilRaised(commandIn{m.newer, create})
		m.wantSignatureVerifies(key, m.newer, m.older)
	})
	t.Run("replica", func(t *testing.T) {
		m := start(t)
		m.run(m.newer, "region", "trust", m.regionsFile, "--both", "--replicas")
		m.run(m.newer, create...)
		add := commandIn{m.newer, []string{"key", "replica", "add", key, "--to", m.older.ID}}
		m.wantRefusedUntilRaised(add, add.dryRun())
		m.wantSignatureVerifies(key, m.newer, m.older)
	})
	t.Run("pair", func(t *testing.T) {
		m := start(t)
		m.run(m.newer, create...)
		m.run(m.newer, "region", "pair", m.regionsFile, "--leave-out-key", key, "--dry-run")
		pair := commandIn{m.newer, []string{"region", "pair", m.regionsFile}}
		m.wantRefusedUntilRaised(pair, pair.dryRun(), commandIn{m.older, pair.args})
		m.wantSignatureVerifies(key, m.newer, m.older)
	})
	t.Run("rejoin", func(t *testing.T) {
		m := start(t)
		m.run(m.newer, "region", "pair", m.regionsFile)
		m.run(m.newer, "region", "unpair", m.older.ID, "--yes", "--reason", "test")
		rejoin := commandIn{m.newer, []string{"region", "rejoin", m.regionsFile, "--yes", "--reason", "test"}}
		m.run(m.newer, rejoin.dryRun().args...) // no key needs the level yet
		m.run(m.newer, create...)
		m.wantRefusedUntilRaised(rejoin, rejoin.dryRun(), commandIn{m.older, rejoin.args})
		m.wantSignatureVerifies(key, m.newer, m.older)
	})
}

// wantRefusedUntilRaised requires that the commands fail with both builds of the older region. It then raises that
// region's level, and runs the first command.
func (m *mixedLevels) wantRefusedUntilRaised(commands ...commandIn) {
	m.t.Helper()
	m.wantRefused("the last release", commands)
	restartWithThisBuild(m.regions, m.older, m.run(m.older, "key", "create", "--local", "--quiet"))
	m.wantRefused("this build", commands)
	m.run(m.older, "cluster", "upgrade")
	m.run(commands[0].in, commands[0].args...)
}

func (m *mixedLevels) wantRefused(build string, commands []commandIn) {
	m.t.Helper()
	before := m.state()
	for _, c := range commands {
		out, err := m.command(c.in, c.args...).CombinedOutput()
		m.t.Logf("beside %s, %q in %s: %v: %s", build, c.args, c.in.ID, err, out)
		namesStep := strings.Contains(string(out), m.older.ID) && strings.Contains(string(out), "meridian cluster upgrade")
		if err == nil || !namesStep {
			m.t.Errorf("want an error that names %s and cluster upgrade", m.older.ID)
		}
		if after := m.state(); after != before {
			m.t.Fatalf("the command has changed the regions from\n%s\nto\n%s", before, after)
		}
	}
}

// state describes both regions' keys, replicas, trusted regions and pair.
func (m *mixedLevels) state() string {
	m.t.Helper()
	var b strings.Builder
	for _, region := range m.regions.Layout.Regions {
		pair := pairStatus(m.t, m.regions.Client(region))
		fmt.Fprintln(&b, region.ID, pair.State, pair.Generation)
		for _, list := range [][]string{{"key", "list"}, {"key", "replica", "list"}, {"region", "list"}} {
			fmt.Fprintln(&b, m.run(region, append(list, "--quiet")...))
		}
	}
	return b.String()
}

// wantSignatureVerifies signs in one region, and verifies in another.
func (o *operator) wantSignatureVerifies(key string, signer, verifier *devregion.Region) {
	o.t.Helper()
	message := filepath.Join(o.t.TempDir(), "message")
	signature := message + ".sig"
	must.OK(o.t, os.WriteFile(message, []byte("hello"), 0o600))
	o.run(signer, "sign", key, "--in", message, "--out", signature)
	o.run(verifier, "verify", key, "--in", message, "--signature-file", signature)
}
