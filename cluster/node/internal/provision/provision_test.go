package provision

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"meridian/cluster/base/disk"
	"meridian/cluster/membership/join"
	"meridian/cluster/node/internal/certs"
	"meridian/cluster/node/internal/datadir"
	"meridian/store/durable/durabletest"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// A host abandons a restore, and joins a region that is still forming. Its first start must not install the restored
// files, and must wait for the other founders. The data directory must survive a power loss.
func TestJoinAfterAnAbandonedRestore(t *testing.T) {
	tier.Slow(t)
	parent := memdir.New(t)
	host := Host{Certs: new(certs.Config), Config: datadir.Config{
		NodeID:   "a",
		Region:   "r1",
		DataDir:  filepath.Join(parent, "data"),
		Disk:     disk.DefaultLimits(),
		BootTime: func() time.Duration { return 0 },
	}}
	must.OK(t, os.MkdirAll(filepath.Join(host.DataDir, datadir.StagedDir), 0o700))
	syncs := durabletest.Syncs(t, parent, func() error { return Join(host, &join.Response{Forming: true}) })
	if !slices.Contains(syncs, ". with data") {
		t.Errorf("the syncs are %q; want one of the parent of the data directory", syncs)
	}
	if datadir.Exists(host.DataDir, datadir.StagedDir) {
		t.Error("the files of the restore are still staged")
	}
	log, id, err := datadir.OpenOfflineLog(&host.Config, host.DataDir)
	must.OK(t, err)
	defer log.Close()
	var founding *join.Founding
	must.OK(t, id.Stable.Load(datadir.KeyFounding, &founding))
	if founding == nil {
		t.Error("the node is not recorded as a founder")
	}
}
