package recovery

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	"meridian/cluster/backup"
	"meridian/cluster/base/disk"
	"meridian/cluster/node/internal/admission"
	"meridian/cluster/node/internal/datadir"
	"meridian/cluster/node/internal/events"
	"meridian/cluster/node/settings"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
	"meridian/store/storetest/testcmd"
	"meridian/store/storetest/tier"
)

// The revocation list may be newer than the backup that is restored. The report must then say that revocations are
// known up to the list's time, and warn if the list shows a later restore of the region.
func TestReportIncludesWhatALaterListKnows(t *testing.T) {
	backedUp := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	later := backedUp.Add(time.Hour)
	for name, test := range map[string]struct {
		list        backup.Revocations
		wantKnown   time.Time
		wantWarning string
	}{
		"no list": {
			wantKnown: backedUp,
		},
		"an earlier list": {
			list:      backup.Revocations{Known: backedUp.Add(-time.Hour)},
			wantKnown: backedUp,
		},
		"a later list": {
			list:      backup.Revocations{Known: later},
			wantKnown: later,
		},
		"a later restore": {
			list:        backup.Revocations{Known: later, Restored: later},
			wantKnown:   later,
			wantWarning: "on 2027-01-01 13:00:00 UTC: a later backup may contain newer data",
		},
	} {
		t.Run(name, func(t *testing.T) {
			manifest := new(backup.Manifest)
			manifest.Time = backedUp
			var region newRegion
			region.recordSource(manifest, backup.Changes{}, test.list)
			if !region.Known.Equal(test.wantKnown) {
				t.Errorf("revocations are known until %v; want %v", region.Known, test.wantKnown)
			}
			warnings := strings.Join(region.Warnings, "\n")
			if test.wantWarning == "" && warnings != "" {
				t.Errorf("got the warnings %q; want none", warnings)
			}
			if !strings.Contains(warnings, test.wantWarning) {
				t.Errorf("got the warnings %q; want %q", warnings, test.wantWarning)
			}
		})
	}
}

// The audit log is the only lasting record of what a recovery may have lost.
func TestAuditEventsDescribeTheWholeRecovery(t *testing.T) {
	at := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	region := newRegion{
		cfg:         new(Config),
		action:      protocol.EventRestore,
		revocations: backup.Revocations{Index: 9},
		resetTime:   true,
		rolledBack:  true,
		Report: Report{
			At:         at,
			Index:      7,
			Complete:   at.Add(-time.Hour),
			Former:     []string{"b", "c"},
			KeyHolders: []protocol.KeyHolder{{Name: "safe", KeyID: "k1"}},
		},
	}
	region.cfg.NodeID = "a"
	want := []events.Event{
		{Action: protocol.EventRollback, Params: map[string]string{"NodeId": "a"}},
		{Action: protocol.EventRestore, Params: map[string]string{
			"At":          "2027-01-01T12:00:00Z",
			"Index":       "7",
			"Complete":    "2027-01-01T11:00:00Z",
			"ListUsed":    "true",
			"TimeReset":   "true",
			"FormerNodes": "b,c",
			"KeyHolders":  "safe:k1",
		}},
	}
	if diff := cmp.Diff(want, region.events()); diff != "" {
		t.Errorf("the events (-want +got):\n%s", diff)
	}
}

// fillWithRegion creates a region in an empty state, at index 1 of term 4.
func fillWithRegion(state *store.Store) error {
	first := testcmd.InitRegion(store.FeatureLevel)
	first.Id = []byte("command id 00001")
	first.Version = store.CommandVersion
	first.StampUnixMs = 1_700_000_000_000
	command, err := proto.Marshal(first)
	if err == nil {
		_, err = state.Apply([]store.Entry{{Index: 1, Term: 4, Data: command}})
	}
	return err
}

// A region of the nodes a and b is recovered on node a, and a list shows that it had reached index 9. The new log must
// begin past that index and in a later term. It must know its cluster and members, even if the state is then lost.
func TestFilesOfANewRegionAgreeWithEachOther(t *testing.T) {
	tier.Slow(t)
	cfg := new(Config)
	cfg.NodeID = "a"
	cfg.Region = "r1"
	cfg.Address = "a:2"
	cfg.Now = time.Now
	cfg.BootTime = func() time.Duration { return 0 }
	cfg.Disk = disk.Limits{Free: func(string) (uint64, error) { return 1 << 40, nil }}
	next := &newRegion{cfg: cfg, Report: Report{Index: 1}, revocations: backup.Revocations{Index: 9}}
	next.makeSoleMember(formerMembership(new(storepb.Roster), []protocol.Peer{{ID: "a"}, {ID: "b"}}))
	dir := memdir.New(t)
	must.OK(t, next.build(t.Context(), dir, fillWithRegion))

	state, err := store.Open(store.Config{Path: filepath.Join(dir, settings.StateFile)})
	must.OK(t, err)
	defer state.Close()
	region, _, err := state.Region()
	must.OK(t, err)
	log, id, err := datadir.OpenOfflineLog(&cfg.Config, dir)
	must.OK(t, err)
	defer log.Close()
	end, errEnd := log.End()
	term, errTerm := id.Stable.Term()
	cluster, errCluster := id.Stable.Bytes(datadir.KeyCluster)
	list, errList := admission.OpenPeerList(id.Stable, nil, cfg.BootTime)
	must.OK(t, errors.Join(errEnd, errTerm, errCluster, errList))

	type facts struct {
		End                protocol.LogPosition
		Term               uint64
		Cluster            []byte
		Members            []protocol.Peer
		Formed, IsBRemoved bool
	}
	want := facts{
		End:        protocol.LogPosition{Term: 5, Index: 9 + indexGap},
		Term:       5,
		Cluster:    region.Identity(),
		Members:    []protocol.Peer{{ID: "a", Address: "a:2", Voter: true}},
		Formed:     true,
		IsBRemoved: true,
	}
	got := facts{end, term, cluster, list.All(), id.IsFormed(), list.IsRemoved("b")}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the new log (-want +got):\n%s", diff)
	}
}
