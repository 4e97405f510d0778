package api

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
)

// explain calls ExplainRefusal for a rejected request.
func (h *harness) explain(t *testing.T, rejection reply) reply {
	t.Helper()
	return h.ok(t, "ExplainRefusal", params{"Request": rejection.header.Get("X-Acs-Request-Id")})
}

// has requires that the response has these string fields, by their dotted paths.
func (r reply) has(t *testing.T, want params) {
	t.Helper()
	for path, text := range want {
		if got := r.text(path); got != text {
			t.Errorf("%s is %q, want %q, in %s", path, got, text, r.raw)
		}
	}
}

// A denial reveals nothing about policies. ExplainRefusal shows an administrator the statement that denied the request,
// or the one that came closest to allowing it, even if another node served the request.
func TestExplainRefusalNamesTheDecidingStatement(t *testing.T) {
	h := newHarness(t, Limits{})
	p := with(aliasFixture(true, false)(t, h), "Plaintext", "AA==")
	key := p["KeyId"]
	nearest := allow("kms:Encrypt", "*", forApp("pay"))
	denying := deny("kms:Encrypt", "*", whom("*"))
	p["KeyId"] = p["AliasName"]
	u := h.newUser(t, allow("kms:Decrypt", kmsARN+"key/"+absentKey), nearest).onNewNode(t)

	// The user may encrypt only with the context app=pay, and sends no context. The denial does not mention "pay".
	denial := u.fails(t, forbidden, "Encrypt", p)
	if want := "meridian explain " + denial.text("RequestId"); !strings.HasSuffix(denial.text("Recommend"), want) {
		t.Errorf("the denial recommends %q; want it to end with %q", denial.text("Recommend"), want)
	}
	denial.omits(t, "pay")

	// The user's call went to a second node, but root asks the first node for the explanation. The explanation must
	// name the user's second policy statement, and the condition in it that was not met.
	r := h.explain(t, denial)
	r.has(t, params{
		"NodeId":                "hz-2",
		"AccessKeyId":           u.accessKey,
		"Principal":             principal + "user/" + u.user,
		"Action":                "Encrypt",
		"RefusedWith":           forbidden,
		"Source":                "192.0.2.1:1234",
		"Permission.Action":     "kms:Encrypt",
		"Permission.Resource":   kmsARN + "key/" + key,
		"Permission.Decision":   "NotAllowed",
		"Permission.PolicyName": u.user,
		"Permission.Statement":  nearest,
	})
	says(t, r, `"StatementNumber":2`, `["StringEquals kms:EncryptionContext:app"]`)

	// The user now sends the right context, but the key's policy has a Deny. The explanation must name that Deny.
	h.setKeyPolicy(t, key, denying)
	byKeyPolicy := u.fails(t, protocol.CodeAccessDeniedError, "Encrypt", with(p, "EncryptionContext", pay, "DryRun", "true"))
	h.explain(t, byKeyPolicy).has(t, params{"Permission.Decision": "Denied", "Permission.PolicyName": "", "Permission.Statement": denying})

	// Denials of an action that is reserved for root, and of a row in a migration batch, are explained too.
	h.explain(t, u.fails(t, forbidden, "ListDeletedKeys", nil)).has(t, params{"Permission.Decision": "RootOnly"})
	h.explain(t, u.try(t, "ExportDataKeys", moreFixtures["ExportDataKeys"](t, h))).has(t, params{
		"RefusedWith":       forbidden,
		"Permission.Action": "kms:ExportDataKey",
	})

	// The denied user may not call ExplainRefusal. Other callers see the deciding statement only if they may read the
	// policy that contains it.
	u.fails(t, forbidden, "ExplainRefusal", params{"Request": denial.text("RequestId")})
	reader := h.newUser(t, allow("ram:GetPolicy", "*"))
	reader.explain(t, denial).has(t, params{"Permission.Statement": nearest})
	reader.explain(t, byKeyPolicy).has(t, params{"Permission.Decision": "Denied", "Permission.Statement": ""})
	reader.may(t, allow("ram:GetPolicy kms:GetKeyPolicy", "*"), deny("*", ramARN+"policy/"+u.user))
	reader.explain(t, denial).has(t, params{"Permission.PolicyName": u.user, "Permission.Statement": ""})
	reader.explain(t, byKeyPolicy).has(t, params{"Permission.Statement": denying})
}

// A node keeps each denial in memory for ExplainRefusal. Here the relevant statement has a condition of 30,000 bytes,
// but the stored denial must not exceed 4 KiB.
func TestStoredDenialIsSmallEvenForAHugePolicy(t *testing.T) {
	h := newHarness(t, Limits{})
	u, key := h.newUser(t), h.newKey(t)
	h.setKeyPolicy(t, key, allow("kms:*", "*", whom("user/"+u.user), when("StringEquals", "kms:tag/"+strings.Repeat("x", 30_000), "x")))
	r := u.fails(t, forbidden, "DescribeKey", params{"KeyId": key})
	kept, err := h.server.activity.HandleQuery(t.Context(), []byte(`{"RequestID":"`+r.text("RequestId")+`"}`))
	if err != nil || len(kept) > 4<<10 {
		t.Errorf("the stored denial has %d bytes, and the error is %v; want at most %d bytes", len(kept), err, 4<<10)
	}
}

