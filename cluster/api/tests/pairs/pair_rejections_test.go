package pairs_test

import (
	"testing"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// homeRegionIs checks the error's Details.HomeRegion, which is the region in which the caller should retry. If the
// expected value is empty, the error must name no region.
func homeRegionIs(tb testing.TB, r apitest.Reply, want string) {
	tb.Helper()
	if got := r.Text("Details.HomeRegion"); got != want {
		tb.Errorf("the error names the home region %q, want %q: %s", got, want, r.Raw)
	}
}

// In a pair of regions, only the one that owns a key may point an alias at it. Here region a owns the key. Region b
// must reject the change, and normally names region a in the error, so that the client retries there.
//
// In two cases the error must name no region. One is that the retry would fail too. The other is that the alias belongs
// to an unreplicated key of region b, so that the same request would mean something else in region a.
func TestRejectedAliasChangeNamesTheHomeOnlyIfARetryThereIsSafe(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	for name, test := range map[string]struct{ action, alias, code, text, home string }{
		"create a new alias": {"CreateAlias", "alias/new", apitest.RejectedReplication, apitest.RegionA, apitest.RegionA},
		"move a paired alias": {"UpdateAlias", "alias/paired", apitest.RejectedReplication, apitest.RegionA,
			apitest.RegionA},
		"create an alias that names a local key": {
			"CreateAlias", "alias/local", protocol.CodeAliasAlreadyExists, "alias/local", "",
		},
		"move an unknown alias": {"UpdateAlias", "alias/new", protocol.CodeForbiddenAliasNotFound, "alias/new", ""},
		"move the alias of a local key": {
			"UpdateAlias", "alias/local", apitest.RejectedReplication,
			protocol.ExplainAliasHomes("alias/local", apitest.RegionB, apitest.RegionA), "",
		},
	} {
		t.Run(name, func(t *testing.T) {
			apitest.Unchanged(t, []*apitest.Peer{f.Lost, f.Partner}, func() {
				r := f.Partner.Fails(t, test.code, test.action, params{"AliasName": test.alias, "KeyId": f.Paired})
				r.MessageContains(t, test.text)
				homeRegionIs(t, r, test.home)
			})
		})
	}
}

// In a pair, only the region that owns a key may change it. A handover moves that ownership from one region (giver) to
// the other (taker). Before the handover, the taker rejects changes to the giver's keys with a permanent error. During
// the handover it returns a 503 instead, because a retry may soon succeed.
func TestWriteDuringAHandoverIsToldToRetry(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	giver := f.Lost
	taker := f.Partner
	change := params{"KeyId": f.Paired, "Description": "changed"}
	forGiver := params{protocol.ParamRegionID: giver.ID}
	// wantPaused requires a 503 whose details name the region in which to retry. The parameter home is that region, or
	// is empty if the response must name none.
	wantPaused := func(region *apitest.Peer, action string, p params, home string) {
		t.Helper()
		apitest.Unchanged(t, []*apitest.Peer{giver, taker}, func() {
			r := region.Fails(t, protocol.CodeServiceUnavailableTemporary, action, p)
			r.MessageContains(t, "A handover between the paired regions has paused this change.")
			homeRegionIs(t, r, home)
		})
	}
	taker.Fails(t, apitest.RejectedReplication, "UpdateKeyDescription", change)
	taker.Fails(t, protocol.CodeInvalidParameter, "CreateKey", forGiver)

	// The handover is started in the receiving region (taker) first.
	taker.OK(t, "HandOverRegion", params{"Region": giver.ID, "To": taker.ID, "HandoverId": "1"})
	// The giver has not started the handover and still accepts changes, so the error tells the caller to retry there.
	wantPaused(taker, "UpdateKeyDescription", change, giver.ID)
	wantPaused(taker, "CreateKey", forGiver, "")

	// Once the handover has started in both regions, neither accepts changes to the key.
	giver.OK(t, "HandOverRegion", params{"Region": taker.ID, "To": taker.ID, "HandoverId": "1"})
	wantPaused(giver, "UpdateKeyDescription", change, "")
}

// Of two paired regions, only region b has an alias/default. It gets a request that names alias/default by an ARN of
// region a. It must reject the request, and not fall back to its own default key.
func TestDefaultAliasOfAPartnerWithoutADefaultKeyIsRejected(t *testing.T) {
	a, b := apitest.PairedPeers(t)
	b.NewKeyWithAlias(t, protocol.FirstAlias, nil)
	b.FailsBeforeWriting(t, protocol.CodeInvalidParameterWrongRegion,
		"The request is meant for region "+apitest.RegionA+", but KeyId names no key that is paired with this region, "+apitest.RegionB+".",
		"Encrypt", apitest.Sealing(a.ARN(protocol.FirstAlias)))
	b.OK(t, "Encrypt", apitest.Sealing(b.ARN(protocol.FirstAlias)))
}

// Before they are paired, two regions each add an OIDC issuer named "shop". Afterwards that name is ambiguous, so
// DeleteIssuer rejects it and lists both ids. Deleting by id works.
func TestAmbiguousIssuerMustBeNamedByItsID(t *testing.T) {
	a := apitest.NewPeer(t, apitest.RegionA, api.Limits{})
	b := apitest.NewPeer(t, apitest.RegionB, api.Limits{})
	issuer := apitest.IssuerParams("shop", "Keys", oidctest.KeySet(t, oidctest.NewKey(t, "first")))
	idOfA := a.OK(t, "CreateIssuer", issuer).Text("Issuer.IssuerId")
	idOfB := b.OK(t, "CreateIssuer", issuer).Text("Issuer.IssuerId")
	apitest.NewFailoverFixtureOf(t, a, b)

	a.RejectsParam(t, "Issuer",
		"each region of the pair has added an issuer shop: name one by its id, "+min(idOfA, idOfB)+" or "+max(idOfA, idOfB),
		"DeleteIssuer", params{"Issuer": "shop"})
	a.OK(t, "DeleteIssuer", params{"Issuer": idOfA})
}
