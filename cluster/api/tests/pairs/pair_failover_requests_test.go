package pairs_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// callAWSFor sends an operation that is signed for a region.
func callAWSFor(t *testing.T, h *apitest.Harness, region, operation string, f apitest.Fields) apitest.Reply {
	body := f.JSON(t)
	return h.SendAWS(t, h.SignV4(h.NewAWSRequest(operation, body), body, region, "kms"))
}

// As after a failover, all requests arrive in region b, although some are meant for region a. The key's ARN says which
// region is meant. Without an ARN, the region in the signature says so.
//
// Each region has its own alias/default, and a request must get that of the region that it is meant for. A request that
// is meant for region a cannot use a key that exists only in region b. Each case is sent as a single call, as a batch,
// and through the AWS API.
func TestPartnerResolvesKeysAsTheCallerMeansThem(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	lost, partner := f.Lost, f.Partner
	const rejected = ""
	for _, test := range []struct {
		signedFor string
		arnOf     *apitest.Peer // nil for a bare id or alias
		resource  string
		want      string
	}{
		{apitest.RegionA, nil, "key/" + f.Paired, f.Paired},
		{apitest.RegionA, nil, "alias/paired", f.Paired},
		{apitest.RegionA, nil, "alias/default", f.LostDefault},
		{apitest.RegionA, nil, "alias/local", rejected},
		{apitest.RegionA, nil, "key/" + f.Local, rejected},
		{apitest.RegionA, lost, "key/" + f.Paired, f.Paired},
		{apitest.RegionA, partner, "alias/default", f.OwnDefault},
		{apitest.RegionA, partner, "alias/local", f.Local},
		{apitest.RegionB, lost, "key/" + f.Paired, f.Paired},
		{apitest.RegionB, lost, "alias/paired", f.Paired},
		{apitest.RegionB, lost, "alias/default", f.LostDefault},
		{apitest.RegionB, lost, "alias/local", rejected},
		{apitest.RegionB, lost, "key/" + f.Local, rejected},
		{apitest.RegionB, nil, "alias/default", f.OwnDefault},
		{apitest.RegionB, nil, "alias/local", f.Local},
	} {
		native := strings.TrimPrefix(test.resource, "key/")
		inAWS := native
		if test.arnOf != nil {
			native = test.arnOf.ARN(test.resource)
			inAWS = test.arnOf.ARNInAWS(test.resource)
		}
		for _, param := range []string{protocol.ParamRegionID, protocol.ParamFailoverFrom} {
			p := params{param: test.signedFor, "KeyId": native, "Plaintext": apitest.B64("x")}
			batch := params{param: test.signedFor, "Items": apitest.JSONArray(t, apitest.With(p, param, "-"))}
			for _, r := range []apitest.Reply{partner.Call(t, "Encrypt", p),
				partner.OK(t, "BatchEncrypt", batch).Items()[0]} {
				isRejected := r.Text("Code") == protocol.CodeInvalidParameterWrongRegion
				if r.Text("KeyId") != test.want || isRejected != (test.want == rejected) {
					t.Errorf("%s with %s=%s: got %v, want the key %q", native, param, test.signedFor, r.Body, test.want)
				}
			}
		}
		r := callAWSFor(t, partner.Harness, test.signedFor, "DescribeKey", apitest.Fields{"KeyId": inAWS})
		if r.Text("KeyMetadata.KeyId") != test.want || (r.Code == "NotFoundException") != (test.want == rejected) {
			t.Errorf("%s signed for %s: got %s, want the key %q", inAWS, test.signedFor, r.Raw, test.want)
		}
	}

	// A denial names the alias, and not the key that it resolves to.
	partner.NewUser(t, apitest.Allow("kms:Decrypt", "*")).FailsSaying(t, protocol.CodeForbiddenNoPermission,
		"the key behind alias/default", "Encrypt", params{"KeyId": lost.ARN("alias/default"),
			"Plaintext": apitest.B64("x")})

	// ListTagResources accepts region a's ARN too.
	lost.OK(t, "TagResource", params{"KeyId": f.Paired, "Tags": `[{"TagKey":"team","TagValue":"pay"}]`})
	tags := partner.OK(t, "ListTagResources", params{"ResourceType": "key", "ResourceId.1": lost.ARN("key/" + f.Paired)})
	if !strings.Contains(tags.Raw, f.Paired) {
		t.Errorf("ListTagResources by the other region's ARN: got %s, want the key's tag", tags.Raw)
	}
}

