package apitest

import (
	"cmp"
	"testing"

	"meridian/cluster/protocol"
)

// WorkloadRevocation is one way to revoke the access of a workload that signs in with an OIDC token.
type WorkloadRevocation struct {
	name       string
	trusts     string // the pattern of token subjects that may sign in as the user
	claims     string // if set, tokens are admitted by these claims instead of by their subject
	Action     string
	More       []string // further parameters of the action, as names and values
	Code       string   // the error that a session gets afterwards
	OnlyInHome bool     // whether the action works only in the region that owns the user, not in its partner
}

var WorkloadRevocations = []WorkloadRevocation{
	{name: "the trust", trusts: PodSubject, Action: "RemoveUserTrust", Code: SessionEnded},
	{name: "one subject", trusts: AnyPod, Action: "RemoveUserTrust", Code: SessionEnded},
	{
		name: "a trust with claims", claims: `["groups=admins"]`, Action: "RemoveUserTrust", Code: SessionEnded,
		More: []string{"Subject", "", "Claims", `["groups=admins"]`},
	},
	{name: "one subject of a group", claims: `["groups=admins"]`, Action: "RemoveUserTrust", Code: SessionEnded},
	{
		name: "a lock-out", trusts: AnyPod, Action: "LockOutPeople", Code: SessionEnded,
		More: []string{"People", People(PodSubject)},
	},
	{name: "the issuer", trusts: PodSubject, Action: "DeleteIssuer", Code: SessionEnded},
	{name: "the sessions", trusts: PodSubject, Action: "EndUserSessions", Code: SessionEnded},
	{
		name: "the secrets", trusts: PodSubject, Action: "EndUserSessions", More: []string{"NewSecrets", "true"},
		Code: SessionEnded, OnlyInHome: true,
	},
	{
		name: "the user", trusts: PodSubject, Action: "RestrictUser", More: []string{"Status", "Inactive"},
		Code: protocol.CodeForbiddenAccessKey,
	},
}

func EachWorkloadRevocation(t *testing.T, f func(*testing.T, WorkloadRevocation)) {
	for _, v := range WorkloadRevocations {
		t.Run(v.name, func(t *testing.T) { f(t, v) })
	}
}

// stolenWorkload is a workload whose OIDC token and session have been stolen. It includes the revocation that must make
// both useless.
type stolenWorkload struct {
	*WorkloadClient
	WorkloadRevocation
	Jwt     string
	Session *Harness
}

func (v WorkloadRevocation) NewWorkload(t *testing.T, h *Harness) *stolenWorkload {
	t.Helper()
	w := &stolenWorkload{WorkloadClient: h.NewWorkload(t, cmp.Or(v.trusts, OtherSubject)), WorkloadRevocation: v}
	if v.claims != "" {
		w.WorkloadClient.Claims = `{"groups": ["admins"]}`
		h.OK(t, "AddUserTrust", w.Requiring(v.claims))
	}
	w.Jwt = w.Token(t)
	w.Session = w.NewSession(t)
	return w
}

func (w *stolenWorkload) RevokeIn(t *testing.T, region *Harness) Reply {
	t.Helper()
	return region.OK(t, w.Action, w.Named(w.More...))
}

func (w *stolenWorkload) WantServed(t *testing.T, regions ...*Harness) {
	t.Helper()
	for _, h := range regions {
		w.Session.SigningIn(h).WantSession(t, "")
		w.In(h).Exchange(t, "", w.Jwt)
	}
}

func (w *stolenWorkload) WantRevoked(t *testing.T, regions ...*Harness) {
	t.Helper()
	for _, h := range regions {
		if r := w.Session.SigningIn(h).Call(t, "ListKeys", nil); r.Code != w.Code && r.Code != SessionEnded {
			t.Errorf("the session gets %s, want %s", r.Raw, w.Code)
		}
		w.In(h).Exchange(t, ExchangeDenied, w.Jwt)
	}
}
