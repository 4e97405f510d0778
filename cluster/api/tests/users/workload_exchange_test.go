package users_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"
	"google.golang.org/protobuf/proto"

	"meridian/cluster/access"
	"meridian/cluster/access/oidc"
	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
	"meridian/store/storetest/tier"
	"meridian/store/workload"
)

// A workload exchanges its OIDC token for a session, which needs no Raft write. The session must work with every
// signature method, also on a node that did not issue it, and have only its user's permissions.
func TestSessionWorksWithEverySignatureOnEveryNode(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.PodSubject)
	key := h.NewKey(t)
	before := h.Applied()
	session := w.NewSession(t)
	if h.Applied() != before {
		t.Error("the exchange has written to the log")
	}
	for _, node := range []*apitest.Harness{session, session.OnNewNode(t)} {
		for _, style := range apitest.RequestStyles {
			if r := node.CallWithStyle(t, style, "Encrypt", apitest.Sealing(key)); r.Code != "" {
				t.Errorf("%s: got %s, want success", style, r.Raw)
			}
		}
		node.OkAWS(t, "Encrypt", apitest.Fields{"KeyId": key, "Plaintext": apitest.B64("x")})
		node.OK(t, "CreateKey", nil)
		node.Fails(t, protocol.CodeNoPermission, "ListUsers", nil)
	}
	apitest.Says(t, session.OK(t, "GetCallerIdentity", nil), ":user/"+w.User,
		`"Session":{"Name":"job-1","Issuer":"`+w.Issuer+`","Subject":"`+apitest.PodSubject+`"},"Expiration":"2026-11-24T09:00:00Z"`)
}

// The exchange of an OIDC token for a session must accept a trailing newline, an AWS role ARN, extra parameters, a GET
// request, and a token signed with RSA. The expected error code "" means success.
func TestExchangeAcceptsWhatSDKsSend(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.PodSubject)
	token := w.Token(t)
	w.Exchange(t, "", token+"\n")
	w.Exchange(t, "", token, "RoleArn", protocol.AWSRoleARN("1", w.User))
	w.Exchange(t, "", token, "OIDCProviderArn", protocol.ProviderARN(h.Account, w.Issuer), "Timestamp", "ignored")
	inURL := httptest.NewRequest(http.MethodGet, "https://"+apitest.Host+"/?"+apitest.Query(w.ExchangeParams(token)), nil)
	w.SessionOf(h.Serve(t, h.Server, apitest.RequestStyle{}, inURL)).WantSession(t, "")

	rsaKey := oidctest.NewRSAKey(t, "rsa", 2048)
	h.OK(t, "UpdateIssuer", w.Named("Keys", oidctest.KeySet(t, rsaKey)))
	w.Key = rsaKey
	w.NewSession(t).WantSession(t, "")
}

// Each case changes one parameter of a valid token exchange, or omits it ("-"). A request without TLS is rejected too.
func TestExchangeRejectsBadRequests(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.PodSubject)
	token := w.Token(t)
	for code, changes := range map[string][][]string{
		protocol.CodeMissingParameter: {{"RoleArn", "-"}, {"OIDCToken", "-"}, {"RoleSessionName", "-"}},
		protocol.CodeInvalidParameter: {
			{"RoleArn", w.User},
			{"RoleArn", protocol.RoleARN(h.Account, "a/b")},
			{"OIDCProviderArn", w.Issuer},
			{"OIDCProviderArn", protocol.ProviderARN(h.Account, "two words")},
			{"RoleSessionName", "two words"},
			{"RoleSessionName", strings.Repeat("s", 65)},
			{"DurationSeconds", "0"},
			{"DurationSeconds", "43201"},
		},
		protocol.CodeUnsupportedOperation: {{"Policy", apitest.Document(apitest.Allow("kms:Encrypt", "*"))}},
	} {
		for _, change := range changes {
			w.Exchange(t, code, token, change...)
		}
	}
	withoutTLS := apitest.NewRequest(http.MethodPost, apitest.Query(w.ExchangeParams(token)))
	apitest.Says(t, h.Serve(t, h.Server, apitest.RequestStyle{}, withoutTLS), protocol.CodeUnsupportedOperation,
		"only over TLS")
}

