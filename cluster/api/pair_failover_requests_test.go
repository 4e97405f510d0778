package api

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
)

// failoverFixture is a pair of regions for tests of a failover. Clients address region a, but their requests arrive in
// region b. The field "lost" is region a, and the field "partner" is region b. Region a keeps running unless a test
// stops it.
type failoverFixture struct {
	lost, partner           *peer
	paired, local           string // key ids; the first key is in both regions, the second only in region b
	lostDefault, ownDefault string // the ids of the keys behind alias/default in region a and in region b
}

func newFailoverFixture(t *testing.T) *failoverFixture {
	partner := asPeer(t, newHarnessOf(t, Limits{}, regionB, otherAccount))
	return newFailoverFixtureOf(t, newPeer(t, regionA, Limits{}), partner)
}

const otherAccount = "6543210987654321"

func newFailoverFixtureOf(t *testing.T, lost, partner *peer) *failoverFixture {
	f := &failoverFixture{lost: lost, partner: partner}
	f.paired = f.lost.newKeyWithAlias(t, "alias/paired", nil)
	f.lostDefault = f.lost.newKeyWithAlias(t, protocol.FirstAlias, nil)
	f.ownDefault = f.partner.newKeyWithAlias(t, protocol.FirstAlias, nil)
	f.local = f.partner.newKeyWithAlias(t, "alias/local", params{"Local": "true"})
	link(t, f.lost, f.partner)
	f.lost.ok(t, "PairRegion", params{"Region": regionB, "Account": f.partner.account, "Generation": "1"})
	f.partner.ok(t, "PairRegion", params{"Region": regionA, "Account": f.lost.account, "Generation": "1"})
	f.settle(t)
	return f
}

// settle runs the background work of both regions' leaders, until each region has marked its keys, users and policies
// as paired, and has sent them to the other region.
func (f *failoverFixture) settle(t *testing.T) {
	for _, p := range []*peer{f.lost, f.partner, f.lost, f.partner} {
		syncer := p.server.replication.service.NewPairSyncer()
		for pause := time.Duration(0); pause == 0; {
			var err error
			pause, err = syncer.Step(t.Context())
			if err != nil {
				t.Fatal(err)
			}
		}
	}
}

func (h *harness) newKeyWithAlias(t *testing.T, alias string, p params) string {
	id := h.ok(t, "CreateKey", p).text("KeyMetadata.KeyId")
	h.ok(t, "CreateAlias", params{"KeyId": id, "AliasName": alias})
	return id
}

func (h *harness) arn(resource string) string {
	return "acs:kms:" + h.id + ":" + h.account + ":" + resource
}

func (h *harness) arnInAWS(resource string) string {
	return "arn:aws:kms:" + h.id + ":" + protocol.AWSAccount(h.account) + ":" + resource
}

// callAWSFor sends an operation that is signed for a region.
func (h *harness) callAWSFor(t *testing.T, region, operation string, f fields) reply {
	body := f.json(t)
	return h.sendAWS(t, h.signV4(h.newAWSRequest(operation, body), body, region, "kms"))
}

