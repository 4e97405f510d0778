package api

import (
	"testing"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/protocol"
)

// homeRegionIs checks the error's Details.HomeRegion, which is the region in which the caller should retry. If the
// expected value is empty, the error must name no region.
func (r reply) homeRegionIs(tb testing.TB, want string) {
	tb.Helper()
	if got := r.text("Details.HomeRegion"); got != want {
		tb.Errorf("the error names the home region %q, want %q: %s", got, want, r.raw)
	}
}

// In a pair of regions, only the one that owns a key may point an alias at it. Here region a owns the key. Region b
// must reject the change, and normally names region a in the error, so that the client retries there.
//
// In two cases the error must name no region. One is that the retry would fail too. The other is that the alias belongs
// to an unreplicated key of region b, so that the same request would mean something else in region a.
func TestRejectedAliasChangeNamesTheHomeOnlyIfARetryThereIsSafe(t *testing.T) {
	f := newFailoverFixture(t)
	for name, test := range map[string]struct{ action, alias, code, text, home string }{
		"create a new alias":  {"CreateAlias", "alias/new", rejectedReplication, regionA, regionA},
		"move a paired alias": {"UpdateAlias", "alias/paired", rejectedReplication, regionA, regionA},
		"create an alias that names a local key": {
			"CreateAlias", "alias/local", protocol.CodeAliasAlreadyExists, "alias/local", "",
		},
		"move an unknown alias": {"UpdateAlias", "alias/new", protocol.CodeForbiddenAliasNotFound, "alias/new", ""},
		"move the alias of a local key": {
			"UpdateAlias", "alias/local", rejectedReplication,
			protocol.ExplainAliasHomes("alias/local", regionB, regionA), "",
		},
	} {
		t.Run(name, func(t *testing.T) {
			unchanged(t, []*peer{f.lost, f.partner}, func() {
				r := f.partner.fails(t, test.code, test.action, params{"AliasName": test.alias, "KeyId": f.paired})
				r.messageContains(t, test.text)
				r.homeRegionIs(t, test.home)
			})
		})
	}
}

// In a pair, only the region that owns a key may change it. A handover moves that ownership from one region (giver) to
// the other (taker). Before the handover, the taker rejects changes to the giver's keys with a permanent error. During
// the handover it returns a 503 instead, because a retry may soon succeed.
func TestWriteDuringAHandoverIsToldToRetry(t *testing.T) {
	f := newFailoverFixture(t)
	giver := f.lost
	taker := f.partner
	change := params{"KeyId": f.paired, "Description": "changed"}
	forGiver := params{protocol.ParamRegionID: giver.id}
	// wantPaused requires a 503 whose details name the region in which to retry. The parameter home is that region, or
	// is empty if the response must name none.
	wantPaused := func(region *peer, action string, p params, home string) {
		t.Helper()
		unchanged(t, []*peer{giver, taker}, func() {
			r := region.fails(t, protocol.CodeServiceUnavailableTemporary, action, p)
			r.messageContains(t, "A handover between the paired regions has paused this change.")
			r.homeRegionIs(t, home)
		})
	}
	taker.fails(t, rejectedReplication, "UpdateKeyDescription", change)
	taker.fails(t, protocol.CodeInvalidParameter, "CreateKey", forGiver)

	// The handover is started in the receiving region (taker) first.
	taker.ok(t, "HandOverRegion", params{"Region": giver.id, "To": taker.id, "HandoverId": "1"})
	// The giver has not started the handover and still accepts changes, so the error tells the caller to retry there.
	wantPaused(taker, "UpdateKeyDescription", change, giver.id)
	wantPaused(taker, "CreateKey", forGiver, "")

	// Once the handover has started in both regions, neither accepts changes to the key.
	giver.ok(t, "HandOverRegion", params{"Region": taker.id, "To": taker.id, "HandoverId": "1"})
	wantPaused(giver, "UpdateKeyDescription", change, "")
}

// Of two paired regions, only region b has an alias/default. It gets a request that names alias/default by an ARN of
// region a. It must reject the request, and not fall back to its own default key.
func TestDefaultAliasOfAPartnerWithoutADefaultKeyIsRejected(t *testing.T) {
	a, b := pairedPeers(t)
	b.newKeyWithAlias(t, protocol.FirstAlias, nil)
	b.failsBeforeWriting(t, protocol.CodeInvalidParameterWrongRegion,
		"The request is meant for region "+regionA+", but KeyId names no key that is paired with this region, "+regionB+".",
		"Encrypt", sealing(a.arn(protocol.FirstAlias)))
	b.ok(t, "Encrypt", sealing(b.arn(protocol.FirstAlias)))
}

// Before they are paired, two regions each add an OIDC issuer named "shop". Afterwards that name is ambiguous, so
// DeleteIssuer rejects it and lists both ids. Deleting by id works.
func TestAmbiguousIssuerMustBeNamedByItsID(t *testing.T) {
	a := newPeer(t, regionA, Limits{})
	b := newPeer(t, regionB, Limits{})
	issuer := issuerParams("shop", "Keys", oidctest.KeySet(t, oidctest.NewKey(t, "first")))
	idOfA := a.ok(t, "CreateIssuer", issuer).text("Issuer.IssuerId")
	idOfB := b.ok(t, "CreateIssuer", issuer).text("Issuer.IssuerId")
	newFailoverFixtureOf(t, a, b)

	a.rejectsParam(t, "Issuer",
		"each region of the pair has added an issuer shop: name one by its id, "+min(idOfA, idOfB)+" or "+max(idOfA, idOfB),
		"DeleteIssuer", params{"Issuer": "shop"})
	a.ok(t, "DeleteIssuer", params{"Issuer": idOfA})
}