// withAlgorithm replaces the header and the signature of a token.
func withAlgorithm(token, algorithm string, sign func(input string) []byte) string {
	encode := base64.RawURLEncoding.EncodeToString
	input := encode([]byte(`{"alg":"`+algorithm+`","kid":"first"}`)) + "." + strings.Split(token, ".")[1]
	return input + "." + encode(sign(input))
}

// Each case exchanges one OIDC token for a session. The first four are valid edge cases. If a token is denied, the
// response must not say why, but the action ExplainRefusal must. The token must never appear in a response, an audit
// record or the log.
func TestExchangeRejectsBadTokens(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	var log strings.Builder
	h = h.OnNewNode(t, func(cfg *api.Config) { cfg.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	w := h.NewWorkload(t, apitest.PodSubject)
	// A second workload, whose issuer differs from the first's only in its name and its signing key.
	twin := h.NewWorkload(t, apitest.PodSubject)
	now := h.Clock.Now()
	good := w.Token(t)
	changed := func(change func(*jwt.Claims)) string {
		claims := oidctest.Claims(apitest.PodSubject, now)
		change(&claims)
		return w.Key.Sign(t, claims)
	}
	expiringAt := func(at time.Time) string { return changed(func(c *jwt.Claims) { c.Expiry = jwt.NewNumericDate(at) }) }
	startingAt := func(at time.Time) string {
		return changed(func(c *jwt.Claims) { c.NotBefore = jwt.NewNumericDate(at) })
	}
	// ofSize returns a token of the given size, or one byte longer if Base64 cannot have that size.
	ofSize := func(size int) string {
		for padding := (size-len(good))*3/4 - 16; ; padding++ {
			if token := changed(func(c *jwt.Claims) { c.ID = strings.Repeat("x", padding) }); len(token) >= size {
				return token
			}
		}
	}
	// withPublicKey signs with HMAC, using the issuer's public keys as the secret, as in an algorithm confusion attack.
	withPublicKey := func(input string) []byte {
		mac := hmac.New(sha256.New, []byte(oidctest.KeySet(t, w.Key)))
		mac.Write([]byte(input))
		return mac.Sum(nil)
	}
	parts := strings.Split(good, ".")
	otherParts := strings.Split(w.As(apitest.OtherSubject).Token(t), ".")
	const invalid = protocol.CodeOIDCTokenInvalid
	for _, tt := range []struct {
		name, token string
		code        string // empty if the token is accepted
		reason      string // the text that ExplainRefusal must show
		more        []string
	}{
		{name: "expired within the skew", token: expiringAt(now.Add(-oidc.ClockSkew))},
		{name: "early within the skew", token: startingAt(now.Add(oidc.ClockSkew))},
		{name: "at the size limit", token: ofSize(oidc.MaxTokenBytes - 1)},
		{name: "several audiences", token: changed(func(c *jwt.Claims) { c.Audience = append(c.Audience, "vault") })},
		{"expired", expiringAt(now.Add(-oidc.ClockSkew - time.Second)), protocol.CodeOIDCTokenExpired, "has expired", nil},
		{"early", startingAt(now.Add(oidc.ClockSkew + time.Second)), apitest.ExchangeDenied, "not valid yet", nil},
		{"no exp", changed(func(c *jwt.Claims) { c.Expiry = nil }), invalid, "no claim exp", nil},
		{"no sub", changed(func(c *jwt.Claims) { c.Subject = "" }), invalid, "claim sub", nil},
		{"unsigned", withAlgorithm(good, "none", func(string) []byte { return nil }), invalid, "not signed with", nil},
		{"HS256", withAlgorithm(good, "HS256", withPublicKey), invalid, "not signed with", nil},
		{"RS256 with an EC key", withAlgorithm(good, "RS256", withPublicKey), apitest.ExchangeDenied, "signature", nil},
		{"no signature", parts[0] + "." + parts[1] + ".", apitest.ExchangeDenied, "signature", nil},
		{"another signature", parts[0] + "." + parts[1] + "." + otherParts[2], apitest.ExchangeDenied, "signature", nil},
		{"not a token", "a.b.c", invalid, "not a JSON Web Token", nil},
		{"another iss", changed(func(c *jwt.Claims) { c.Issuer += "/" }), apitest.ExchangeDenied, "claim iss", nil},
		{"another audience", changed(func(c *jwt.Claims) { c.Audience = []string{"vault"} }), apitest.ExchangeDenied,
			"audience", nil},
		{"no audience", changed(func(c *jwt.Claims) { c.Audience = nil }), apitest.ExchangeDenied, "audience", nil},
		{"another subject", w.As(apitest.PodSubject + "2").Token(t), apitest.ExchangeDenied, "but the user trusts", nil},
		{"another issuer's key", twin.Token(t), apitest.ExchangeDenied, "signature", nil},
		{
			"another issuer by name", twin.Token(t), apitest.ExchangeDenied, "unset " + protocol.EnvProviderARN,
			[]string{"OIDCProviderArn", protocol.ProviderARN(h.Account, twin.Issuer)},
		},
		{"unknown key", oidctest.NewKey(t, "new").Sign(t, oidctest.Claims(apitest.PodSubject, now)),
			apitest.ExchangeDenied, "no key with", nil},
		{"unknown user", good, apitest.ExchangeDenied, "no user",
			[]string{"RoleArn", protocol.RoleARN(h.Account, "nobody")}},
		{"too long", ofSize(oidc.MaxTokenBytes + 1), invalid, "longer than", nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := w.Exchange(t, tt.code, tt.token, tt.more...)
			seen := r.Raw + h.LastAuditRecord(t, r).Raw + log.String()
			if tt.code != "" {
				explanation := h.OK(t, "ExplainRefusal", params{"Request": r.Text("RequestId")})
				apitest.Says(t, explanation, tt.reason)
				seen += explanation.Raw
			}
			if tt.code == apitest.ExchangeDenied && strings.Contains(r.Raw, tt.reason) {
				t.Errorf("the response reveals the reason: %s", r.Raw)
			}
			if claims := strings.Split(tt.token, ".")[1]; len(claims) > 1 && strings.Contains(seen, claims) {
				t.Errorf("the token appears in %s", seen)
			}
		})
	}
}

// A request is signed with a genuine session's secret, but its session token has an altered field, belongs to another
// session, has an unknown format version ("mses2."), or is missing. Only the unaltered token works.
func TestAlteredSessionIsRejected(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.AnyPod)
	session := w.NewSession(t)
	session.WantSession(t, "") // the node now caches the session
	other := h.NewWorkload(t, apitest.AnyPod)
	otherTrust := h.OK(t, "ListUserTrusts", other.Named()).List("Trusts", "Trust", "TrustId")[0]
	prefix, encoded, _ := strings.Cut(session.SessionToken, ".")
	altered := func(change func(*storepb.Session)) string {
		s := new(storepb.Session)
		message, err := base64.RawURLEncoding.DecodeString(encoded)
		if err != nil || proto.Unmarshal(message, s) != nil {
			t.Fatalf("cannot decode %s", session.SessionToken)
		}
		change(s)
		if message, err = proto.Marshal(s); err != nil {
			t.Fatal(err)
		}
		return prefix + "." + base64.RawURLEncoding.EncodeToString(message)
	}
	const mismatch = protocol.CodeSignatureDoesNotMatch
	for token, code := range map[string]string{
		altered(func(*storepb.Session) {}):                                       "",
		altered(func(s *storepb.Session) { s.ExpiresMs++ }):                      mismatch,
		altered(func(s *storepb.Session) { s.Subject = apitest.OtherSubject }):   mismatch,
		altered(func(s *storepb.Session) { s.SessionsEndedMs++ }):                mismatch,
		altered(func(s *storepb.Session) { s.TrustId = otherTrust }):             mismatch,
		altered(func(s *storepb.Session) { s.TrustId = h.NewUser(t).AccessKey }): apitest.SessionEnded,
		w.NewSession(t).SessionToken:                                             protocol.CodeInvalidSecurityToken,
		"mses2." + encoded:                                                       protocol.CodeInvalidSecurityToken,
		"":                                                                       protocol.CodeInvalidAccessKeyIdNotFound,
	} {
		forged := *session
		forged.SessionToken = token
		forged.WantSession(t, code)
	}
}

