package apitest

import (
	"encoding/json"
	"testing"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/protocol"
)

const (
	AdaSubject = "b1c2-ada"
	AdaEmail   = "Ada@example.com"
	OfAdmins   = `["groups=admins"]`
	Github     = "https://token.actions.githubusercontent.com"
)

// NewPerson returns Ada, a person whose OIDC token says that she is in the group "admins". It also creates a user with
// all permissions, and lets members of that group sign in as this user. Sessions are named after the token's "email"
// claim.
func (h *Harness) NewPerson(tb testing.TB) *WorkloadClient {
	tb.Helper()
	w := &WorkloadClient{region: h.Root(), User: FreshName(), Issuer: FreshName(), Key: oidctest.NewKey(tb, "first")}
	w.region.OK(tb, "CreateIssuer", IssuerParams(w.Issuer, "Keys", oidctest.KeySet(tb, w.Key), "NameClaim", "email"))
	w.region.OK(tb, "CreateUser", Params{"UserName": w.User})
	w.May(tb, Allow("*", "*"))
	w.region.OK(tb, "AddUserTrust", w.Requiring(OfAdmins))
	return w.AsPerson(AdaSubject, AdaEmail, "admins")
}

func (w WorkloadClient) AsPerson(subject, email, group string) *WorkloadClient {
	w.Subject = subject
	w.Claims = `{"email": "` + email + `", "email_verified": true, "groups": ["staff", "` + group + `"]}`
	return &w
}

// Requiring returns the parameters of AddUserTrust or RemoveUserTrust for a rule that accepts only OIDC tokens with the
// given claims. The claims are a JSON list of "NAME=VALUE" strings.
func (w *WorkloadClient) Requiring(claims string, more ...string) Params {
	return With(Params{"UserName": w.User, "Issuer": w.Issuer, "Claims": claims}, more...)
}

func People(names ...string) string {
	text, _ := json.Marshal(names) // cannot fail for strings
	return string(text)
}

const NoPermission = protocol.CodeForbiddenNoPermission

// Grant returns the parameters of SetUserGrant for the workload's user. A grant gives a user's OIDC sessions a power
// that is otherwise reserved for root: "operate" covers takeovers and forced rotations, and "administer" covers
// creating credentials.
func (w *WorkloadClient) Grant(name, isGranted string) Params {
	return Params{"UserName": w.User, "Grant": name, "Granted": isGranted}
}

// SigningWith returns a harness that signs with the access key in a response of CreateAccessKey.
func (h *Harness) SigningWith(created Reply, user string) *Harness {
	s := h.Root()
	s.User = user
	s.AccessKey = created.Text("AccessKey.AccessKeyId")
	s.Secret = created.Text("AccessKey.AccessKeySecret")
	return s
}

// About returns the parameters of LockOutPeople or UnlockPeople for the named people, who sign in through the same OIDC
// issuer as this workload.
func (w *WorkloadClient) About(names ...string) Params { return w.Named("People", People(names...)) }

// These names have characters that are newer than Unicode 15, which the API rejects in new input. Release 0.7.0 accepts
// them if it is built with Go 1.27, so they may be stored already. The helpers below store them as such a build does.
const (
	NewerName      = "王\U0002EBF0\uA7CB"
	NewerLowerCase = "王\U0002EBF0\u0264"
)
