package api

import (
	"encoding/json"
	"strings"
	"testing"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/workload"
)

const (
	adaSubject = "b1c2-ada"
	adaEmail   = "Ada@example.com"
	ofAdmins   = `["groups=admins"]`
	github     = "https://token.actions.githubusercontent.com"
)

// newPerson returns Ada, a person whose OIDC token says that she is in the group "admins". It also creates a user with
// all permissions, and lets members of that group sign in as this user. Sessions are named after the token's "email"
// claim.
func (h *harness) newPerson(tb testing.TB) *workloadClient {
	tb.Helper()
	w := &workloadClient{region: h.root(), user: freshName(), issuer: freshName(), key: oidctest.NewKey(tb, "first")}
	w.region.ok(tb, "CreateIssuer", issuerParams(w.issuer, "Keys", oidctest.KeySet(tb, w.key), "NameClaim", "email"))
	w.region.ok(tb, "CreateUser", params{"UserName": w.user})
	w.may(tb, allow("*", "*"))
	w.region.ok(tb, "AddUserTrust", w.requiring(ofAdmins))
	return w.asPerson(adaSubject, adaEmail, "admins")
}

func (w workloadClient) asPerson(subject, email, group string) *workloadClient {
	w.subject = subject
	w.claims = `{"email": "` + email + `", "email_verified": true, "groups": ["staff", "` + group + `"]}`
	return &w
}

// requiring returns the parameters of AddUserTrust or RemoveUserTrust for a rule that accepts only OIDC tokens with the
// given claims. The claims are a JSON list of "NAME=VALUE" strings.
func (w *workloadClient) requiring(claims string, more ...string) params {
	return with(params{"UserName": w.user, "Issuer": w.issuer, "Claims": claims}, more...)
}

func people(names ...string) string {
	text, _ := json.Marshal(names) // cannot fail for strings
	return string(text)
}

// A trust is a rule that lets matching OIDC tokens sign in as a user. The one in this test requires three claims, so a
// token gets a session only if all three are present and have the right values.
func TestTrustNeedsAllItsClaims(t *testing.T) {
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, otherSubject)
	h.ok(t, "AddUserTrust", w.requiring(`["owner_id=42", "sub=`+anyPod+`", "protected=true"]`))
	w.claims = `{"owner_id": 42, "protected": true}`
	w.newSession(t).wantSession(t, "")
	w.exchange(t, exchangeDenied, w.as("system:serviceaccount:other:orders").token(t))
	for _, claims := range []string{
		`{"owner_id": 42}`,
		`{"owner_id": 43, "protected": true}`,
		`{"owner_id": {"42": 42}, "protected": true}`,
	} {
		w.claims = claims
		w.exchange(t, exchangeDenied, w.token(t))
	}
}

// A trust is a rule that lets matching OIDC tokens sign in as a user. Here a user has a wide trust, which requires only
// a subject. The test adds a narrow one, which also requires groups=admins. Each can be added and removed without
// affecting the other. The response field Wider lists the user's other trusts that accept the same tokens.
func TestClaimsArePartOfATrustsIdentity(t *testing.T) {
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, anyPod)
	narrow := w.requiring(`["sub=` + anyPod + `", "groups=admins"]`)
	// Removing the narrow trust leaves the wide one.
	says(t, h.ok(t, "AddUserTrust", narrow), `"Wider":{"Trust":[{"Subject":"`+anyPod+`","Claims":{"Claim":[]}`)
	says(t, h.ok(t, "RemoveUserTrust", narrow), `"Removed":1`, `"Wider":{"Trust":[{"Subject":"`+anyPod)
	h.fails(t, protocol.CodeEntityNotExistUserTrust, "RemoveUserTrust", narrow)
	w.newSession(t)

	// Removing the wide trust leaves the narrow one, so a token then needs the group.
	h.ok(t, "AddUserTrust", narrow)
	says(t, h.ok(t, "RemoveUserTrust", w.requiring(`["sub=`+anyPod+`"]`)), `"Removed":1`, `"Wider":{"Trust":[]}`)
	w.exchange(t, exchangeDenied, w.token(t))
	w.claims = `{"groups": "admins"}`
	w.newSession(t)

	// A removal that names only a Subject also removes the narrow trust, although that one requires a further claim.
	says(t, h.ok(t, "RemoveUserTrust", w.named("Subject", anyPod)), `"Removed":1`)
	w.exchange(t, exchangeDenied, w.token(t))
}

