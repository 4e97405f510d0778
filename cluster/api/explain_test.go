package api

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
)

func (h *harness) explain(t *testing.T, refusal reply) reply {
	t.Helper()
	return h.ok(t, "ExplainRefusal", params{"Request": refusal.header.Get("X-Acs-Request-Id")})
}

func (r reply) has(t *testing.T, want params) {
	t.Helper()
	for path, text := range want {
		if r.text(path) != text {
			t.Errorf("%s is not %q in %s", path, text, r.raw)
		}
	}
}

func TestExplainRefusal(t *testing.T) {
	h := newHarness(t, Limits{})
	p := with(aliasFixture(true, false)(t, h), "Plaintext", "AA==")
	key, nearest, denying := p["KeyId"], allow("kms:Encrypt", "*", forApp("pay")), deny("kms:Encrypt", "*", whom("*"))
	p["KeyId"] = p["AliasName"]
	u := h.newUser(t, allow("kms:Decrypt", kmsARN+"key/"+absentKey), nearest).onNewNode(t)

	refusal := u.fails(t, forbidden, "Encrypt", p)
	if !strings.HasSuffix(refusal.text("Recommend"), "meridian explain "+refusal.text("RequestId")) || strings.Contains(refusal.raw, "pay") {
		t.Errorf("Encrypt returned %s; "+
			`want Recommend to end with "meridian explain "+refusal.text("RequestId") and the response not to `+
			`contain "pay"`, refusal.raw)
	}
	r := h.explain(t, refusal)
	r.has(t, params{
		"NodeId": "hz-2", "AccessKeyId": u.accessKey, "Principal": principal + "user/" + u.user, "Action": "Encrypt", "RefusedWith": forbidden, "Source": "192.0.2.1:1234",
		"Permission.Action": "kms:Encrypt", "Permission.Resource": kmsARN + "key/" + key, "Permission.Decision": "NotAllowed",
		"Permission.PolicyName": u.user, "Permission.Statement": nearest,
	})
	if !strings.Contains(r.raw, `"StatementNumber":2`) || !strings.Contains(r.raw, `["StringEquals kms:EncryptionContext:app"]`) {
		t.Errorf("explain() returned %s; want it to contain %q and %q",
			r.raw, `"StatementNumber":2`, `["StringEquals kms:EncryptionContext:app"]`)
	}
	h.setKeyPolicy(t, key, denying)
	byKey := u.fails(t, protocol.CodeAccessDeniedError, "Encrypt", with(p, "EncryptionContext", pay, "DryRun", "true"))
	h.explain(t, byKey).has(t, params{"Permission.Decision": "Denied", "Permission.PolicyName": "", "Permission.Statement": denying})
	h.explain(t, u.fails(t, forbidden, "ListDeletedKeys", nil)).has(t, params{"Permission.Decision": "RootOnly"})
	h.explain(t, u.try(t, "ExportDataKeys", moreFixtures["ExportDataKeys"](t, h))).has(t, params{"RefusedWith": forbidden, "Permission.Action": "kms:ExportDataKey"})

	// A statement is for who may read its policy; the refused user has no right to an explanation.
	u.fails(t, forbidden, "ExplainRefusal", params{"Request": refusal.text("RequestId")})
	reader := h.newUser(t, allow("ram:GetPolicy", "*"))
	reader.explain(t, refusal).has(t, params{"Permission.Statement": nearest})
	reader.explain(t, byKey).has(t, params{"Permission.Decision": "Denied", "Permission.Statement": ""})
	reader.may(t, allow("ram:GetPolicy kms:GetKeyPolicy", "*"), deny("*", ramARN+"policy/"+u.user))
	reader.explain(t, refusal).has(t, params{"Permission.PolicyName": u.user, "Permission.Statement": ""})
	reader.explain(t, byKey).has(t, params{"Permission.Statement": denying})
}

