package pairs_test

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/replicate"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

func listensOn(endpoint string) func(*replicate.NodeProfile) {
	return func(n *replicate.NodeProfile) { n.Endpoint = endpoint }
}

// A pair of regions is ready only if either could replace the other. It is not ready if one node of region b lacks the
// AWS API, or lacks the host name under which clients reach either region (the shared name). Nor is it ready if region
// a can no longer encrypt to the public transport key of region b. Harmless differences, such as unequal limits, are
// only listed in the status.
func TestPairIsReadyOnlyIfEitherRegionCanReplaceTheOther(t *testing.T) {
	a, b := apitest.PairedPeers(t)
	(&apitest.FailoverFixture{Lost: a, Partner: b}).Settle(t)
	a.SetNodes(apitest.Usual)
	// wantFindings checks the pair's status in both regions. The status must list one reason for not being ready, which
	// contains the first argument, and one difference in settings, which contains the second. An empty argument means
	// that its list must be empty.
	wantFindings := func(unready, difference string) {
		t.Helper()
		matches := func(texts []string, want string) bool {
			if want == "" {
				return len(texts) == 0
			}
			return len(texts) == 1 && strings.Contains(texts[0], want)
		}
		for _, p := range []*apitest.Peer{a, b} {
			status := p.PairStatus(t)
			if !matches(status.Unready, unready) {
				t.Errorf("%s is not ready because of %q, want %q", p.ID, status.Unready, unready)
			}
			if !matches(status.Differences, difference) {
				t.Errorf("%s reports the differences %q, want %q", p.ID, status.Differences, difference)
			}
			if wantReady := unready == ""; status.IsReady() != wantReady {
				t.Errorf("%s reports %+v, want ready: %t", p.ID, status, wantReady)
			}
		}
	}

	// If no node of region b has the shared host name, the status lists that as a difference, but the pair stays ready.
	withoutName := func(n *replicate.NodeProfile) { n.HostNames = nil }
	b.SetNodes(withoutName)
	wantFindings("", "no shared name")
	b.SetNodes(apitest.Usual, apitest.Usual)
	wantFindings("", "")
	apitest.WantTexts(t, a.OK(t, "DescribeRegions", nil), "Partner.SharedName", apitest.SharedName)
	apitest.WantTexts(t, a.OK(t, "DescribeRegions", nil), "Paired", "true")

	// The second node of region b first lacks the shared host name, and then lacks the AWS API.
	b.SetNodes(apitest.Usual, withoutName)
	wantFindings("does not accept the shared name "+apitest.SharedName+" on "+b.ID+"-2", "")
	b.SetNodes(apitest.Usual, func(n *replicate.NodeProfile) { n.AWS = false })
	wantFindings("cannot serve AWS clients on "+b.ID+"-2", "")

	// One node of region b is down, and another has a different limit on keys. The pair stays ready, and the status lists
	// only the differing limit.
	b.SetNodes(apitest.Usual, nil, func(n *replicate.NodeProfile) { n.Limits["limits.keys"] = 7 })
	wantFindings("", "limits.keys")

	// Region a encrypts key material to the public transport key of region b, and knows only that key's first version.
	// That version still works after one rotation in region b, but not after two. Linking the regions again gives region
	// a the current version.
	b.SetNodes(apitest.Usual)
	b.OK(t, "RotateTransportKey", nil)
	wantFindings("", "previous transport key")
	b.OK(t, "RotateTransportKey", nil)
	wantFindings(a.ID+" cannot send key material", "")
	invitation := a.OK(t, "LinkRegion", b.TrustParams(t)).Text("Invitation")
	b.OK(t, "LinkRegion", apitest.With(a.TrustParams(t), "Invitation", invitation))
	wantFindings("", "")
}