// For ExplainRefusal, a node remembers the rejected requests of known access keys, but none of their parameters. It
// does not remember successful calls, successful dry runs, or calls with unknown access keys.
func TestWhichRejectionsCanBeExplained(t *testing.T) {
	const canary = "Canary"
	h := newHarness(t, Limits{})
	u := h.newUser(t, allow("kms:Encrypt", "*", forApp("pay")))
	wrongSecret, unknown := *u, *u
	wrongSecret.secret = testSecret
	unknown.accessKey, _ = access.NewAccessKey()
	p := params{"KeyId": h.newKey(t), "Plaintext": canary, "EncryptionContext": `{"app":"` + canary + `"}`}

	// This request arrives an hour after it was signed. Its explanation shows both times.
	late := u.request(requestStyles[0], "Encrypt", p)
	dated := h.clock.now()
	h.clock.advance(time.Hour)
	expired := u.send(t, u.server, requestStyles[0], late)
	h.explain(t, expired).has(t, params{"CallerTime": dated.Format(wire.TimeLayout), "Time": h.clock.now().Format(wire.TimeLayout)})

	// ExplainRefusal must know these rejections. Each request has the marker text "Canary" in its parameters or as its
	// action, and the node must not store that text.
	for _, r := range []reply{
		expired, u.fails(t, forbidden, "Encrypt", p), u.fails(t, forbidden, "Encrypt", with(p, "KeyId", canary)),
		wrongSecret.fails(t, protocol.CodeSignatureDoesNotMatch, "Encrypt", p), u.fails(t, protocol.CodeInvalidActionNotFound, canary, p),
	} {
		kept, err := h.server.activity.HandleQuery(t.Context(), []byte(`{"RequestID":"`+r.text("RequestId")+`"}`))
		h.explain(t, r).has(t, params{"RefusedWith": r.code})
		if err != nil || strings.Contains(string(kept), canary) {
			t.Errorf("the stored rejection is %s, and the error is %v; want no parameter of the request in it", kept, err)
		}
	}

	// ExplainRefusal has no record of a successful call, a successful dry run, or a call with an unknown access key. The
	// context app=pay makes the first two succeed.
	p["EncryptionContext"] = pay
	for _, r := range []reply{
		u.ok(t, "Encrypt", p), u.fails(t, protocol.CodeDryRunOperationError, "Encrypt", with(p, "DryRun", "true")),
		unknown.fails(t, protocol.CodeInvalidAccessKeyIdNotFound, "Encrypt", p),
	} {
		h.fails(t, protocol.CodeForbiddenResourceNotFound, "ExplainRefusal", params{"Request": r.text("RequestId")})
	}
}

func TestLastUseOfAnAccessKeyCountsOnlyAuthenticatedRequestsAndSurvivesARestart(t *testing.T) {
	h := newHarness(t, Limits{})
	path := filepath.Join(t.TempDir(), "last-used")
	withFile := func(c *Config) { c.LastUsedFile = path }
	u := h.newUser(t).onNewNode(t, withFile)
	created := h.clock.now().Format(wire.TimeLayout)
	wantLastUse := func(at string) {
		t.Helper()
		h.ok(t, "GetAccessKeyLastUsed", u.named()).has(t, params{
			"AccessKeyLastUsed.LastUsedDate": at,
			"AccessKeyLastUsed.KnownSince":   created,
		})
	}
	wantLastUse("")
	h.clock.advance(time.Minute)
	used := h.clock.now().Format(wire.TimeLayout)
	request := u.request(requestStyles[0], "ListKeys", nil)
	u.send(t, u.server, requestStyles[0], cloneRequest(t, request)) // denied, but authenticated
	wantLastUse(used)

	// A replayed request, or one with a wrong signature, does not count as a use of the access key. An attacker can
	// send those without knowing the secret.
	h.clock.advance(time.Minute)
	u.send(t, u.server, requestStyles[0], request).has(t, params{"Code": protocol.CodeSignatureNonceUsed})
	u.secret = testSecret
	u.fails(t, protocol.CodeSignatureDoesNotMatch, "ListKeys", nil)
	wantLastUse(used)
	if got := h.server.activity.LastUsed(testAccessKey); !got.Equal(h.clock.now()) {
		t.Errorf("the root key was last used at %v, want %v", got, h.clock.now())
	}
	if got := u.server.activity.LastUsed(testAccessKey); !got.IsZero() {
		t.Errorf("the root key was last used at %v on a node that it never called; want no time", got)
	}

	// Stop the node that served the user, and stop asking it for last uses. The access key's last use is then unknown,
	// until a new node starts and reads the file in which the stopped node saved it.
	u.server.Close()
	h.memories[access.Topic] = h.memories[access.Topic][:1]
	wantLastUse("")
	u.onNewNode(t, withFile)
	wantLastUse(used)
}