// A trust is a rule that lets a workload's OIDC tokens sign in as a user. It is stored among that user's access keys.
// Its id must not work for signing requests, and the API actions that manage access keys must not find it.
func TestTrustCannotBeUsedAsAnAccessKey(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.PodSubject)
	w.NewSession(t).WantSession(t, "")
	id := h.OK(t, "ListUserTrusts", w.Named()).List("Trusts", "Trust", "TrustId")[0]
	signer := h.Root()
	signer.AccessKey = id
	signer.WantSession(t, protocol.CodeInvalidAccessKeyIdNotFound)
	for _, action := range []string{"UpdateAccessKey", "DeleteAccessKey", "GetAccessKeyLastUsed"} {
		h.Fails(t, protocol.CodeEntityNotExistUserAccessKey, action, w.Named("UserAccessKeyId", id, "Status", "Active"))
	}
	apitest.Says(t, h.OK(t, "ListAccessKeys", w.Named()), `"AccessKey":[]`)
}

func TestSessionLastsAsLongAsTheTrustAllows(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.PodSubject)
	for _, tt := range []struct {
		// The longest session that the user allows, and the duration that the caller requests. Both are in seconds, and "-"
		// omits the parameter.
		allowed, requested string
		want               time.Duration
	}{
		{"-", "-", time.Hour},
		{"-", "43200", time.Hour},
		{"-", "1", time.Second},
		{"43200", "43200", workload.MaxSession},
		{"-", "7200", 2 * time.Hour}, // the maximum is omitted, so the previous case's maximum stays in force
		{"900", "-", 15 * time.Minute},
	} {
		h.OK(t, "AddUserTrust", w.Named("MaxSessionDuration", tt.allowed))
		session := w.NewSession(t, "DurationSeconds", tt.requested)
		h.Clock.Advance(tt.want - time.Millisecond)
		session.WantSession(t, "")
		h.Clock.Advance(time.Millisecond)
		session.WantSession(t, apitest.SessionEnded)
		session.FailsAWS(t, "ExpiredTokenException", "ListKeys", apitest.Fields{})
	}
	h.Fails(t, protocol.CodeInvalidParameter, "AddUserTrust", w.Named("MaxSessionDuration", "43201"))
}