// AddUserTrust and RemoveUserTrust take either Subject or a valid list of Claims, but never both. The reason is that an
// earlier release ignores Claims. If it were sent both, it would add a rule that checks only the subject, and so
// accepts more OIDC tokens than intended.
func TestClaimsCannotBeSentWithSubject(t *testing.T) {
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, anyPod)
	for _, action := range []string{"AddUserTrust", "RemoveUserTrust"} {
		h.fails(t, protocol.CodeInvalidParameter, action, w.named("Claims", ofAdmins))
		h.fails(t, protocol.CodeMissingParameter, action, w.named("Subject", ""))
		for _, claims := range []string{`[]`, `{"groups": "admins"}`, `["groups"]`, `[1]`} {
			h.fails(t, protocol.CodeInvalidParameter, action, w.requiring(claims))
		}
	}
}

func TestClaimsMustBeANonEmptyArrayOfStrings(t *testing.T) {
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, anyPod)
	for _, claims := range []string{`[]`, `["groups=admins", 1]`} {
		h.rejectsParam(t, "Claims", "it must be a JSON array with at least one string", "AddUserTrust", w.requiring(claims))
	}
}

// The stored records of a user's OIDC trust rule and of an OIDC issuer are protected against tampering. The test
// removes a restriction from each record directly in the store. A sign-in must then be denied.
func TestForgedRecordCannotDropAClaimOrTheNameClaim(t *testing.T) {
	t.Run("a trust without its claims", func(t *testing.T) {
		r := newPairWorld(t, 1, 0).a
		ada := r.newPerson(t)
		stranger := ada.asPerson("eve", "eve@example.com", "guests")
		u := r.storedUser(ada.user)
		u.Trusts()[0].Trust.Claims = nil
		r.forgeUser(u)
		ada.exchange(t, exchangeDenied, stranger.token(t))
	})
	t.Run("an issuer without its name claim", func(t *testing.T) {
		r := newPairWorld(t, 1, 0).a
		ada := r.newPerson(t)
		r.forgeIssuer(func(issuer *storepb.Issuer) { issuer.NameClaim = "" })
		ada.exchange(t, exchangeDenied, ada.token(t))
	})
}

// A user accepts OIDC sign-ins from members of the group "admins". The user is replicated to the partner region, and
// exported to an unrelated region. In both of those regions, Ada (an admin) can sign in, and Eve (a guest) cannot.
func TestClaimsAreEnforcedInThePartnerAndAfterAnExport(t *testing.T) {
	p := newPairedWorld(t, 0)
	ada := p.a.newPerson(t)
	far := &userTransfer{here: p.a.harness, there: newHarnessOf(t, Limits{}, farRegion, farAccount)}
	far.key = far.here.pin(t, far.there)
	// Import the user twice. The first import must report the user's trust rule, and the second must change nothing.
	far.carryWorkload(t, ada, "groups=admins")
	far.carryWorkload(t, ada, noChanges)
	for _, h := range []*harness{p.b.harness, far.there} {
		says(t, ada.in(h).newSession(t).ok(t, "GetCallerIdentity", nil), adaEmail)
		ada.in(h).exchange(t, exchangeDenied, ada.asPerson("eve", "eve@example.com", "guests").token(t))
	}
}

