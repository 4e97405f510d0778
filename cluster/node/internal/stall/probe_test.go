package stall

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/base/disk"
	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/node/settings"
	"meridian/store/storetest/memdir"
)

// A node that is probed syncs its disk, and reports a problem if that takes too long. The limit is a quarter of the
// heartbeat timeout, unless the probe allows more.
func TestProbeReportsASlowSync(t *testing.T) {
	timing := settings.DefaultTiming()
	timing.Heartbeat = time.Second
	for name, test := range map[string]struct {
		sync    time.Duration
		allowed time.Duration // by the probe
		want    string
	}{
		"below the node's limit": {
			sync: 249 * time.Millisecond,
		},
		"above the node's limit": {
			sync: 251 * time.Millisecond,
			want: "its disk is slow or failing: a sync takes more than 250ms",
		},
		"a probe cannot lower the limit": {
			sync:    249 * time.Millisecond,
			allowed: 100 * time.Millisecond,
		},
		"below the probe's limit": {
			sync:    749 * time.Millisecond,
			allowed: 750 * time.Millisecond,
		},
		"above the probe's limit": {
			sync:    751 * time.Millisecond,
			allowed: 750 * time.Millisecond,
			want:    "its disk is slow or failing: a sync takes more than 750ms",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				onStall := func(err error) { t.Error(err) }
				log := slog.New(slog.DiscardHandler)
				dir, err := disk.Open(t.Context(), memdir.New(t), disk.DefaultLimits(), log, onStall)
				if err != nil {
					t.Fatal(err)
				}
				release := dir.Delay(map[string]time.Duration{"probe": test.sync})
				defer synctest.Wait() // The sync must end before its directory is removed.
				defer release()

				prober := &Prober{Timing: timing, Disk: dir}
				response := prober.ServeProbe(t.Context(), &clusterpb.ProbeRequest{SyncLimit: int64(test.allowed)})
				if response.DiskProblem != test.want {
					t.Errorf("the node reports %q; want %q", response.DiskProblem, test.want)
				}
			})
		})
	}
}
