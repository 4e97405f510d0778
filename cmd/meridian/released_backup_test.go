package main

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"meridian/cmd/meridian/cli"
	"meridian/cmd/meridian/devregion"
	"meridian/store"
)

// A region that still has the feature level of the first release comes back whole from a backup.
func TestReleasedRegionIsRestored(t *testing.T) {
	if testing.Short() {
		t.Skip("slow, and shorter tests reach the same concurrent code")
	}
	r := startReleased(t, filepath.Join("..", "..", "testdata", "be14486"))
	region := r.layout.Regions[0]
	n, rootKey := region.Nodes[0], filepath.Join(region.Dir, "root.key")
	r.says("is saved", "backup", "save", "one", "--regions", r.file, "--region", region.ID)
	if level := r.featureLevel(n); level != store.FirstFeatureLevel {
		t.Fatalf("the backup is of feature level %d", level)
	}
	r.stop(n)
	r.says("is whole and opens", "backup", "check", "one", "--root-key", rootKey)
	r.says("passed the drill", "backup", "drill", "one", "--root-key", rootKey)

	// The fixture is a region of one, which has no majority to lose.
	if code, _, said := r.run("recover", "--config", n.ConfigFile); code == 0 || !strings.Contains(said, "1 of 1 voters") {
		t.Errorf("recover: exit code %d: %s", code, said)
	}

	r.restore("one")
	r.compareAnswers()
	r.goOnMigrating()
}

// restore replaces the stopped node of the first region with a new one that is restored from a backup.
func (r *releasedRegions) restore(backup string, flags ...string) {
	r.t.Helper()
	region := r.layout.Regions[0]
	n := region.Nodes[0]
	dir := r.t.TempDir()
	args := []string{
		"backup", "restore", backup, "--root-key", filepath.Join(region.Dir, "root.key"),
		"--dir", dir, "--name", "new", "--address", "127.0.0.1", "--no-start",
		"--set", "listen.api.address=" + n.API, "--set", "listen.ops.address=" + n.Ops,
		"--set", "listen.cluster.address=" + n.Cluster, "--set", "listen.cluster.advertise=" + n.Cluster,
	}
	r.says("Refused from now on: "+n.ID, append(args, flags...)...)
	n.ConfigFile = filepath.Join(dir, "new.yaml")
	region.CAFile = filepath.Join(dir, "ca.crt")
	r.file = r.regionsFile()
	r.reprieve = 7 * 24 * time.Hour
	r.start(n)
	r.waitReady(n)
	r.waitUsable(region)
}

// says wants a verb to succeed, and to print a text.
func (r *releasedRegions) says(text string, args ...string) {
	r.t.Helper()
	if code, out, said := r.run(args...); code != 0 || !strings.Contains(out, text) {
		r.t.Fatalf("%q: exit code %d, printed %q, want %q: %s", args, code, out, text, said)
	}
}

func (r *releasedRegions) featureLevel(n *devregion.Node) uint32 {
	r.t.Helper()
	var page cli.OpsStatus
	_, body := r.get(n, "/status")
	if err := json.Unmarshal([]byte(body), &page); err != nil {
		r.t.Fatal(err)
	}
	return page.Status.FeatureLevel
}