// A session's user has a policy that allows everything, but lacks the right "administer", which is granted separately.
// The session must not be able to create an access key, or let another OIDC subject sign in (AddUserTrust). Both would
// outlast the session.
func TestSessionCreatesNothingThatOutlastsIt(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.PodSubject)
	w.May(t, apitest.Allow("*", "*"))
	session := w.NewSession(t)
	session.Fails(t, protocol.CodeInvalidParameter, "AddUserTrust", w.Named("Subject", apitest.OtherSubject))
	session.Fails(t, protocol.CodeInvalidParameter, "CreateAccessKey", w.Named("DurationSeconds", "900"))
}

// The audit records of a token exchange, and of the session's calls, must name the issuer, the subject and the session,
// but contain no credential.
func TestAuditLogNamesTheWorkload(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.AnyPod)
	key := h.NewKey(t)
	h.Clock.Advance(time.Second)
	since := h.Clock.Now().Format(time.RFC3339)
	exchange := w.Exchange(t, "", w.Token(t))
	session := w.SessionOf(exchange)
	replies := []apitest.Reply{exchange, session.OK(t, "Encrypt", apitest.Sealing(key)),
		session.OK(t, "DisableKey", params{"KeyId": key})}
	var want []string
	for _, r := range replies {
		want = append(want, r.Text("RequestId"))
		for _, record := range apitest.AuditRecordsOf(t, h.Server, r) {
			var got struct{ Issuer, Subject, Session string }
			err := json.Unmarshal([]byte(record.Raw), &got)
			if err != nil || got.Issuer != w.Issuer || got.Subject != apitest.PodSubject || got.Session != "job-1" {
				t.Errorf("the record is %s; want the issuer %s, the subject %s and the session job-1",
					record.Raw, w.Issuer, apitest.PodSubject)
			}
			if strings.Contains(record.Raw, session.SessionToken) || strings.Contains(record.Raw, session.Secret) {
				t.Errorf("the record has a credential: %s", record.Raw)
			}
		}
	}

	// A search by issuer, subject or session finds exactly this workload's requests, and not those of a second workload.
	h.NewWorkload(t, apitest.AnyPod).As(apitest.OtherSubject).NewSession(t, "RoleSessionName", "job-2").OK(t,
		"ListKeys", nil)
	slices.Sort(want)
	for name, value := range map[string]string{"Issuer": w.Issuer, "Subject": apitest.PodSubject, "Session": "job-1"} {
		got := h.Searches(t, params{"Since": since, name: value})
		slices.Sort(got)
		got = slices.Compact(got)
		if !slices.Equal(got, want) {
			t.Errorf("a search by %s finds %v, want %v", name, got, want)
		}
	}

	// A search by issuer or subject also finds the call that stops the user from trusting that subject.
	removal := h.OK(t, "RemoveUserTrust", w.Named()).Text("RequestId")
	for _, name := range []string{"Issuer", "Subject"} {
		if !slices.Contains(h.Searches(t, params{"Since": since, name: w.Named()[name]}), removal) {
			t.Errorf("a search by %s does not find the removal", name)
		}
	}
}

