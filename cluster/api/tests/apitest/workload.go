package apitest

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/protocol"
)

const (
	PodSubject   = "system:serviceaccount:shop:orders"
	OtherSubject = "system:serviceaccount:shop:billing"
	AnyPod       = "system:serviceaccount:shop:*"

	ExchangeDenied = protocol.CodeExchangeDenied
	SessionEnded   = protocol.CodeInvalidSecurityTokenExpired
)

// WorkloadClient is a client that signs in with an OIDC token instead of an access key. It exchanges the token for a session,
// that is, for temporary credentials of a Meridian user. That user is configured to accept tokens from the workload's
// issuer.
type WorkloadClient struct {
	region       *Harness // a harness that signs its requests as the root user
	User, Issuer string
	Key          *oidctest.Key
	Subject      string // the subject of the workload's tokens
	Claims       string // a JSON object with further claims for those tokens, or empty
}

// AddIssuer adds an issuer with one key, and returns its name.
func (h *Harness) AddIssuer(tb testing.TB, key *oidctest.Key) string {
	tb.Helper()
	name := FreshName()
	h.Root().OK(tb, "CreateIssuer", IssuerParams(name, "Keys", oidctest.KeySet(tb, key)))
	return name
}

func IssuerParams(name string, more ...string) Params {
	return With(Params{"IssuerName": name, "IssuerUrl": oidctest.URL, "Audiences": oidctest.Audience}, more...)
}

// NewWorkload creates an OIDC issuer and a user that may use all keys. Tokens may sign in as that user if their subject
// matches the given pattern. NewWorkload returns a workload whose tokens have the subject PodSubject.
func (h *Harness) NewWorkload(tb testing.TB, pattern string) *WorkloadClient {
	tb.Helper()
	w := &WorkloadClient{region: h.Root(), User: FreshName(), Key: oidctest.NewKey(tb, "first"), Subject: PodSubject}
	w.Issuer = h.AddIssuer(tb, w.Key)
	w.region.OK(tb, "CreateUser", Params{"UserName": w.User})
	w.May(tb, Allow("kms:*", "*"))
	w.region.OK(tb, "AddUserTrust", w.Named("Subject", pattern))
	return w
}

func (w *WorkloadClient) May(tb testing.TB, statements ...string) {
	tb.Helper()
	user := w.region.Root()
	user.User = w.User
	user.May(tb, statements...)
}

// Named returns the parameters that name the workload's user, issuer and subject.
func (w *WorkloadClient) Named(more ...string) Params {
	return With(Params{"UserName": w.User, "Issuer": w.Issuer, "Subject": w.Subject}, more...)
}

// As returns a copy of the workload whose tokens have the given subject.
func (w WorkloadClient) As(subject string) *WorkloadClient {
	w.Subject = subject
	return &w
}

// In returns a copy of the workload that sends its requests to another region.
func (w WorkloadClient) In(region *Harness) *WorkloadClient {
	w.region = region.Root()
	return &w
}

func (w *WorkloadClient) Token(tb testing.TB) string {
	tb.Helper()
	return w.Key.Sign(tb, oidctest.Claims(w.Subject, w.region.Clock.Now()), w.Claims)
}

func (w *WorkloadClient) ExchangeParams(token string, more ...string) Params {
	return With(Params{
		"Action":          protocol.ActionAssumeRoleWithOIDC,
		"Version":         protocol.STSVersion,
		"RoleArn":         protocol.RoleARN(Account, w.User),
		"RoleSessionName": "job-1",
		"OIDCToken":       token,
	}, more...)
}

func NewUnsignedRequest(p Params) *http.Request {
	r := httptest.NewRequest(http.MethodPost, "https://"+Host+"/", strings.NewReader(Query(p)))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return r
}

// Exchange calls AssumeRoleWithOIDC with a token, and requires the given error code. An empty code means success.
func (w *WorkloadClient) Exchange(tb testing.TB, code, token string, more ...string) Reply {
	tb.Helper()
	r := w.region.Serve(tb, w.region.Server, RequestStyle{}, NewUnsignedRequest(w.ExchangeParams(token, more...)))
	checkCode(tb, protocol.ActionAssumeRoleWithOIDC, r.Code)
	if r.Code != code {
		tb.Fatalf("the exchange returned %.300s; want the code %q", r.Raw, code)
	}
	return r
}

// NewSession exchanges a new OIDC token for temporary credentials, and returns a harness that signs with them.
func (w *WorkloadClient) NewSession(tb testing.TB, more ...string) *Harness {
	tb.Helper()
	return w.SessionOf(w.Exchange(tb, "", w.Token(tb), more...))
}

func (w *WorkloadClient) SessionOf(r Reply) *Harness {
	s := w.region.Root()
	s.User = w.User
	s.AccessKey = r.Text("Credentials.AccessKeyId")
	s.Secret = r.Text("Credentials.AccessKeySecret")
	s.SessionToken = r.Text("Credentials.SecurityToken")
	return s
}

// SigningIn returns a harness that signs its requests with the receiver's credentials, but sends them to the region or
// node of the given harness.
func (h *Harness) SigningIn(other *Harness) *Harness {
	s := other.Root()
	s.User = h.User
	s.AccessKey = h.AccessKey
	s.Secret = h.Secret
	s.SessionToken = h.SessionToken
	return s
}

// WantSession calls GetCallerIdentity with the harness's session, and requires the given error code. An empty code
// means that the session must be valid.
func (h *Harness) WantSession(tb testing.TB, code string) {
	tb.Helper()
	h.Fails(tb, code, "GetCallerIdentity", nil)
}
