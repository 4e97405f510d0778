package api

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
	"meridian/cluster/protocol"
	"meridian/store/storepb"
	"meridian/store/storetest/tier"
	"meridian/store/workload"
)

// A workload exchanges its OIDC token for a session, which needs no Raft write. The session must work with every
// signature method, also on a node that did not issue it, and have only its user's permissions.
func TestSessionWorksWithEverySignatureOnEveryNode(t *testing.T) {
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, podSubject)
	key := h.newKey(t)
	before := h.Applied()
	session := w.newSession(t)
	if h.Applied() != before {
		t.Error("the exchange has written to the log")
	}
	for _, node := range []*harness{session, session.onNewNode(t)} {
		for _, style := range requestStyles {
			if r := node.callWithStyle(t, style, "Encrypt", sealing(key)); r.code != "" {
				t.Errorf("%s: got %s, want success", style, r.raw)
			}
		}
		node.okAWS(t, "Encrypt", fields{"KeyId": key, "Plaintext": b64("x")})
		node.ok(t, "CreateKey", nil)
		node.fails(t, protocol.CodeNoPermission, "ListUsers", nil)
	}
	says(t, session.ok(t, "GetCallerIdentity", nil), ":user/"+w.user,
		`"Session":{"Name":"job-1","Issuer":"`+w.issuer+`","Subject":"`+podSubject+`"},"Expiration":"2026-11-24T09:00:00Z"`)
}

// The exchange of an OIDC token for a session must accept a trailing newline, an AWS role ARN, extra parameters, a GET
// request, and a token signed with RSA. The expected error code "" means success.
func TestExchangeAcceptsWhatSDKsSend(t *testing.T) {
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, podSubject)
	token := w.token(t)
	w.exchange(t, "", token+"\n")
	w.exchange(t, "", token, "RoleArn", protocol.AWSRoleARN("1", w.user))
	w.exchange(t, "", token, "OIDCProviderArn", protocol.ProviderARN(h.account, w.issuer), "Timestamp", "ignored")
	inURL := httptest.NewRequest(http.MethodGet, "https://"+testHost+"/?"+query(w.exchangeParams(token)), nil)
	w.sessionOf(h.send(t, h.server, requestStyle{}, inURL)).wantSession(t, "")

	rsaKey := oidctest.NewRSAKey(t, "rsa", 2048)
	h.ok(t, "UpdateIssuer", w.named("Keys", oidctest.KeySet(t, rsaKey)))
	w.key = rsaKey
	w.newSession(t).wantSession(t, "")
}