// One node of region b is FIPS-only. The pair's status counts the replicated keys whose algorithms that node cannot
// use, here SM4 and secp256k1. Keys that exist only in region a do not count, and the pair stays ready. A node
// whose build lacks a key spec counts in the same way.
func TestPairCountsTheKeysThatFIPSOnlyNodesCannotUse(t *testing.T) {
	a, b := apitest.PairedPeers(t)
	wantUnusable := func(want int, differences ...string) {
		t.Helper()
		(&apitest.FailoverFixture{Lost: a, Partner: b}).Settle(t)
		for _, p := range []*apitest.Peer{a, b} {
			status := p.PairStatus(t)
			if status.UnusableKeys != want {
				t.Errorf("%s counts %d unusable keys, want %d", p.ID, status.UnusableKeys, want)
			}
			if !slices.Equal(status.Differences, differences) {
				t.Errorf("%s reports the differences %q, want %q", p.ID, status.Differences, differences)
			}
			if !status.IsReady() {
				t.Errorf("%s reports %+v, want a ready pair", p.ID, status)
			}
		}
	}
	a.SetNodes(apitest.Usual)
	b.SetNodes(apitest.Usual, func(n *replicate.NodeProfile) { n.FIPSOnly = true })
	// In the first round, the region counts by scanning all keys. In the second, it updates that count incrementally.
	for range 2 {
		a.OK(t, "CreateKey", nil)
		a.OK(t, "CreateKey", params{"KeySpec": "Aliyun_SM4", "Local": "true"})
		wantUnusable(0)
	}
	a.OK(t, "CreateKey", params{"KeySpec": "Aliyun_SM4"})
	b.OK(t, "CreateKey", params{"KeySpec": "EC_P256K", "KeyUsage": crypto.UsageSign})
	wantUnusable(2, b.ID+" is FIPS-only on "+b.ID+"-2, which cannot use 2 of the paired keys")
	b.SetNodes(apitest.Usual, func(n *replicate.NodeProfile) { n.MissingSpecs = []string{"EC_P256K"} })
	wantUnusable(1, b.ID+" runs a build that lacks key specs on "+b.ID+"-2, which cannot use 1 of the paired keys")
	b.SetNodes(apitest.Usual, apitest.Usual)
	wantUnusable(0)
}

