package api

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/protocol"
)

const (
	podSubject   = "system:serviceaccount:shop:orders"
	otherSubject = "system:serviceaccount:shop:billing"
	anyPod       = "system:serviceaccount:shop:*"

	exchangeDenied = protocol.CodeExchangeDenied
	sessionEnded   = protocol.CodeInvalidSecurityTokenExpired
)

// workloadClient is a client that signs in with an OIDC token instead of an access key. It exchanges the token for a session,
// that is, for temporary credentials of a Meridian user. That user is configured to accept tokens from the workload's
// issuer.
type workloadClient struct {
	region       *harness // a harness that signs its requests as the root user
	user, issuer string
	key          *oidctest.Key
	subject      string // the subject of the workload's tokens
	claims       string // a JSON object with further claims for those tokens, or empty
}

// addIssuer adds an issuer with one key, and returns its name.
func (h *harness) addIssuer(tb testing.TB, key *oidctest.Key) string {
	tb.Helper()
	name := freshName()
	h.root().ok(tb, "CreateIssuer", issuerParams(name, "Keys", oidctest.KeySet(tb, key)))
	return name
}

func issuerParams(name string, more ...string) params {
	return with(params{"IssuerName": name, "IssuerUrl": oidctest.URL, "Audiences": oidctest.Audience}, more...)
}

// newWorkload creates an OIDC issuer and a user that may use all keys. Tokens may sign in as that user if their subject
// matches the given pattern. newWorkload returns a workload whose tokens have the subject podSubject.
func (h *harness) newWorkload(tb testing.TB, pattern string) *workloadClient {
	tb.Helper()
	w := &workloadClient{region: h.root(), user: freshName(), key: oidctest.NewKey(tb, "first"), subject: podSubject}
	w.issuer = h.addIssuer(tb, w.key)
	w.region.ok(tb, "CreateUser", params{"UserName": w.user})
	w.may(tb, allow("kms:*", "*"))
	w.region.ok(tb, "AddUserTrust", w.named("Subject", pattern))
	return w
}

func (w *workloadClient) may(tb testing.TB, statements ...string) {
	tb.Helper()
	user := w.region.root()
	user.user = w.user
	user.may(tb, statements...)
}

// named returns the parameters that name the workload's user, issuer and subject.
func (w *workloadClient) named(more ...string) params {
	return with(params{"UserName": w.user, "Issuer": w.issuer, "Subject": w.subject}, more...)
}

// as returns a copy of the workload whose tokens have the given subject.
func (w workloadClient) as(subject string) *workloadClient {
	w.subject = subject
	return &w
}

// in returns a copy of the workload that sends its requests to another region.
func (w workloadClient) in(region *harness) *workloadClient {
	w.region = region.root()
	return &w
}

func (w *workloadClient) token(tb testing.TB) string {
	tb.Helper()
	return w.key.Sign(tb, oidctest.Claims(w.subject, w.region.clock.now()), w.claims)
}

func (w *workloadClient) exchangeParams(token string, more ...string) params {
	return with(params{
		"Action":          protocol.ActionAssumeRoleWithOIDC,
		"Version":         protocol.STSVersion,
		"RoleArn":         protocol.RoleARN(testAccount, w.user),
		"RoleSessionName": "job-1",
		"OIDCToken":       token,
	}, more...)
}

func newUnsignedRequest(p params) *http.Request {
	r := httptest.NewRequest(http.MethodPost, "https://"+testHost+"/", strings.NewReader(query(p)))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return r
}

// exchange calls AssumeRoleWithOIDC with a token, and requires the given error code. An empty code means success.
func (w *workloadClient) exchange(tb testing.TB, code, token string, more ...string) reply {
	tb.Helper()
	r := w.region.send(tb, w.region.server, requestStyle{}, newUnsignedRequest(w.exchangeParams(token, more...)))
	checkCode(tb, protocol.ActionAssumeRoleWithOIDC, r.code)
	if r.code != code {
		tb.Fatalf("the exchange returned %.300s; want the code %q", r.raw, code)
	}
	return r
}

// newSession exchanges a new OIDC token for temporary credentials, and returns a harness that signs with them.
func (w *workloadClient) newSession(tb testing.TB, more ...string) *harness {
	tb.Helper()
	return w.sessionOf(w.exchange(tb, "", w.token(tb), more...))
}

func (w *workloadClient) sessionOf(r reply) *harness {
	s := w.region.root()
	s.user = w.user
	s.accessKey = r.text("Credentials.AccessKeyId")
	s.secret = r.text("Credentials.AccessKeySecret")
	s.sessionToken = r.text("Credentials.SecurityToken")
	return s
}

// signingIn returns a harness that signs its requests with the receiver's credentials, but sends them to the region or
// node of the given harness.
func (h *harness) signingIn(other *harness) *harness {
	s := other.root()
	s.user = h.user
	s.accessKey = h.accessKey
	s.secret = h.secret
	s.sessionToken = h.sessionToken
	return s
}

// wantSession calls GetCallerIdentity with the harness's session, and requires the given error code. An empty code
// means that the session must be valid.
func (h *harness) wantSession(tb testing.TB, code string) {
	tb.Helper()
	h.fails(tb, code, "GetCallerIdentity", nil)
}
