//go:build measure

package measure

import (
	"flag"
	"path/filepath"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/tests/harness"
)

var rotationKeys = flag.Int("rotation.keys", manyKeys, "the number of keys in BenchmarkMillionRotation")

// BenchmarkMillionRotation rotates the keyring of a node with a million keys under load. It compares the calls during
// the rotation with those before and after it. It fails if Encrypt's p99 more than triples, or if the node uses more
// than 150 MB.
func BenchmarkMillionRotation(b *testing.B) {
	const usual = 20 * time.Second
	r := harness.StartRegions(b, 1, 1)
	node := r.Layout.Nodes()[0]
	region := r.Layout.Regions[0]
	key := harness.CreateKey(b, r.Client(region))
	r.Stop(node)
	fillState(b, filepath.Join(region.Dir, "root.key"), filepath.Join(node.DataDir, "state.db"), *rotationKeys)
	r.Start(node)
	r.WaitReady(node)
	waitUntilIdle(r)

	stop := watchMemory(b, "node", r.Running[node].PID())
	ratio := compareCalls(r, b, key, "rotation", func() []span {
		time.Sleep(usual)
		began := time.Now()
		rotateKeyring(b, r.Client(region))
		ended := time.Now()
		time.Sleep(usual)
		return []span{{began, ended}}
	})
	stop()
	if ratio > 3 {
		b.Errorf("Encrypt's p99 during the rotation is %.1f times its usual value, want at most 3", ratio)
	}

	// Check that the rotation has rewrapped every key: "backup check" unwraps them all, and only the new KEK is left.
	r.Stop(node)
	r.Start(node)
	r.WaitReady(node)
	backup := filepath.Join(b.TempDir(), "rotated.backup")
	r.MustRun(node, "backup", "save", backup, "--regions", r.RegionsFile(), "--region", region.ID)
	r.MustRun(node, "backup", "check", backup, "--root-key", filepath.Join(region.Dir, "root.key"))
}

// rotateKeyring returns when the region's first rotation has ended.
func rotateKeyring(b *testing.B, c *client.Client) {
	harness.MustMeridian[struct{}](b, c, protocol.ActionRotateKeyring, nil)
	for range time.Tick(time.Second) {
		k, _, err := harness.DescribeKeyring(b.Context(), c, "")
		switch {
		case err != nil:
			b.Fatal(err)
		case k.Rotation == nil && k.OldestKEK > 1:
			return
		case k.Rotation == nil || k.Rotation.Damaged > 0:
			b.Fatalf("the rotation does not retire the first KEK: %+v", k.Rotation)
		}
	}
}