// Every GitHub customer gets OIDC tokens from the same issuer. A new rule that trusts such tokens must therefore name a
// repository owner, unless the operator passes SkipOwnerCheck. The region reports rules without an owner as unsafe.
func TestSharedIssuerNeedsAnOwnerInNewTrusts(t *testing.T) {
	r := newPairWorld(t, 1, 0).a
	w := r.newWorkload(t, podSubject)
	w.issuer = "github"
	w.subject = "environment:prod"
	r.ok(t, "CreateIssuer", issuerParams(w.issuer, "IssuerUrl", github, "Keys", oidctest.KeySet(t, w.key)))
	wantUnsafe := func(want uint64) {
		t.Helper()
		if got := read(r, (*store.View).AccessTotals).UnsafeTrusts; got != want {
			t.Errorf("the region counts %d unsafe trusts, want %d", got, want)
		}
	}
	says(t, r.fails(t, protocol.CodeInvalidParameter, "AddUserTrust", w.named()), "strangers", "--skip-owner-check")
	r.ok(t, "AddUserTrust", w.requiring(`["sub=environment:prod", "repository_owner_id=42"]`))
	wantUnsafe(0)
	says(t, r.ok(t, "AddUserTrust", w.named("SkipOwnerCheck", "true")), `"Unsafe":true`)
	// An update of the existing rule does not need SkipOwnerCheck again.
	r.ok(t, "AddUserTrust", w.named("MaxSessionDuration", "600"))
	wantUnsafe(1)
	says(t, r.ok(t, "ListIssuers", nil), `"UnsafeUsers":{"UserName":["`+w.user+`"]}`)

	// Importing the user into another region warns of the unsafe rule, but keeps it.
	far := &userTransfer{here: r.harness, there: newHarnessOf(t, Limits{}, farRegion, farAccount)}
	far.key = far.here.pin(t, far.there)
	far.carryWorkload(t, w, "admits strangers")
	w.claims = `{"iss": "` + github + `"}`
	w.in(far.there).newSession(t)
	r.ok(t, "RemoveUserTrust", w.requiring(`["sub=environment:prod"]`))
	wantUnsafe(0)
}

// The issuer is configured to take a session's name from the token's "email" claim, so the name that the client asks
// for is ignored. A token without the claim "email_verified" is denied.
func TestSessionTakesItsNameFromTheClaim(t *testing.T) {
	h := newHarness(t, Limits{})
	ada := h.newPerson(t)
	says(t, ada.newSession(t, "RoleSessionName", "ceo@example.com").ok(t, "GetCallerIdentity", nil), `"Name":"`+adaEmail)
	longest := ada.asPerson(strings.Repeat("s", workload.MaxSubjectBytes), strings.Repeat("n", workload.MaxNameBytes), "admins")
	longest.newSession(t).wantSession(t, "")
	ada.claims = `{"groups": "admins", "email": "ceo@example.com"}`
	ada.exchange(t, exchangeDenied, ada.token(t))
}

// A user has three rules (trusts) for accepting OIDC tokens, and Eve's token matches none. ExplainRefusal must show why
// the rules did not match, without quoting the token. The error that Eve herself gets must not reveal the rules.
func TestExplainShowsEachTrustThatWasTried(t *testing.T) {
	h := newHarness(t, Limits{})
	ada := h.newPerson(t)
	h.ok(t, "AddUserTrust", ada.named("Subject", "grace"))
	h.ok(t, "AddUserTrust", ada.requiring(`["roles=auditor"]`))
	token := ada.asPerson("eve", "eve@example.com", "guests").token(t)
	denied := ada.exchange(t, exchangeDenied, token)
	r := h.ok(t, "ExplainRefusal", params{"Request": denied.text("RequestId")})
	says(t, r, `"Trust":"* with groups=admins"`, `guests`, `"Trust":"grace"`, "has no claim roles")
	if strings.Contains(denied.raw, "groups") || strings.Contains(r.raw, token) {
		t.Errorf("the denial reveals the trust, or the explanation the token:\n%s\n%s", denied.raw, r.raw)
	}
}
