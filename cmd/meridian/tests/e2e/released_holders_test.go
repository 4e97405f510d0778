package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"meridian/cluster/membership/joinsecret"
	"meridian/cluster/node/clustertest"
	"meridian/cmd/meridian/internal/devregion"
)

// prepareHolders prepares a one-node region from an earlier release's fixture directory "holders". That region has no
// root key: its keyring is protected by the node's own key and by an offline recovery key. The node keeps the release's
// configuration and certificates, and gets new ports and the tests' access key.
func prepareHolders(t *testing.T, release string) *releasedRegions {
	t.Helper()
	r := prepareReleased(t, filepath.Join(release, "holders"), 1)
	for _, secret := range []string{"recovery.key", "join.secret"} {
		if err := os.Chmod(secret, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	region := r.Layout.Regions[0]
	n := region.Nodes[0]
	dir := t.TempDir()
	clustertest.Decompress(t, "node", dir)
	n.ConfigFile = filepath.Join(dir, n.ID+".yaml")
	region.CAFile = filepath.Join(dir, "ca.crt")
	r.file = r.RegionsFile()
	r.Launcher.Args = append(r.Launcher.Args,
		"--set", "listen.api.address="+n.API,
		"--set", "listen.ops.address="+n.Ops,
		"--set", "listen.cluster.address="+n.Cluster,
		"--set", "listen.cluster.advertise="+n.Cluster,
		"--set", "access.root.id="+devregion.AccessKeyID,
		"--set", "access.root.secret=file://"+filepath.Join(region.Dir, "root.secret"))
	return r
}

// An earlier release protected a keyring with the node's own key instead of a root key. This build must start on that
// data. Its responses must match those that were recorded with the release, before and after "seal rotate". The
// release's recovery key must then decrypt a new backup.
func TestReleasedNodeKey(t *testing.T) {
	forReleasesWith(t, "holders", func(t *testing.T, release string) {
		r := prepareHolders(t, release)
		r.startAll()
		r.compareRecordedOutput()

		r.succeeds("seal", "rotate", "--regions", r.file)
		r.compareRecordedOutput()
		r.succeeds("backup", "save", "new.backup", "--regions", r.file)
		r.wantOutput("is intact and can be decrypted", "backup", "check", "new.backup", "--root-key", "recovery.key")
	})
}

// A node starts on data from an earlier release, but has lost the node key with which it unseals itself. That release's
// recovery key must unseal the node, and must also restore that release's backup. Both times, the region's responses
// must match those that were recorded with the release.
func TestReleasedRecoveryKey(t *testing.T) {
	forReleasesWith(t, "holders", func(t *testing.T, release string) {
		r := prepareHolders(t, release)
		region := r.Layout.Regions[0]
		n := region.Nodes[0]
		dir := filepath.Dir(n.ConfigFile)
		if err := os.Remove(filepath.Join(dir, n.ID+"-seal.key")); err != nil {
			t.Fatal(err)
		}
		if err := os.Link("recovery.key", filepath.Join(dir, "root.key")); err != nil {
			t.Fatal(err)
		}
		r.startAll()
		r.compareRecordedOutput()

		r.Stop(n)
		r.restore(region.ID+".backup", "recovery.key", "--set", "seal.type=file")
		r.compareRecordedOutput()
	})
}

// An earlier release stored a join secret, and recorded the id that it derived from it. This build must show that id in
// "cluster status", and derive the same id from the secret.
func TestReleasedJoinSecret(t *testing.T) {
	forReleasesWith(t, "holders", func(t *testing.T, release string) {
		r := prepareHolders(t, release)
		r.startAll()
		id := readTrimmed(t, "join-secret.id")
		r.wantOutput(id, "cluster", "status", "--regions", r.file)

		secret, err := joinsecret.New([]byte(readTrimmed(t, "join.secret")))
		if err != nil || secret.String() != id {
			t.Errorf("the secret has the id %s, want %s: %v", secret, id, err)
		}
	})
}
