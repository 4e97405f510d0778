package recovery

import (
	"strings"
	"testing"
	"time"

	"meridian/cluster/backup"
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