// As after a failover, all requests arrive in region b, although some are meant for region a. The key's ARN says which
// region is meant. Without an ARN, the region in the signature says so.
//
// Each region has its own alias/default, and a request must get that of the region that it is meant for. A request that
// is meant for region a cannot use a key that exists only in region b. Each case is sent as a single call, as a batch,
// and through the AWS API.
func TestPartnerResolvesKeysAsTheCallerMeansThem(t *testing.T) {
	f := newFailoverFixture(t)
	lost, partner := f.lost, f.partner
	const rejected = ""
	for _, test := range []struct {
		signedFor string
		arnOf     *peer // nil for a bare id or alias
		resource  string
		want      string
	}{
		{regionA, nil, "key/" + f.paired, f.paired},
		{regionA, nil, "alias/paired", f.paired},
		{regionA, nil, "alias/default", f.lostDefault},
		{regionA, nil, "alias/local", rejected},
		{regionA, nil, "key/" + f.local, rejected},
		{regionA, lost, "key/" + f.paired, f.paired},
		{regionA, partner, "alias/default", f.ownDefault},
		{regionA, partner, "alias/local", f.local},
		{regionB, lost, "key/" + f.paired, f.paired},
		{regionB, lost, "alias/paired", f.paired},
		{regionB, lost, "alias/default", f.lostDefault},
		{regionB, lost, "alias/local", rejected},
		{regionB, lost, "key/" + f.local, rejected},
		{regionB, nil, "alias/default", f.ownDefault},
		{regionB, nil, "alias/local", f.local},
	} {
		native := strings.TrimPrefix(test.resource, "key/")
		inAWS := native
		if test.arnOf != nil {
			native = test.arnOf.arn(test.resource)
			inAWS = test.arnOf.arnInAWS(test.resource)
		}
		for _, param := range []string{protocol.ParamRegionID, protocol.ParamFailoverFrom} {
			p := params{param: test.signedFor, "KeyId": native, "Plaintext": b64("x")}
			batch := params{param: test.signedFor, "Items": jsonArray(t, with(p, param, "-"))}
			for _, r := range []reply{partner.call(t, "Encrypt", p), partner.ok(t, "BatchEncrypt", batch).items()[0]} {
				isRejected := r.text("Code") == protocol.CodeInvalidParameterWrongRegion
				if r.text("KeyId") != test.want || isRejected != (test.want == rejected) {
					t.Errorf("%s with %s=%s: got %v, want the key %q", native, param, test.signedFor, r.body, test.want)
				}
			}
		}
		r := partner.callAWSFor(t, test.signedFor, "DescribeKey", fields{"KeyId": inAWS})
		if r.text("KeyMetadata.KeyId") != test.want || (r.code == "NotFoundException") != (test.want == rejected) {
			t.Errorf("%s signed for %s: got %s, want the key %q", inAWS, test.signedFor, r.raw, test.want)
		}
	}

	// A denial names the alias, and not the key that it resolves to.
	partner.newUser(t, allow("kms:Decrypt", "*")).failsSaying(t, protocol.CodeForbiddenNoPermission,
		"the key behind alias/default", "Encrypt", params{"KeyId": lost.arn("alias/default"), "Plaintext": b64("x")})

	// ListTagResources accepts region a's ARN too.
	lost.ok(t, "TagResource", params{"KeyId": f.paired, "Tags": `[{"TagKey":"team","TagValue":"pay"}]`})
	tags := partner.ok(t, "ListTagResources", params{"ResourceType": "key", "ResourceId.1": lost.arn("key/" + f.paired)})
	if !strings.Contains(tags.raw, f.paired) {
		t.Errorf("ListTagResources by the other region's ARN: got %s, want the key's tag", tags.raw)
	}
}

// Regions a and b are paired, and have different accounts. Region b accepts an ARN that names either region together
// with that region's own account, and rejects any other combination. It serves no request on behalf of a third region.
func TestOnlyThePartnersRegionAndAccountAreAccepted(t *testing.T) {
	f := newFailoverFixture(t)
	describe := func(ref string) reply { return f.partner.call(t, "DescribeKey", params{"KeyId": ref}) }
	for prefix, want := range map[string]string{
		regionA + ":" + protocol.AWSAccount(f.lost.account):    "",
		regionB + ":" + protocol.AWSAccount(f.partner.account): "",
		regionA + ":" + f.partner.account:                      protocol.CodeInvalidParameterWrongRegion,
		regionB + ":" + f.lost.account:                         protocol.CodeForbiddenKeyNotFound,
		regionC + ":" + f.lost.account:                         protocol.CodeInvalidParameterWrongRegion,
	} {
		if r := describe("acs:kms:" + prefix + ":key/" + f.paired); r.code != want {
			t.Errorf("an ARN of %s: got %s, want the code %q", prefix, r.raw, want)
		}
	}

	// The AWS API ignores the account in an ARN of another region. It must still resolve alias/default to the key that
	// has this alias in region a.
	foreign := "arn:aws:kms:" + regionA + ":000000000001:alias/default"
	wantTexts(t, f.partner.okAWS(t, "DescribeKey", fields{"KeyId": foreign}), "KeyMetadata.KeyId", f.lostDefault)
	if r := f.partner.callAWSFor(t, regionC, "DescribeKey", fields{"KeyId": f.paired}); r.code != "InvalidSignatureException" {
		t.Errorf("signed for a third region: got %s, want InvalidSignatureException", r.raw)
	}

	// The RegionId of a third region is ignored, but a request that claims to have failed over from there is rejected.
	third := params{"KeyId": "alias/default", protocol.ParamRegionID: regionC}
	wantTexts(t, f.partner.ok(t, "DescribeKey", third), "KeyMetadata.KeyId", f.ownDefault)
	f.partner.failsSaying(t, protocol.CodeInvalidParameter, "not paired with "+regionC, "DescribeKey",
		with(third, protocol.ParamFailoverFrom, regionC))
}