// Regions a and b are paired, and have different accounts. Region b accepts an ARN that names either region together
// with that region's own account, and rejects any other combination. It serves no request on behalf of a third region.
func TestOnlyThePartnersRegionAndAccountAreAccepted(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	describe := func(ref string) apitest.Reply { return f.Partner.Call(t, "DescribeKey", params{"KeyId": ref}) }
	for prefix, want := range map[string]string{
		apitest.RegionA + ":" + protocol.AWSAccount(f.Lost.Account):    "",
		apitest.RegionB + ":" + protocol.AWSAccount(f.Partner.Account): "",
		apitest.RegionA + ":" + f.Partner.Account:                      protocol.CodeInvalidParameterWrongRegion,
		apitest.RegionB + ":" + f.Lost.Account:                         protocol.CodeForbiddenKeyNotFound,
		apitest.RegionC + ":" + f.Lost.Account:                         protocol.CodeInvalidParameterWrongRegion,
	} {
		if r := describe("acs:kms:" + prefix + ":key/" + f.Paired); r.Code != want {
			t.Errorf("an ARN of %s: got %s, want the code %q", prefix, r.Raw, want)
		}
	}

	// The AWS API ignores the account in an ARN of another region. It must still resolve alias/default to the key that
	// has this alias in region a.
	foreign := "arn:aws:kms:" + apitest.RegionA + ":000000000001:alias/default"
	apitest.WantTexts(t, f.Partner.OkAWS(t, "DescribeKey", apitest.Fields{"KeyId": foreign}), "KeyMetadata.KeyId",
		f.LostDefault)
	if r := callAWSFor(t, f.Partner.Harness, apitest.RegionC, "DescribeKey",
		apitest.Fields{"KeyId": f.Paired}); r.Code != "InvalidSignatureException" {
		t.Errorf("signed for a third region: got %s, want InvalidSignatureException", r.Raw)
	}

	// The RegionId of a third region is ignored, but a request that claims to have failed over from there is rejected.
	third := params{"KeyId": "alias/default", protocol.ParamRegionID: apitest.RegionC}
	apitest.WantTexts(t, f.Partner.OK(t, "DescribeKey", third), "KeyMetadata.KeyId", f.OwnDefault)
	f.Partner.FailsSaying(t, protocol.CodeInvalidParameter, "not paired with "+apitest.RegionC, "DescribeKey",
		apitest.With(third, protocol.ParamFailoverFrom, apitest.RegionC))
}

// A region without a partner serves requests whose RegionId names another region. It rejects a request that explicitly
// says that it has failed over from that region.
func TestUnpairedRegionIgnoresRegionIDAndRejectsAFailover(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.OK(t, "CreateKey", params{protocol.ParamRegionID: apitest.RegionB}).Text("KeyMetadata.KeyId")
	p := params{"KeyId": key, protocol.ParamRegionID: apitest.RegionB}
	h.OK(t, "DescribeKey", p)
	h.OK(t, "DisableKey", p)
	h.FailsSaying(t, protocol.CodeInvalidParameter, "not paired with "+apitest.RegionB, "DescribeKey",
		apitest.With(p, protocol.ParamFailoverFrom, apitest.RegionB))
}

