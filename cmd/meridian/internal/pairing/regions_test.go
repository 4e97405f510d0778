package pairing

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/kms"
	"meridian/store"
)

// Each case changes one field in the responses of region west, and gives a part of the error that Inspect must then
// return, or "" for no error.
func TestInspectRejectsARegionThatCannotPair(t *testing.T) {
	for _, test := range []struct {
		field string
		value any
		want  string
	}{
		{"FeatureLevel", store.FloorLevel, ""},
		{"FeatureLevel", store.FloorLevel - 1, "region west: it is at feature level 9, but this command needs level 10"},
		{"FeatureLevel", 1, "upgrade to 0.11.0 first"},
		{"IdentityType", "RAMUser", "region west: this command needs the region's root access key"},
		{"ExportKeysOff", true, "region west: export.keys is off"},
		{"Status", `{"state":"active","partner":"north"}`, "region west: it is paired with north"},
		{"Status", `{"state":"ended","partner":"north"}`, ""},
		{"Status", `{`, "malformed"},
	} {
		body := func() map[string]any { return map[string]any{"FeatureLevel": store.FloorLevel, "Status": "{}"} }
		east := fakeClient(t, func(string) map[string]any { return body() })
		west := fakeClient(t, func(string) map[string]any {
			changed := body()
			changed[test.field] = test.value
			return changed
		})
		_, err := Inspect(t.Context(), Region{ID: "east", Client: east}, Region{ID: "west", Client: west})
		if (err == nil) != (test.want == "") || !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("with %s=%v: got the error %v, want %q", test.field, test.value, err, test.want)
		}
	}
}

// A rejoin reunites the two regions of a pair. It must be run in the survivor, the region whose data wins. Each row has
// the pair's state in the region where the command runs (here) and in its partner (there). want says what the command
// must do: start a rejoin, refuse, or just wait because a rejoin is already in progress or complete.
func TestRejoinStartsOnlyInTheSurvivor(t *testing.T) {
	const (
		refuse = "refuse"
		start  = "start"
		wait   = "wait"
	)
	for _, test := range []struct {
		here, there    protocol.PairState
		sameGeneration bool // both regions have recorded the same pairing or rejoin as their latest
		want           string
	}{
		{protocol.PairSurvivor, protocol.PairLost, true, start},
		{protocol.PairSurvivor, protocol.PairActive, true, start},
		{protocol.PairSurvivor, protocol.PairSurvivor, true, start},
		{protocol.PairSurvivor, protocol.PairNone, false, start},
		{protocol.PairActive, protocol.PairRestored, true, start},
		{protocol.PairActive, protocol.PairActive, false, start},
		{protocol.PairRestored, protocol.PairRestored, true, start},
		{protocol.PairEnded, protocol.PairEnded, true, start},
		{protocol.PairEnded, protocol.PairLost, true, start},
		{protocol.PairEnded, protocol.PairSurvivor, true, refuse},
		{protocol.PairEnded, protocol.PairActive, true, refuse},
		{protocol.PairMerging, protocol.PairLost, false, start},
		{protocol.PairMerging, protocol.PairReturning, false, start},
		{protocol.PairMerging, protocol.PairReturning, true, wait},
		{protocol.PairActive, protocol.PairReturning, true, wait},
		{protocol.PairActive, protocol.PairActive, true, wait},
		{protocol.PairNone, protocol.PairSurvivor, false, refuse},
		{protocol.PairNone, protocol.PairNone, true, refuse},
		{protocol.PairLost, protocol.PairSurvivor, true, refuse},
		{protocol.PairActive, protocol.PairSurvivor, true, refuse},
		{protocol.PairRestored, protocol.PairActive, true, refuse},
		{protocol.PairReturning, protocol.PairMerging, true, refuse},
		{protocol.PairReturning, protocol.PairActive, true, refuse},
	} {
		regions := regionsOf(&Region{ID: "east", Client: &kms.Client{}}, &Region{ID: "west"})
		regions.Here.status.State = test.here
		regions.There.status.State = test.there
		for _, r := range regions.both() {
			if r.status.State != protocol.PairNone {
				r.status.Partner = r.other.ID
			}
		}
		if !test.sameGeneration {
			regions.Here.status.Generation++
		}
		got := wait
		if regions.CheckRejoin() != nil || regions.CheckSurvivor() != nil {
			got = refuse
		} else if regions.NeedRejoin() {
			got = start
		}
		if got != test.want {
			t.Errorf("%+v: got %s, want %s", test, got, test.want)
		}
	}
}

// Region east took over from its lost partner west, and was then restored from a backup or unpaired. When the regions
// reunite (a rejoin), east's data must win. But west's data wins if the regions have already reunited once since that
// takeover. To tell which, the time of the takeover is compared with each region's Generation, which is the time of its
// last pairing or rejoin in milliseconds.
func TestTakeoverDecidesTheSurvivorAfterARestoreOrAnUnpair(t *testing.T) {
	const generation = 1000
	for _, state := range []protocol.PairState{protocol.PairRestored, protocol.PairEnded} {
		for _, test := range []struct {
			name                        string
			takeover, partnerGeneration int64
			wins                        bool
		}{
			{"after the last rejoin", generation + 1, generation, true},
			{"before the last rejoin", generation - 1, generation, false},
			{"before a rejoin that the region has lost", generation + 1, 2 * generation, false},
		} {
			east := &Region{ID: "east", status: protocol.PairStatus{
				State: state, Partner: "west", Generation: generation, Takeover: time.UnixMilli(test.takeover),
			}}
			west := &Region{ID: "west", status: protocol.PairStatus{
				State: protocol.PairActive, Partner: "east", Generation: test.partnerGeneration,
			}}
			inEast := regionsOf(east, west).CheckSurvivor()
			inWest := regionsOf(west, east).CheckSurvivor()
			if (inEast == nil) != test.wins || (inWest == nil) == test.wins {
				t.Errorf("east is %s, and took over %s: got %v there, and %v in west", state, test.name, inEast, inWest)
			}
		}
	}
}