// A region without a partner serves requests whose RegionId names another region. It rejects a request that explicitly
// says that it has failed over from that region.
func TestUnpairedRegionIgnoresRegionIDAndRejectsAFailover(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.ok(t, "CreateKey", params{protocol.ParamRegionID: regionB}).text("KeyMetadata.KeyId")
	p := params{"KeyId": key, protocol.ParamRegionID: regionB}
	h.ok(t, "DescribeKey", p)
	h.ok(t, "DisableKey", p)
	h.failsSaying(t, protocol.CodeInvalidParameter, "not paired with "+regionB, "DescribeKey",
		with(p, protocol.ParamFailoverFrom, regionB))
}

// Region b accepts a write that is addressed to its partner, region a, only after it has declared that partner lost and
// taken over. The write must also have been signed after that takeover. One that was signed earlier could be a replay
// of a write that region a has already applied.
func TestWriteForThePartnerNeedsAnEarlierTakeover(t *testing.T) {
	f := newFailoverFixture(t)
	partner := f.partner
	f.lost.ok(t, "DisableKey", params{"KeyId": f.paired})
	signed := params{protocol.ParamRegionID: regionA}
	// Each write is addressed to region a: by its RegionId, by an ARN, or by its AWS signature.
	writes := []func() reply{
		func() reply { return partner.call(t, "CreateKey", signed) },
		func() reply { return partner.call(t, "EnableKey", with(signed, "KeyId", f.paired)) },
		func() reply { return partner.call(t, "EnableKey", params{"KeyId": f.lost.arn("key/" + f.paired)}) },
		func() reply { return partner.callAWSFor(t, regionA, "CreateKey", fields{}) },
		func() reply {
			return partner.callAWS(t, "EnableKey", fields{"KeyId": f.lost.arnInAWS("key/" + f.paired)})
		},
	}
	wantRejected := func(reason string) {
		t.Helper()
		for i, write := range writes {
			if r := write(); !strings.Contains(r.raw, reason) {
				t.Errorf("write %d: got %s, want it to say %q", i, r.raw, reason)
			}
		}
		wantKeyState(t, f.paired, "Disabled", partner)
	}

	// The clock stands still, so the writes after the takeover have the same timestamp as the takeover itself.
	wantRejected("has not taken over")
	partner.ok(t, "TakeOverRegion", params{"Region": regionA})
	f.settle(t)
	wantRejected("not dated after")

	partner.clock.advance(time.Second)
	for i, write := range writes {
		if r := write(); r.code != "" {
			t.Errorf("write %d after the takeover: got %s, want success", i, r.raw)
		}
	}
	wantKeyState(t, f.paired, "Enabled", partner)

	// Even now, a write that is addressed to region a cannot change the keys and aliases that exist only in region b.
	partner.fails(t, protocol.CodeInvalidParameterWrongRegion, "EnableKey", with(signed, "KeyId", f.local))
	for _, alias := range []string{"alias/default", "alias/local"} {
		partner.failsSaying(t, protocol.CodeInvalidParameter, "alone", "DeleteAlias", with(signed, "AliasName", alias))
	}
	partner.ok(t, "DeleteAlias", with(signed, "AliasName", "alias/paired"))
}

// The AWS API reports a key as MultiRegion only if it has an explicit replica, here in a third region. The automatic
// copy in the paired region never counts: not while the regions are paired, not after one has taken over from the
// other, and not after they have been unpaired.
func TestPairingDoesNotMakeAKeyMultiRegionInAWS(t *testing.T) {
	f := newFailoverFixture(t)
	want := func(p *peer, key string, isMultiRegion bool) {
		t.Helper()
		r := p.okAWS(t, "DescribeKey", fields{"KeyId": key})
		if !strings.Contains(r.raw, fmt.Sprintf(`"MultiRegion":%t`, isMultiRegion)) ||
			strings.Contains(r.raw, "MultiRegionConfiguration") != isMultiRegion {
			t.Errorf("in %s: got %s, want MultiRegion to be %t", p.id, r.raw, isMultiRegion)
		}
	}
	if r := f.partner.okAWS(t, "CreateKey", fields{}); !strings.Contains(r.raw, `"MultiRegion":false`) {
		t.Errorf("a new key: got %s, want MultiRegion to be false", r.raw)
	}
	link(t, f.partner, newPeer(t, regionC, Limits{}))
	replicated := f.partner.newKey(t)
	f.partner.ok(t, "ReplicateKey", params{"KeyId": replicated, "Region": regionC})
	f.settle(t)
	for _, p := range []*peer{f.lost, f.partner} {
		want(p, f.paired, false)
		want(p, replicated, true)
	}
	for _, action := range []string{"TakeOverRegion", "UnpairRegion"} {
		f.partner.ok(t, action, params{"Region": regionA})
		f.settle(t)
		want(f.partner, f.paired, false)
		want(f.partner, f.local, false)
		want(f.partner, replicated, true)
	}
}
