package users_test

import (
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/store/workload"
)

// A trust is a rule that lets matching OIDC tokens sign in as a user. The one in this test requires three claims, so a
// token gets a session only if all three are present and have the right values.
func TestTrustNeedsAllItsClaims(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.OtherSubject)
	h.OK(t, "AddUserTrust", w.Requiring(`["owner_id=42", "sub=`+apitest.AnyPod+`", "protected=true"]`))
	w.Claims = `{"owner_id": 42, "protected": true}`
	w.NewSession(t).WantSession(t, "")
	w.Exchange(t, apitest.ExchangeDenied, w.As("system:serviceaccount:other:orders").Token(t))
	for _, claims := range []string{
		`{"owner_id": 42}`,
		`{"owner_id": 43, "protected": true}`,
		`{"owner_id": {"42": 42}, "protected": true}`,
	} {
		w.Claims = claims
		w.Exchange(t, apitest.ExchangeDenied, w.Token(t))
	}
}

// A trust is a rule that lets matching OIDC tokens sign in as a user. Here a user has a wide trust, which requires only
// a subject. The test adds a narrow one, which also requires groups=admins. Each can be added and removed without
// affecting the other. The response field Wider lists the user's other trusts that accept the same tokens.
func TestClaimsArePartOfATrustsIdentity(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.AnyPod)
	narrow := w.Requiring(`["sub=` + apitest.AnyPod + `", "groups=admins"]`)
	// Removing the narrow trust leaves the wide one.
	apitest.Says(t, h.OK(t, "AddUserTrust", narrow),
		`"Wider":{"Trust":[{"Subject":"`+apitest.AnyPod+`","Claims":{"Claim":[]}`)
	apitest.Says(t, h.OK(t, "RemoveUserTrust", narrow), `"Removed":1`, `"Wider":{"Trust":[{"Subject":"`+apitest.AnyPod)
	h.Fails(t, protocol.CodeEntityNotExistUserTrust, "RemoveUserTrust", narrow)
	w.NewSession(t)

	// Removing the wide trust leaves the narrow one, so a token then needs the group.
	h.OK(t, "AddUserTrust", narrow)
	apitest.Says(t, h.OK(t, "RemoveUserTrust", w.Requiring(`["sub=`+apitest.AnyPod+`"]`)), `"Removed":1`,
		`"Wider":{"Trust":[]}`)
	w.Exchange(t, apitest.ExchangeDenied, w.Token(t))
	w.Claims = `{"groups": "admins"}`
	w.NewSession(t)

	// A removal that names only a Subject also removes the narrow trust, although that one requires a further claim.
	apitest.Says(t, h.OK(t, "RemoveUserTrust", w.Named("Subject", apitest.AnyPod)), `"Removed":1`)
	w.Exchange(t, apitest.ExchangeDenied, w.Token(t))
}

// AddUserTrust and RemoveUserTrust take either Subject or a valid list of Claims, but never both. The reason is that an
// earlier release ignores Claims. If it were sent both, it would add a rule that checks only the subject, and so
// accepts more OIDC tokens than intended.
func TestClaimsCannotBeSentWithSubject(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.AnyPod)
	for _, action := range []string{"AddUserTrust", "RemoveUserTrust"} {
		h.Fails(t, protocol.CodeInvalidParameter, action, w.Named("Claims", apitest.OfAdmins))
		h.Fails(t, protocol.CodeMissingParameter, action, w.Named("Subject", ""))
		for _, claims := range []string{`[]`, `{"groups": "admins"}`, `["groups"]`, `[1]`} {
			h.Fails(t, protocol.CodeInvalidParameter, action, w.Requiring(claims))
		}
	}
}

func TestClaimsMustBeANonEmptyArrayOfStrings(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.AnyPod)
	for _, claims := range []string{`[]`, `["groups=admins", 1]`} {
		h.RejectsParam(t, "Claims", "it must be a JSON array with at least one string", "AddUserTrust", w.Requiring(claims))
	}
}

// The issuer is configured to take a session's name from the token's "email" claim, so the name that the client asks
// for is ignored. A token without the claim "email_verified" is denied.
func TestSessionTakesItsNameFromTheClaim(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	ada := h.NewPerson(t)
	apitest.Says(t, ada.NewSession(t, "RoleSessionName", "ceo@example.com").OK(t, "GetCallerIdentity", nil),
		`"Name":"`+apitest.AdaEmail)
	longest := ada.AsPerson(strings.Repeat("s", workload.MaxSubjectBytes), strings.Repeat("n", workload.MaxNameBytes),
		"admins")
	longest.NewSession(t).WantSession(t, "")
	ada.Claims = `{"groups": "admins", "email": "ceo@example.com"}`
	ada.Exchange(t, apitest.ExchangeDenied, ada.Token(t))
}

// A user has three rules (trusts) for accepting OIDC tokens, and Eve's token matches none. ExplainRefusal must show why
// the rules did not match, without quoting the token. The error that Eve herself gets must not reveal the rules.
func TestExplainShowsEachTrustThatWasTried(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	ada := h.NewPerson(t)
	h.OK(t, "AddUserTrust", ada.Named("Subject", "grace"))
	h.OK(t, "AddUserTrust", ada.Requiring(`["roles=auditor"]`))
	token := ada.AsPerson("eve", "eve@example.com", "guests").Token(t)
	denied := ada.Exchange(t, apitest.ExchangeDenied, token)
	r := h.OK(t, "ExplainRefusal", params{"Request": denied.Text("RequestId")})
	apitest.Says(t, r, `"Trust":"* with groups=admins"`, `guests`, `"Trust":"grace"`, "has no claim roles")
	if strings.Contains(denied.Raw, "groups") || strings.Contains(r.Raw, token) {
		t.Errorf("the denial reveals the trust, or the explanation the token:\n%s\n%s", denied.Raw, r.Raw)
	}
}