// Each case changes one parameter of a valid token exchange, or omits it ("-"). A request without TLS is rejected too.
func TestExchangeRejectsBadRequests(t *testing.T) {
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, podSubject)
	token := w.token(t)
	for code, changes := range map[string][][]string{
		protocol.CodeMissingParameter: {{"RoleArn", "-"}, {"OIDCToken", "-"}, {"RoleSessionName", "-"}},
		protocol.CodeInvalidParameter: {
			{"RoleArn", w.user},
			{"RoleArn", protocol.RoleARN(h.account, "a/b")},
			{"OIDCProviderArn", w.issuer},
			{"OIDCProviderArn", protocol.ProviderARN(h.account, "two words")},
			{"RoleSessionName", "two words"},
			{"RoleSessionName", strings.Repeat("s", 65)},
			{"DurationSeconds", "0"},
			{"DurationSeconds", "43201"},
		},
		protocol.CodeUnsupportedOperation: {{"Policy", document(allow("kms:Encrypt", "*"))}},
	} {
		for _, change := range changes {
			w.exchange(t, code, token, change...)
		}
	}
	withoutTLS := newRequest(http.MethodPost, query(w.exchangeParams(token)))
	says(t, h.send(t, h.server, requestStyle{}, withoutTLS), protocol.CodeUnsupportedOperation, "only over TLS")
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
	h := newHarness(t, Limits{})
	var log strings.Builder
	h = h.onNewNode(t, func(cfg *Config) { cfg.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	w := h.newWorkload(t, podSubject)
	// A second workload, whose issuer differs from the first's only in its name and its signing key.
	twin := h.newWorkload(t, podSubject)
	now := h.clock.now()
	good := w.token(t)
	changed := func(change func(*jwt.Claims)) string {
		claims := oidctest.Claims(podSubject, now)
		change(&claims)
		return w.key.Sign(t, claims)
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
		mac := hmac.New(sha256.New, []byte(oidctest.KeySet(t, w.key)))
		mac.Write([]byte(input))
		return mac.Sum(nil)
	}
	parts := strings.Split(good, ".")
	otherParts := strings.Split(w.as(otherSubject).token(t), ".")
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
		{"early", startingAt(now.Add(oidc.ClockSkew + time.Second)), exchangeDenied, "not valid yet", nil},
		{"no exp", changed(func(c *jwt.Claims) { c.Expiry = nil }), invalid, "no claim exp", nil},
		{"no sub", changed(func(c *jwt.Claims) { c.Subject = "" }), invalid, "claim sub", nil},
		{"unsigned", withAlgorithm(good, "none", func(string) []byte { return nil }), invalid, "not signed with", nil},
		{"HS256", withAlgorithm(good, "HS256", withPublicKey), invalid, "not signed with", nil},
		{"RS256 with an EC key", withAlgorithm(good, "RS256", withPublicKey), exchangeDenied, "signature", nil},
		{"no signature", parts[0] + "." + parts[1] + ".", exchangeDenied, "signature", nil},
		{"another signature", parts[0] + "." + parts[1] + "." + otherParts[2], exchangeDenied, "signature", nil},
		{"not a token", "a.b.c", invalid, "not a JSON Web Token", nil},
		{"another iss", changed(func(c *jwt.Claims) { c.Issuer += "/" }), exchangeDenied, "claim iss", nil},
		{"another audience", changed(func(c *jwt.Claims) { c.Audience = []string{"vault"} }), exchangeDenied, "audience", nil},
		{"no audience", changed(func(c *jwt.Claims) { c.Audience = nil }), exchangeDenied, "audience", nil},
		{"another subject", w.as(podSubject + "2").token(t), exchangeDenied, "but the user trusts", nil},
		{"another issuer's key", twin.token(t), exchangeDenied, "signature", nil},
		{
			"another issuer by name", twin.token(t), exchangeDenied, "unset " + protocol.EnvProviderARN,
			[]string{"OIDCProviderArn", protocol.ProviderARN(h.account, twin.issuer)},
		},
		{"unknown key", oidctest.NewKey(t, "new").Sign(t, oidctest.Claims(podSubject, now)), exchangeDenied, "no key with", nil},
		{"unknown user", good, exchangeDenied, "no user", []string{"RoleArn", protocol.RoleARN(h.account, "nobody")}},
		{"too long", ofSize(oidc.MaxTokenBytes + 1), invalid, "longer than", nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := w.exchange(t, tt.code, tt.token, tt.more...)
			seen := r.raw + h.lastAuditRecord(t, r).Raw + log.String()
			if tt.code != "" {
				explanation := h.ok(t, "ExplainRefusal", params{"Request": r.text("RequestId")})
				says(t, explanation, tt.reason)
				seen += explanation.raw
			}
			if tt.code == exchangeDenied && strings.Contains(r.raw, tt.reason) {
				t.Errorf("the response reveals the reason: %s", r.raw)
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
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, anyPod)
	session := w.newSession(t)
	session.wantSession(t, "") // the node now caches the session
	other := h.newWorkload(t, anyPod)
	otherTrust := h.ok(t, "ListUserTrusts", other.named()).list("Trusts", "Trust", "TrustId")[0]
	prefix, encoded, _ := strings.Cut(session.sessionToken, ".")
	altered := func(change func(*storepb.Session)) string {
		s := new(storepb.Session)
		message, err := base64.RawURLEncoding.DecodeString(encoded)
		if err != nil || proto.Unmarshal(message, s) != nil {
			t.Fatalf("cannot decode %s", session.sessionToken)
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
		altered(func(s *storepb.Session) { s.Subject = otherSubject }):           mismatch,
		altered(func(s *storepb.Session) { s.SessionsEndedMs++ }):                mismatch,
		altered(func(s *storepb.Session) { s.TrustId = otherTrust }):             mismatch,
		altered(func(s *storepb.Session) { s.TrustId = h.newUser(t).accessKey }): sessionEnded,
		w.newSession(t).sessionToken:                                             protocol.CodeInvalidSecurityToken,
		"mses2." + encoded:                                                       protocol.CodeInvalidSecurityToken,
		"":                                                                       protocol.CodeInvalidAccessKeyIdNotFound,
	} {
		forged := *session
		forged.sessionToken = token
		forged.wantSession(t, code)
	}
}

// A trust is a rule that lets a workload's OIDC tokens sign in as a user. It is stored among that user's access keys.
// Its id must not work for signing requests, and the API actions that manage access keys must not find it.
func TestTrustCannotBeUsedAsAnAccessKey(t *testing.T) {
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, podSubject)
	w.newSession(t).wantSession(t, "")
	id := h.ok(t, "ListUserTrusts", w.named()).list("Trusts", "Trust", "TrustId")[0]
	signer := h.root()
	signer.accessKey = id
	signer.wantSession(t, protocol.CodeInvalidAccessKeyIdNotFound)
	for _, action := range []string{"UpdateAccessKey", "DeleteAccessKey", "GetAccessKeyLastUsed"} {
		h.fails(t, protocol.CodeEntityNotExistUserAccessKey, action, w.named("UserAccessKeyId", id, "Status", "Active"))
	}
	says(t, h.ok(t, "ListAccessKeys", w.named()), `"AccessKey":[]`)
}

func TestSessionLastsAsLongAsTheTrustAllows(t *testing.T) {
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, podSubject)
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
		h.ok(t, "AddUserTrust", w.named("MaxSessionDuration", tt.allowed))
		session := w.newSession(t, "DurationSeconds", tt.requested)
		h.clock.advance(tt.want - time.Millisecond)
		session.wantSession(t, "")
		h.clock.advance(time.Millisecond)
		session.wantSession(t, sessionEnded)
		session.failsAWS(t, "ExpiredTokenException", "ListKeys", fields{})
	}
	h.fails(t, protocol.CodeInvalidParameter, "AddUserTrust", w.named("MaxSessionDuration", "43201"))
}

