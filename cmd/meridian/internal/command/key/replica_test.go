package key

import (
	"testing"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/keyinfo"
)

func TestRestoredRegionShowsThePromotedRegionAsPrimary(t *testing.T) {
	k := cli.ReplicatedKey{MultiRegion: new(cli.MultiRegion)}
	k.MultiRegion.Regions.RegionId = []string{"a", "b", "c"}
	k.Replicas.Replica = []cli.Replica{{RegionId: "b", PrimaryRegion: "b"}, {RegionId: "c"}}
	want := map[string]string{"a": "unknown", "b": "primary", "c": "unknown"}
	for _, row := range keyinfo.ReplicaRows(k, "a") {
		if row.Role != want[row.Region] {
			t.Errorf("%s has the role %s, want %s", row.Region, row.Role, want[row.Region])
		}
	}
}