// The token exchange of AWS STS must return a session that works in the AWS API, and use AWS's error codes. A node
// without the AWS API must not serve it.
func TestAssumeRoleWithWebIdentity(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.PodSubject)
	send := func(h *apitest.Harness, more ...string) apitest.Reply {
		recorder := httptest.NewRecorder()
		h.Server.ServeHTTP(recorder, apitest.NewUnsignedRequest(apitest.With(params{
			"Action":           protocol.OperationAssumeRoleWithWebIdentity,
			"Version":          protocol.AWSSTSVersion,
			"RoleArn":          protocol.AWSRoleARN(h.Account, w.User),
			"RoleSessionName":  "job-1",
			"WebIdentityToken": w.Token(t) + "\n",
		}, more...)))
		body, err := apitest.ReadXML(recorder.Body.String())
		if err != nil {
			t.Fatalf("%s: %v", recorder.Body, err)
		}
		return apitest.Reply{Status: recorder.Code, Raw: recorder.Body.String(), Body: body}
	}
	const result = "AssumeRoleWithWebIdentityResult."
	r := send(h, "PolicyArns", "")
	apitest.Says(t, r, fmt.Sprintf("<Arn>arn:aws:sts::%s:assumed-role/%s/job-1</Arn>", apitest.AWSAccount, w.User),
		"<Expiration>2026-11-24T09:00:00Z</Expiration>", "<SubjectFromWebIdentityToken>"+apitest.PodSubject+"<")
	session := h.Root()
	session.AccessKey = r.Text(result + "Credentials.AccessKeyId")
	session.Secret = r.Text(result + "Credentials.SecretAccessKey")
	session.SessionToken = r.Text(result + "Credentials.SessionToken")
	session.OkAWS(t, "ListKeys", apitest.Fields{})

	expired := w.Key.Sign(t, oidctest.Claims(apitest.PodSubject, h.Clock.Now().Add(-time.Hour)))
	for _, tt := range []struct{ code, param, value string }{
		{"AccessDenied", "WebIdentityToken", w.As(apitest.OtherSubject).Token(t)},
		{"ExpiredTokenException", "WebIdentityToken", expired},
		{"InvalidIdentityToken", "WebIdentityToken", "text"},
		{"ValidationError", "WebIdentityToken", "-"},
		{"ValidationError", "RoleArn", "text"},
		{"UnsupportedOperationException", "Policy", "{}"},
		{"UnsupportedOperationException", "PolicyArns.member.1.arn", "arn:aws:iam::aws:policy/ReadOnlyAccess"},
	} {
		status := http.StatusBadRequest
		if tt.code == "AccessDenied" {
			status = http.StatusForbidden
		}
		if r := send(h, tt.param, tt.value); r.Text("Error.Code") != tt.code || r.Status != status {
			t.Errorf("%s: got %d %s, want %d %s", tt.param, r.Status, r.Raw, status, tt.code)
		}
	}
	if r := send(h.OnNewNode(t, func(cfg *api.Config) { cfg.AWS = false })); r.Status == http.StatusOK {
		t.Error("a node without the AWS API has exchanged the token")
	}
}

