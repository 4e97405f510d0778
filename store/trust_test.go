package store

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"meridian/store/storepb"
)

// trusting pins a transport key of a region, as one of two at the most.
func trusting(id string, key int) *storepb.TrustRegion {
	return &storepb.TrustRegion{Limit: 2, Region: &storepb.TrustedRegion{Id: id, TransportKey: bytes.Repeat([]byte{byte(key)}, 32)}}
}

func wantTrusted(t *testing.T, want string) func(*View) {
	return func(v *View) {
		regions, err := v.TrustedRegions()
		var got []string
		for _, r := range regions {
			got = append(got, fmt.Sprint(r.Id, r.TransportKey[0]))
		}
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("trusted at index %d: %v, %v; want %q", v.Index(), got, err, want)
		}
	}
}

func TestTrustedRegions(t *testing.T) {
	r := newRegion(t)
	r.read(wantTrusted(t, ""))
	for _, broken := range []*storepb.TrustRegion{{}, trusting("No/Region", 1), {Region: &storepb.TrustedRegion{Id: "a"}}} {
		r.mustReject(storepb.Code_INVALID, broken)
	}
	r.mustApply(trusting("b", 1))
	r.mustApply(trusting("a", 1))
	r.mustReject(storepb.Code_LIMIT, trusting("c", 1))
	r.mustApply(trusting("a", 2)) // at the limit, too
	r.reopen()
	r.read(wantTrusted(t, "a2 b1"))
	for range 2 {
		r.mustApply(&storepb.UntrustRegion{Id: "a"})
		r.read(wantTrusted(t, "b1"))
	}
	r.mustApply(&storepb.UntrustRegion{Id: "b"})
	r.reopen()
	r.read(wantTrusted(t, ""))
	r.check()
}
