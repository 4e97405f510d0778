package e2e

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/store"
)

// A backup of the data of release v0.1.0, at feature level 1, passes "backup check" and "backup drill". A node that is
// restored from it gives the responses that the release recorded, and resumes the release's migrations.
func TestReleasedRegionIsRestored(t *testing.T) {
	if testing.Short() {
		t.Skip("skipped with -short: this test is too slow under the race detector")
	}
	backup, err := filepath.Abs("../../../../testdata/level-1/cn-local-1.backup")
	if err != nil {
		t.Fatal(err)
	}
	r := startReleased(t, filepath.Join("../../../../testdata", "v0.1.0"))
	region := r.Layout.Regions[0]
	n := region.Nodes[0]
	rootKey := filepath.Join(region.Dir, "root.key")
	r.Stop(n)
	r.wantOutput("is intact and can be decrypted", "backup", "check", backup, "--root-key", rootKey)
	r.wantOutput("passed the drill", "backup", "drill", backup, "--root-key", rootKey)

	// The region has one node, so it cannot lose its quorum, and recover must fail.
	if code, _, stderr := r.run("recover", "--config", n.ConfigFile); code == 0 || !strings.Contains(stderr, "1 of 1 voters") {
		t.Errorf(`recover: exit code %d: %s; want a failure that mentions "1 of 1 voters"`, code, stderr)
	}

	r.restore(backup, rootKey)
	r.compareRecordedOutput()
	r.resumeMigrations()

	// The new data directory has not run this build for 24 hours, so the level must not rise above the floor.
	status := r.statusPage(n).Status
	if status.BuildAge > time.Hour {
		t.Errorf("the restored node has run this build for %v, want less than an hour", status.BuildAge)
	}
	if status.FeatureLevel != store.FloorLevel {
		t.Errorf("the restored region has feature level %d, want %d", status.FeatureLevel, store.FloorLevel)
	}
}

// restore replaces the stopped node of the first region with a new one that is restored from a backup.
func (r *releasedRegions) restore(backup, keyFile string, flags ...string) {
	r.T.Helper()
	region := r.Layout.Regions[0]
	n := region.Nodes[0]
	dir := r.T.TempDir()
	args := []string{
		"backup", "restore", backup, "--root-key", keyFile,
		"--dir", dir, "--name", "new", "--address", "127.0.0.1", "--no-start",
		"--set", "listen.api.address=" + n.API, "--set", "listen.ops.address=" + n.Ops,
		"--set", "listen.cluster.address=" + n.Cluster, "--set", "listen.cluster.advertise=" + n.Cluster,
	}
	r.wantOutput("These nodes are now excluded: "+n.ID, append(args, flags...)...)
	n.ConfigFile = filepath.Join(dir, "new.yaml")
	region.CAFile = filepath.Join(dir, "ca.crt")
	r.file = r.RegionsFile()
	r.reprieve = 7 * 24 * time.Hour
	r.Start(n)
	r.WaitReady(n)
	if level := r.featureLevel(n); level < store.FloorLevel {
		r.T.Errorf("the restored region has feature level %d, want %d", level, store.FloorLevel)
	}
	waitUsable(r.Regions, region)
}

// wantOutput runs a command that must succeed, and must print the given text.
func (r *releasedRegions) wantOutput(text string, args ...string) {
	r.T.Helper()
	if code, out, stderr := r.run(args...); code != 0 || !strings.Contains(out, text) {
		r.T.Fatalf("%q: exit code %d, printed %q, want %q: %s", args, code, out, text, stderr)
	}
}

// succeeds runs a command that must succeed, and returns its output.
func (r *releasedRegions) succeeds(args ...string) string {
	r.T.Helper()
	code, out, stderr := r.run(args...)
	if code != 0 {
		r.T.Fatalf("%q: exit code %d: %s%s; want 0", args, code, out, stderr)
	}
	return out
}

func (r *releasedRegions) featureLevel(n *devregion.Node) uint32 {
	r.T.Helper()
	return r.statusPage(n).Status.FeatureLevel
}

func (r *releasedRegions) statusPage(n *devregion.Node) protocol.OpsStatus {
	r.T.Helper()
	var page protocol.OpsStatus
	_, body := r.Get(n, "/status")
	if err := json.Unmarshal([]byte(body), &page); err != nil {
		r.T.Fatal(err)
	}
	return page
}