// Region b accepts a write that is addressed to its partner, region a, only after it has declared that partner lost and
// taken over. The write must also have been signed after that takeover. One that was signed earlier could be a replay
// of a write that region a has already applied.
func TestWriteForThePartnerNeedsAnEarlierTakeover(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	partner := f.Partner
	f.Lost.OK(t, "DisableKey", params{"KeyId": f.Paired})
	signed := params{protocol.ParamRegionID: apitest.RegionA}
	// Each write is addressed to region a: by its RegionId, by an ARN, or by its AWS signature.
	writes := []func() apitest.Reply{
		func() apitest.Reply { return partner.Call(t, "CreateKey", signed) },
		func() apitest.Reply { return partner.Call(t, "EnableKey", apitest.With(signed, "KeyId", f.Paired)) },
		func() apitest.Reply {
			return partner.Call(t, "EnableKey", params{"KeyId": f.Lost.ARN("key/" + f.Paired)})
		},
		func() apitest.Reply {
			return callAWSFor(t, partner.Harness, apitest.RegionA, "CreateKey", apitest.Fields{})
		},
		func() apitest.Reply {
			return partner.CallAWS(t, "EnableKey", apitest.Fields{"KeyId": f.Lost.ARNInAWS("key/" + f.Paired)})
		},
	}
	wantRejected := func(reason string) {
		t.Helper()
		for i, write := range writes {
			if r := write(); !strings.Contains(r.Raw, reason) {
				t.Errorf("write %d: got %s, want it to say %q", i, r.Raw, reason)
			}
		}
		apitest.WantKeyState(t, f.Paired, "Disabled", partner)
	}

	// The clock stands still, so the writes after the takeover have the same timestamp as the takeover itself.
	wantRejected("has not taken over")
	partner.OK(t, "TakeOverRegion", params{"Region": apitest.RegionA})
	f.Settle(t)
	wantRejected("not dated after")

	partner.Clock.Advance(time.Second)
	for i, write := range writes {
		if r := write(); r.Code != "" {
			t.Errorf("write %d after the takeover: got %s, want success", i, r.Raw)
		}
	}
	apitest.WantKeyState(t, f.Paired, "Enabled", partner)

	// Even now, a write that is addressed to region a cannot change the keys and aliases that exist only in region b.
	partner.Fails(t, protocol.CodeInvalidParameterWrongRegion, "EnableKey", apitest.With(signed, "KeyId", f.Local))
	for _, alias := range []string{"alias/default", "alias/local"} {
		partner.FailsSaying(t, protocol.CodeInvalidParameter, "alone", "DeleteAlias",
			apitest.With(signed, "AliasName", alias))
	}
	partner.OK(t, "DeleteAlias", apitest.With(signed, "AliasName", "alias/paired"))
}

// The AWS API reports a key as MultiRegion only if it has an explicit replica, here in a third region. The automatic
// copy in the paired region never counts: not while the regions are paired, not after one has taken over from the
// other, and not after they have been unpaired.
func TestPairingDoesNotMakeAKeyMultiRegionInAWS(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	want := func(p *apitest.Peer, key string, isMultiRegion bool) {
		t.Helper()
		r := p.OkAWS(t, "DescribeKey", apitest.Fields{"KeyId": key})
		if !strings.Contains(r.Raw, fmt.Sprintf(`"MultiRegion":%t`, isMultiRegion)) ||
			strings.Contains(r.Raw, "MultiRegionConfiguration") != isMultiRegion {
			t.Errorf("in %s: got %s, want MultiRegion to be %t", p.ID, r.Raw, isMultiRegion)
		}
	}
	if r := f.Partner.OkAWS(t, "CreateKey", apitest.Fields{}); !strings.Contains(r.Raw, `"MultiRegion":false`) {
		t.Errorf("a new key: got %s, want MultiRegion to be false", r.Raw)
	}
	apitest.Link(t, f.Partner, apitest.NewPeer(t, apitest.RegionC, api.Limits{}))
	replicated := f.Partner.NewKey(t)
	f.Partner.OK(t, "ReplicateKey", params{"KeyId": replicated, "Region": apitest.RegionC})
	f.Settle(t)
	for _, p := range []*apitest.Peer{f.Lost, f.Partner} {
		want(p, f.Paired, false)
		want(p, replicated, true)
	}
	for _, action := range []string{"TakeOverRegion", "UnpairRegion"} {
		f.Partner.OK(t, action, params{"Region": apitest.RegionA})
		f.Settle(t)
		want(f.Partner, f.Paired, false)
		want(f.Partner, f.Local, false)
		want(f.Partner, replicated, true)
	}
}
