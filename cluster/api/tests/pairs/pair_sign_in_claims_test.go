package pairs_test

import (
	"testing"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
)

// The stored records of a user's OIDC trust rule and of an OIDC issuer are protected against tampering. The test
// removes a restriction from each record directly in the store. A sign-in must then be denied.
func TestForgedRecordCannotDropAClaimOrTheNameClaim(t *testing.T) {
	t.Run("a trust without its claims", func(t *testing.T) {
		r := newPairWorld(t, 1, 0).a
		ada := r.NewPerson(t)
		stranger := ada.AsPerson("eve", "eve@example.com", "guests")
		u := r.storedUser(ada.User)
		u.Trusts()[0].Trust.Claims = nil
		r.forgeUser(u)
		ada.Exchange(t, apitest.ExchangeDenied, stranger.Token(t))
	})
	t.Run("an issuer without its name claim", func(t *testing.T) {
		r := newPairWorld(t, 1, 0).a
		ada := r.NewPerson(t)
		r.forgeIssuer(func(issuer *storepb.Issuer) { issuer.NameClaim = "" })
		ada.Exchange(t, apitest.ExchangeDenied, ada.Token(t))
	})
}

// A user accepts OIDC sign-ins from members of the group "admins". The user is replicated to the partner region, and
// exported to an unrelated region. In both of those regions, Ada (an admin) can sign in, and Eve (a guest) cannot.
func TestClaimsAreEnforcedInThePartnerAndAfterAnExport(t *testing.T) {
	p := newPairedWorld(t, 0)
	ada := p.a.NewPerson(t)
	far := &apitest.UserTransfer{Here: p.a.Harness,
		There: apitest.NewHarnessOf(t, api.Limits{}, apitest.FarRegion, apitest.FarAccount)}
	far.Key = far.Here.Pin(t, far.There)
	// Import the user twice. The first import must report the user's trust rule, and the second must change nothing.
	far.CarryWorkload(t, ada, "groups=admins")
	far.CarryWorkload(t, ada, apitest.NoChanges)
	for _, h := range []*apitest.Harness{p.b.Harness, far.There} {
		apitest.Says(t, ada.In(h).NewSession(t).OK(t, "GetCallerIdentity", nil), apitest.AdaEmail)
		ada.In(h).Exchange(t, apitest.ExchangeDenied, ada.AsPerson("eve", "eve@example.com", "guests").Token(t))
	}
}

// Every GitHub customer gets OIDC tokens from the same issuer. A new rule that trusts such tokens must therefore name a
// repository owner, unless the operator passes SkipOwnerCheck. The region reports rules without an owner as unsafe.
func TestSharedIssuerNeedsAnOwnerInNewTrusts(t *testing.T) {
	r := newPairWorld(t, 1, 0).a
	w := r.NewWorkload(t, apitest.PodSubject)
	w.Issuer = "github"
	w.Subject = "environment:prod"
	r.OK(t, "CreateIssuer", apitest.IssuerParams(w.Issuer, "IssuerUrl", apitest.Github, "Keys", oidctest.KeySet(t, w.Key)))
	wantUnsafe := func(want uint64) {
		t.Helper()
		if got := read(r, (*store.View).AccessTotals).UnsafeTrusts; got != want {
			t.Errorf("the region counts %d unsafe trusts, want %d", got, want)
		}
	}
	apitest.Says(t, r.Fails(t, protocol.CodeInvalidParameter, "AddUserTrust", w.Named()), "strangers", "--skip-owner-check")
	r.OK(t, "AddUserTrust", w.Requiring(`["sub=environment:prod", "repository_owner_id=42"]`))
	wantUnsafe(0)
	apitest.Says(t, r.OK(t, "AddUserTrust", w.Named("SkipOwnerCheck", "true")), `"Unsafe":true`)
	// An update of the existing rule does not need SkipOwnerCheck again.
	r.OK(t, "AddUserTrust", w.Named("MaxSessionDuration", "600"))
	wantUnsafe(1)
	apitest.Says(t, r.OK(t, "ListIssuers", nil), `"UnsafeUsers":{"UserName":["`+w.User+`"]}`)

	// Importing the user into another region warns of the unsafe rule, but keeps it.
	far := &apitest.UserTransfer{Here: r.Harness, There: apitest.NewHarnessOf(t, api.Limits{}, apitest.FarRegion,
		apitest.FarAccount)}
	far.Key = far.Here.Pin(t, far.There)
	far.CarryWorkload(t, w, "admits strangers")
	w.Claims = `{"iss": "` + apitest.Github + `"}`
	w.In(far.There).NewSession(t)
	r.OK(t, "RemoveUserTrust", w.Requiring(`["sub=environment:prod"]`))
	wantUnsafe(0)
}