// A session's user has a policy that allows everything, but lacks the right "administer", which is granted separately.
// The session must not be able to create an access key, or let another OIDC subject sign in (AddUserTrust). Both would
// outlast the session.
func TestSessionCreatesNothingThatOutlastsIt(t *testing.T) {
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, podSubject)
	w.may(t, allow("*", "*"))
	session := w.newSession(t)
	session.fails(t, protocol.CodeInvalidParameter, "AddUserTrust", w.named("Subject", otherSubject))
	session.fails(t, protocol.CodeInvalidParameter, "CreateAccessKey", w.named("DurationSeconds", "900"))
}

// The audit records of a token exchange, and of the session's calls, must name the issuer, the subject and the session,
// but contain no credential.
func TestAuditLogNamesTheWorkload(t *testing.T) {
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, anyPod)
	key := h.newKey(t)
	h.clock.advance(time.Second)
	since := h.clock.now().Format(time.RFC3339)
	exchange := w.exchange(t, "", w.token(t))
	session := w.sessionOf(exchange)
	replies := []reply{exchange, session.ok(t, "Encrypt", sealing(key)), session.ok(t, "DisableKey", params{"KeyId": key})}
	var want []string
	for _, r := range replies {
		want = append(want, r.text("RequestId"))
		for _, record := range auditRecordsOf(t, h.server, r) {
			var got struct{ Issuer, Subject, Session string }
			err := json.Unmarshal([]byte(record.Raw), &got)
			if err != nil || got.Issuer != w.issuer || got.Subject != podSubject || got.Session != "job-1" {
				t.Errorf("the record is %s; want the issuer %s, the subject %s and the session job-1",
					record.Raw, w.issuer, podSubject)
			}
			if strings.Contains(record.Raw, session.sessionToken) || strings.Contains(record.Raw, session.secret) {
				t.Errorf("the record has a credential: %s", record.Raw)
			}
		}
	}

	// A search by issuer, subject or session finds exactly this workload's requests, and not those of a second workload.
	h.newWorkload(t, anyPod).as(otherSubject).newSession(t, "RoleSessionName", "job-2").ok(t, "ListKeys", nil)
	slices.Sort(want)
	for name, value := range map[string]string{"Issuer": w.issuer, "Subject": podSubject, "Session": "job-1"} {
		got := h.searches(t, params{"Since": since, name: value})
		slices.Sort(got)
		got = slices.Compact(got)
		if !slices.Equal(got, want) {
			t.Errorf("a search by %s finds %v, want %v", name, got, want)
		}
	}

	// A search by issuer or subject also finds the call that stops the user from trusting that subject.
	removal := h.ok(t, "RemoveUserTrust", w.named()).text("RequestId")
	for _, name := range []string{"Issuer", "Subject"} {
		if !slices.Contains(h.searches(t, params{"Since": since, name: w.named()[name]}), removal) {
			t.Errorf("a search by %s does not find the removal", name)
		}
	}
}

