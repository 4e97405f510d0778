package cluster_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"meridian/cluster"
	"meridian/cluster/clustertest"
	"meridian/crypto/seal"
	"meridian/store"
)

// A region that the first release created rises to the floor as soon as this build runs it, without any write.
func TestOldRegionRisesToTheFloor(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		// The simulated clock starts in 2000. Shift the node's clock to 2027, which is after the fixture was written.
		sinceFixture := time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))
		region := filepath.Join("..", "testdata", "v0.1.0", "regions", "cn-local-1")
		folder := t.TempDir()
		clustertest.Decompress(t, region, folder)
		root, err := seal.OpenFile(filepath.Join(folder, "root.key"))
		if err != nil {
			t.Fatal(err)
		}
		defer root.Close()
		options := clustertest.Options{Nodes: 1, Region: "cn-local-1", Prefix: "cn-local-1-n"}
		options.Configure = func(_ int, c *cluster.Config) {
			c.Account, c.Seal = "100000000000001", root
			c.Now = func() time.Time { return time.Now().Add(sinceFixture) }
		}
		r := clustertest.Prepare(t, options)
		if err := os.CopyFS(r.Dir(0), os.DirFS(filepath.Join(folder, "data", "cn-local-1-n1"))); err != nil {
			t.Fatal(err)
		}
		if err := r.Start(0); err != nil {
			t.Fatal(err)
		}
		r.WaitReady()
		waitFor(t, func() bool { return r.Node(0).Status().FeatureLevel == store.FloorLevel })
	})
}
