package store

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"meridian/store/storepb"
)

func TestInitRegion(t *testing.T) {
	r := emptyStore(t)
	r.read(func(v *View) {
		if _, ok := v.Region(); ok || !v.LastTimestamp().IsZero() || v.stateHash() != [32]byte{} || v.Index() != 0 {
			t.Error("an empty state has a region, a stamp, a hash or an index")
		}
	})
	r.mustReject(storepb.Code_REGION_MISSING, createKey(1))
	r.mustApply(&storepb.RegisterNode{Id: "n1", Incarnation: []byte("incarnation 0001")}) // may come first
	r.mustApply(initRegion())
	r.mustReject(storepb.Code_REGION_EXISTS, initRegion())
	r.mustApply(createKey(1))
	r.reopen()
	r.read(func(v *View) {
		region, ok := v.Region()
		if !ok || region.Region != "eu-test-1" || region.Account != "1234567890123456" || string(region.ClusterID) != "cluster id 00001" ||
			string(region.DataEpoch) != "data epoch 00001" || string(region.Canary) != "canary" || region.FeatureLevel != 1 ||
			!region.Created.Equal(time.UnixMilli(baseTimestamp)) {
			t.Errorf("the region is %+v; want the name, account, ids, canary and timestamp of InitRegion, and "+
				"feature level 1", region)
		}
		if len(region.Keyrings) != 1 || region.Keyrings[0].Provider != "file" || region.Keyrings[0].KeyID != "k1" || string(region.Keyrings[0].Ciphertext) != "keyring" {
			t.Errorf("Region returned %+v; "+
				`want len(region.Keyrings) = 1, region.Keyrings[0].Provider = "file", region.Keyrings[0].KeyID = `+
				`"k1" and string(region.Keyrings[0].Ciphertext) = "keyring"`, region.Keyrings)
		}
	})
	r.check()
}

func TestRegisterNode(t *testing.T) {
	r := newRegion(t)
	r.mustApply(&storepb.RegisterNode{Id: "n1", Incarnation: []byte("incarnation 0001")})
	r.mustApply(&storepb.RegisterNode{Id: "n1", Incarnation: []byte("incarnation 0001")})
	r.mustReject(storepb.Code_NODE_EXISTS, &storepb.RegisterNode{Id: "n1", Incarnation: []byte("incarnation 0002")})
	r.read(func(v *View) {
		node, ok, err := v.Node("n1")
		if err != nil || !ok || string(node.Incarnation) != "incarnation 0001" || !node.Registered.Equal(time.UnixMilli(baseTimestamp)) {
			t.Errorf("Node returned %+v, %v, %v; "+
				`want ok = true, Incarnation = "incarnation 0001", Registered = time.UnixMilli(baseTimestamp) and `+
				"no error", node, ok, err)
		}
		for _, id := range []string{"n2", ""} {
			if _, ok, err := v.Node(id); ok || err != nil {
				t.Errorf("node %q: Node returned %v, %v; want false and no error", id, ok, err)
			}
		}
	})
}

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