// The token exchange of AWS STS must return a session that works in the AWS API, and use AWS's error codes. A node
// without the AWS API must not serve it.
func TestAssumeRoleWithWebIdentity(t *testing.T) {
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, podSubject)
	send := func(h *harness, more ...string) reply {
		recorder := httptest.NewRecorder()
		h.server.ServeHTTP(recorder, newUnsignedRequest(with(params{
			"Action":           protocol.OperationAssumeRoleWithWebIdentity,
			"Version":          protocol.AWSSTSVersion,
			"RoleArn":          protocol.AWSRoleARN(h.account, w.user),
			"RoleSessionName":  "job-1",
			"WebIdentityToken": w.token(t) + "\n",
		}, more...)))
		body, err := readXML(recorder.Body.String())
		if err != nil {
			t.Fatalf("%s: %v", recorder.Body, err)
		}
		return reply{status: recorder.Code, raw: recorder.Body.String(), body: body}
	}
	const result = "AssumeRoleWithWebIdentityResult."
	r := send(h, "PolicyArns", "")
	says(t, r, fmt.Sprintf("<Arn>arn:aws:sts::%s:assumed-role/%s/job-1</Arn>", awsAccount, w.user),
		"<Expiration>2026-11-24T09:00:00Z</Expiration>", "<SubjectFromWebIdentityToken>"+podSubject+"<")
	session := h.root()
	session.accessKey = r.text(result + "Credentials.AccessKeyId")
	session.secret = r.text(result + "Credentials.SecretAccessKey")
	session.sessionToken = r.text(result + "Credentials.SessionToken")
	session.okAWS(t, "ListKeys", fields{})

	expired := w.key.Sign(t, oidctest.Claims(podSubject, h.clock.now().Add(-time.Hour)))
	for _, tt := range []struct{ code, param, value string }{
		{"AccessDenied", "WebIdentityToken", w.as(otherSubject).token(t)},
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
		if r := send(h, tt.param, tt.value); r.text("Error.Code") != tt.code || r.status != status {
			t.Errorf("%s: got %d %s, want %d %s", tt.param, r.status, r.raw, status, tt.code)
		}
	}
	if r := send(h.onNewNode(t, func(cfg *Config) { cfg.AWS = false })); r.status == http.StatusOK {
		t.Error("a node without the AWS API has exchanged the token")
	}
}

// A token exchange counts as an asymmetric operation in the user's rate limit. With a limit of one call per second, the
// second exchange is throttled.
func TestExchangeCountsAgainstTheUsersRate(t *testing.T) {
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, podSubject)
	h.ok(t, "RestrictUser", w.named("AsymmetricRate", "1"))
	w.newSession(t)
	w.exchange(t, protocol.CodeRejectedThrottling, w.token(t))
	h.clock.advance(time.Second)
	w.newSession(t)
}

// Two trusts of a user admit a token. The one that allows longer sessions applies, whichever was added first.
func TestTrustWithTheLongestSessionLimitApplies(t *testing.T) {
	tier.Slow(t)
	h := newHarness(t, Limits{})
	for _, seconds := range [][2]string{{"60", "600"}, {"600", "60"}} {
		w := h.newWorkload(t, podSubject)
		h.ok(t, "AddUserTrust", w.named("MaxSessionDuration", seconds[0]))
		h.ok(t, "AddUserTrust", w.named("Subject", anyPod, "MaxSessionDuration", seconds[1]))
		got := w.exchange(t, "", w.token(t)).text("Credentials.Expiration")
		if want := h.clock.now().Add(10 * time.Minute).Format(time.RFC3339); got != want {
			t.Errorf("with the limits %v, the session expires at %s, want %s", seconds, got, want)
		}
	}
}

// A rejected exchange has no access key, so its address is the operator's only lead to the caller.
func TestRejectedExchangeIsRememberedWithItsAddress(t *testing.T) {
	tier.Slow(t)
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, podSubject).as(otherSubject)
	id := w.exchange(t, exchangeDenied, w.token(t)).text("RequestId")
	text, err := h.server.activity.HandleQuery(t.Context(), []byte(`{"RequestID":"`+id+`"}`))
	if err != nil {
		t.Fatal(err)
	}
	var got access.ActivityResponse
	if err := json.Unmarshal(text, &got); err != nil {
		t.Fatal(err)
	}
	if want := newUnsignedRequest(nil).RemoteAddr; got.Refusal == nil || got.Refusal.Source != want {
		t.Errorf("the node remembers %s, want the source %s", text, want)
	}
}