// The shared name is the host name under which clients reach either region. The partner region sends a message with a
// shared name that none of this region's nodes has. This region must not adopt that name. It must still store the
// partner's feature level (its supported features) from the same message, which shows that the message was processed.
func TestPartnerAloneCannotIntroduceTheSharedName(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	const name = "other.example"
	forged, err := json.Marshal(apitest.Fields{
		"feature_level": store.FeatureLevel, "generation": 1, "shared_name": name,
		"nodes": []replicate.NodeProfile{{HostNames: []string{name}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	request := &storepb.SyncRequest{Challenge: apitest.RandomID(), Profile: forged}
	f.Lost.AsLink(t, f.Partner).OK(t, "SyncKeys", syncParams(t, request))
	if status := f.Lost.Server.PairStatus(); status.SharedName != "" || status.PartnerLevel != store.FeatureLevel {
		t.Errorf("the region reports %+v, want the partner's feature level and no shared name", status)
	}
}

// Region a stores the endpoints at which it reaches its partner, region b. It starts with the endpoints that the
// operator has given, and adds those that the nodes of region b report.
func TestActivePairLearnsThePartnersEndpoints(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	a, b := f.Lost, f.Partner
	const second, third, balancer = "https://10.0.2.12:9410", "https://10.0.2.13:9410", "https://balancer.invalid:9410"
	trust := b.TrustParams(t)
	a.OK(t, "TrustRegion", apitest.With(trust, "Endpoints", b.Listener.URL+","+balancer))
	a.SetNodes(apitest.Usual)
	// The function want queries the pair's status in the given region, which makes the two regions exchange their nodes'
	// settings. It then checks the endpoints that region a has stored for region b.
	want := func(asker *apitest.Peer, endpoints ...string) {
		t.Helper()
		asker.PairStatus(t)
		listed := a.OK(t, "ListTrustedRegions", nil)
		if got := listed.List("Regions", "Region", "Endpoints"); got[0] != strings.Join(endpoints, ",") {
			t.Errorf("the partner's endpoints are %v, want %v", got, endpoints)
		}
	}

	// Region b reports three more endpoints. Region a adds the first, but ignores one with plain HTTP and one that is its
	// own.
	b.SetNodes(apitest.Usual, listensOn(second), listensOn("http://10.0.2.14:9410"), listensOn(a.Listener.URL))
	want(a, b.Listener.URL, balancer, second)

	// While the second node of region b is down, region a keeps that node's endpoint.
	b.SetNodes(apitest.Usual, nil, listensOn(third))
	want(b, b.Listener.URL, balancer, second, third)

	// Once all nodes of region b have responded, region a drops the endpoint that none of them reports.
	b.SetNodes(apitest.Usual, listensOn(third))
	want(a, b.Listener.URL, balancer, third)
	before := a.Index
	want(a, b.Listener.URL, balancer, third)
	if a.Index != before {
		t.Errorf("a comparison that finds nothing new has written %d commands", a.Index-before)
	}

	// If the operator lists only a load balancer for region b, region a must not add the endpoints of individual nodes.
	a.OK(t, "TrustRegion", apitest.With(trust, "Endpoints", balancer))
	want(b, balancer)

	// Once region a has declared region b lost (a takeover), it stops adding that region's endpoints.
	a.OK(t, "TrustRegion", trust)
	takeOver(t, f, a)
	b.SetNodes(apitest.Usual, listensOn(second))
	want(b, b.Listener.URL)
}

// olderPartner simulates the connection to a partner region with an older release (feature level 8). Such a partner
// rejects every request that has a profile, which is a description of the sender's nodes. If isUpgraded is set, it
// accepts all requests. If isUntrusted is set, it rejects all.
type olderPartner struct {
	replicate.Transport
	isUpgraded, isUntrusted bool
}

func (o *olderPartner) Send(
	ctx context.Context, peer *storepb.TrustedRegion, secret crypto.Secret, encoded []byte,
) (replicate.Reply, error) {
	request := new(storepb.SyncRequest)
	if err := proto.Unmarshal(encoded, request); err != nil {
		return replicate.Reply{}, err
	}
	if o.isUntrusted || len(request.Profile) > 0 && !o.isUpgraded {
		return replicate.Reply{}, &replicate.RejectedError{Text: "rejected"}
	}
	return o.Transport.Send(ctx, peer, secret, encoded)
}

// A region stores its partner's feature level, the number that says which features the partner's release supports. A
// partner at level 8 is recognized because it rejects only those requests that describe the sender's nodes. If the
// partner rejects all requests, the stored level stays 0, which means unknown. Upgrading the partner raises the stored
// level, and RejoinRegion resets it to 0.
func TestRegionStoresThePartnersFeatureLevel(t *testing.T) {
	older := new(olderPartner)
	h := apitest.NewHarnessOf(t, api.Limits{}, apitest.RegionA, apitest.Account)
	h.Server, h.Identity = h.NewServer(t, api.Limits{}, func(cfg *api.Config) {
		cfg.AdjustReplication = func(service *replicate.Config) {
			older.Transport = service.Transport
			service.Transport = older
		}
	})
	f := apitest.NewFailoverFixtureOf(t, apitest.AsPeer(t, h),
		apitest.AsPeer(t, apitest.NewHarnessOf(t, api.Limits{}, apitest.RegionB, apitest.OtherAccount)))
	a := f.Lost
	want := func(level uint32) {
		t.Helper()
		learnPartnerLevel(t, a.Harness)
		if got := a.Server.PairStatus().PartnerLevel; got != level {
			t.Errorf("the partner's feature level is stored as %d, want %d", got, level)
		}
	}
	older.isUntrusted = true
	want(0)
	older.isUntrusted = false
	want(8)

	// Replication to the older partner works, but the regions cannot compare their settings.
	a.OK(t, "DisableKey", params{"KeyId": f.Paired})
	apitest.WantKeyState(t, f.Paired, "Disabled", f.Partner)
	status := a.PairStatus(t)
	saysNotCompared := func(text string) bool { return strings.Contains(text, "not compared") }
	if !status.IsReady() || !slices.ContainsFunc(status.Differences, saysNotCompared) {
		t.Errorf("with an older partner, the status is %+v; want a ready pair whose settings were not compared", status)
	}
	older.isUpgraded = true
	want(store.FeatureLevel)

	older.isUpgraded = false // the partner is rebuilt with the older release
	takeOver(t, f, a)
	a.OK(t, "RejoinRegion", params{"Region": apitest.RegionB, "Account": apitest.OtherAccount, "Generation": "2",
		"Role": "survivor"})
	if got := a.Server.PairStatus().PartnerLevel; got != 0 {
		t.Errorf("after a rejoin, the partner's feature level is stored as %d, want 0 for unknown", got)
	}
}
