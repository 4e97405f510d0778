package recovery

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/api/protocol"
	"meridian/cluster/backup"
	"meridian/cluster/internal/events"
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