func TestLittleIsKeptOfARefusal(t *testing.T) {
	h := newHarness(t, Limits{})
	u, key := h.newUser(t), h.newKey(t)
	h.setKeyPolicy(t, key, allow("kms:*", "*", whom("user/"+u.user), when("StringEquals", "kms:tag/"+strings.Repeat("x", 30_000), "x")))
	r := u.fails(t, forbidden, "DescribeKey", params{"KeyId": key})
	if kept, err := h.server.activity.HandleQuery(t.Context(), []byte(`{"RequestID":"`+r.text("RequestId")+`"}`)); err != nil || len(kept) > 4<<10 {
		t.Errorf("%d bytes, %v; want at most %d and no error", len(kept), err, 4<<10)
	}
}

func TestWhichRefusalsAreKept(t *testing.T) {
	const canary = "Canary"
	h := newHarness(t, Limits{})
	u := h.newUser(t, allow("kms:Encrypt", "*", forApp("pay")))
	wrong, unknown := *u, *u
	wrong.secret = testSecret
	unknown.accessKey, _ = access.NewAccessKey()
	p := params{"KeyId": h.newKey(t), "Plaintext": canary, "EncryptionContext": `{"app":"` + canary + `"}`}
	late := u.request(requestStyles[0], "Encrypt", p)
	dated := h.clock.now()
	h.clock.advance(time.Hour)
	expired := u.send(t, u.server, requestStyles[0], late)
	h.explain(t, expired).has(t, params{"CallerTime": dated.Format(wire.TimeLayout), "Time": h.clock.now().Format(wire.TimeLayout)})
	for _, r := range []reply{
		expired, u.fails(t, forbidden, "Encrypt", p), u.fails(t, forbidden, "Encrypt", with(p, "KeyId", canary)),
		wrong.fails(t, protocol.CodeSignatureDoesNotMatch, "Encrypt", p), u.fails(t, protocol.CodeInvalidActionNotFound, canary, p),
	} {
		kept, err := h.server.activity.HandleQuery(t.Context(), []byte(`{"RequestID":"`+r.text("RequestId")+`"}`))
		if h.explain(t, r).has(t, params{"RefusedWith": r.code}); err != nil || strings.Contains(string(kept), canary) {
			t.Errorf("a parameter is kept: %s, %v", kept, err)
		}
	}
	p["EncryptionContext"] = pay
	for _, r := range []reply{
		u.ok(t, "Encrypt", p), u.fails(t, protocol.CodeDryRunOperationError, "Encrypt", with(p, "DryRun", "true")),
		unknown.fails(t, protocol.CodeInvalidAccessKeyIdNotFound, "Encrypt", p),
	} {
		h.fails(t, protocol.CodeForbiddenResourceNotFound, "ExplainRefusal", params{"Request": r.text("RequestId")})
	}
}

func TestLastUse(t *testing.T) {
	h := newHarness(t, Limits{})
	path := filepath.Join(t.TempDir(), "last-used")
	keeping := func(c *Config) { c.LastUsedFile = path }
	u := h.newUser(t).onNewNode(t, keeping)
	made := h.clock.now().Format(wire.TimeLayout)
	want := func(at string) {
		t.Helper()
		h.ok(t, "GetAccessKeyLastUsed", u.named()).has(t, params{"AccessKeyLastUsed.LastUsedDate": at, "AccessKeyLastUsed.KnownSince": made})
	}
	want("")
	h.clock.advance(time.Minute)
	used := h.clock.now().Format(wire.TimeLayout)
	request := u.request(requestStyles[0], "ListKeys", nil)
	u.send(t, u.server, requestStyles[0], cloneRequest(t, request)) // refused, but signed
	want(used)

	// Anybody can repeat a request, or claim an access key.
	h.clock.advance(time.Minute)
	u.send(t, u.server, requestStyles[0], request).has(t, params{"Code": protocol.CodeSignatureNonceUsed})
	u.secret = testSecret
	u.fails(t, protocol.CodeSignatureDoesNotMatch, "ListKeys", nil)
	want(used)
	if here, there := h.server.activity.LastUsed(testAccessKey), u.server.activity.LastUsed(testAccessKey); !here.Equal(h.clock.now()) || !there.IsZero() {
		t.Errorf("the root was last used at %v, and at %v on a node that it never asked", here, there)
	}

	u.server.Close()
	h.memories[access.Topic] = h.memories[access.Topic][:1]
	want("")
	u.onNewNode(t, keeping)
	want(used)
}