// A token exchange counts as an asymmetric operation in the user's rate limit. With a limit of one call per second, the
// second exchange is throttled.
func TestExchangeCountsAgainstTheUsersRate(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.PodSubject)
	h.OK(t, "RestrictUser", w.Named("AsymmetricRate", "1"))
	w.NewSession(t)
	w.Exchange(t, protocol.CodeRejectedThrottling, w.Token(t))
	h.Clock.Advance(time.Second)
	w.NewSession(t)
}

// Two trusts of a user admit a token. The one that allows longer sessions applies, whichever was added first.
func TestTrustWithTheLongestSessionLimitApplies(t *testing.T) {
	tier.Slow(t)
	h := apitest.NewHarness(t, api.Limits{})
	for _, seconds := range [][2]string{{"60", "600"}, {"600", "60"}} {
		w := h.NewWorkload(t, apitest.PodSubject)
		h.OK(t, "AddUserTrust", w.Named("MaxSessionDuration", seconds[0]))
		h.OK(t, "AddUserTrust", w.Named("Subject", apitest.AnyPod, "MaxSessionDuration", seconds[1]))
		got := w.Exchange(t, "", w.Token(t)).Text("Credentials.Expiration")
		if want := h.Clock.Now().Add(10 * time.Minute).Format(time.RFC3339); got != want {
			t.Errorf("with the limits %v, the session expires at %s, want %s", seconds, got, want)
		}
	}
}

// A rejected exchange has no access key, so its address is the operator's only lead to the caller.
func TestRejectedExchangeIsRememberedWithItsAddress(t *testing.T) {
	tier.Slow(t)
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.PodSubject).As(apitest.OtherSubject)
	id := w.Exchange(t, apitest.ExchangeDenied, w.Token(t)).Text("RequestId")
	text, err := h.Server.Parts().Activity.HandleQuery(t.Context(), []byte(`{"RequestID":"`+id+`"}`))
	if err != nil {
		t.Fatal(err)
	}
	var got access.ActivityResponse
	if err := json.Unmarshal(text, &got); err != nil {
		t.Fatal(err)
	}
	if want := apitest.NewUnsignedRequest(nil).RemoteAddr; got.Refusal == nil || got.Refusal.Source != want {
		t.Errorf("the node remembers %s, want the source %s", text, want)
	}
}
