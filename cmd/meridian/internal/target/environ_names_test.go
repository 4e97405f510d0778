package target

import (
	"testing"

	"meridian/cmd/meridian/internal/kms"
)

// Two paired regions can share a host name that leads to either of them. A user that is replicated to both regions must
// be given that shared name as its SDK endpoint. A user that exists in only one region must be given that region's own
// name.
func TestSDKEndpointDependsOnWhetherTheUserIsPaired(t *testing.T) {
	const node = "https://10.0.1.11:9410"
	for _, test := range []struct {
		name            string
		endpoint        string // the endpoint that the command has used
		partner, shared string // the partner's region id and the shared host name, if any
		mayBeLocal      bool   // the user may exist in this region only
		want            string
	}{
		{"without a pair", node, "", "", true, "https://kms.example:9410"},
		{"by another name of the region", "https://east.example", "", "", false, "https://east.example"},
		{"a paired user", "https://east.example", "west", "kms.example", false, "https://kms.example"},
		{"a local user", node, "west", "kms.example", true, "https://east.example:9410"},
		{"a local user before the shared name is known", node, "west", "", true, node},
		{"a caller that only knows the shared name", "https://kms.example:443", "west", "kms.example", true, "https://kms.example:443"},
	} {
		names := kms.RegionNames{HostNames: []string{"kms.example", "east.example"}}
		names.Partner.RegionID = test.partner
		names.Partner.SharedName = test.shared
		r := ReadyRegion{Endpoints: []string{test.endpoint}}
		r.UseHostName(names, test.mayBeLocal)
		if got := r.SDKEndpoint(); got != test.want {
			t.Errorf("%s: got %s, want %s", test.name, got, test.want)
		}
	}
}
