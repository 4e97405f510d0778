package users_test

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// A denial reveals nothing about policies. ExplainRefusal shows an administrator the statement that denied the request,
// or the one that came closest to allowing it, even if another node served the request.
func TestExplainRefusalNamesTheDecidingStatement(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	p := apitest.With(apitest.AliasFixture(true, false)(t, h), "Plaintext", "AA==")
	key := p["KeyId"]
	nearest := apitest.Allow("kms:Encrypt", "*", apitest.ForApp("pay"))
	denying := apitest.Deny("kms:Encrypt", "*", apitest.Whom("*"))
	p["KeyId"] = p["AliasName"]
	u := h.NewUser(t, apitest.Allow("kms:Decrypt", apitest.KMSARN+"key/"+apitest.AbsentKey), nearest).OnNewNode(t)

	// The user may encrypt only with the context app=pay, and sends no context. The denial does not mention "pay".
	denial := u.Fails(t, apitest.Forbidden, "Encrypt", p)
	if want := "meridian explain " + denial.Text("RequestId"); !strings.HasSuffix(denial.Text("Recommend"), want) {
		t.Errorf("the denial recommends %q; want it to end with %q", denial.Text("Recommend"), want)
	}
	denial.Omits(t, "pay")

	// The user's call went to a second node, but root asks the first node for the explanation. The explanation must
	// name the user's second policy statement, and the condition in it that was not met.
	r := h.Explain(t, denial)
	r.Has(t, params{
		"NodeId":                "hz-2",
		"AccessKeyId":           u.AccessKey,
		"Principal":             apitest.Principal + "user/" + u.User,
		"Action":                "Encrypt",
		"RefusedWith":           apitest.Forbidden,
		"Source":                "192.0.2.1:1234",
		"Permission.Action":     "kms:Encrypt",
		"Permission.Resource":   apitest.KMSARN + "key/" + key,
		"Permission.Decision":   "NotAllowed",
		"Permission.PolicyName": u.User,
		"Permission.Statement":  nearest,
	})
	apitest.Says(t, r, `"StatementNumber":2`, `["StringEquals kms:EncryptionContext:app"]`)

	// The user now sends the right context, but the key's policy has a Deny. The explanation must name that Deny.
	h.SetKeyPolicy(t, key, denying)
	byKeyPolicy := u.Fails(t, protocol.CodeAccessDeniedError, "Encrypt",
		apitest.With(p, "EncryptionContext", apitest.Pay, "DryRun", "true"))
	h.Explain(t, byKeyPolicy).Has(t, params{"Permission.Decision": "Denied", "Permission.PolicyName": "",
		"Permission.Statement": denying})

	// Denials of an action that is reserved for root, and of a row in a migration batch, are explained too.
	h.Explain(t, u.Fails(t, apitest.Forbidden, "ListDeletedKeys", nil)).Has(t, params{"Permission.Decision": "RootOnly"})
	h.Explain(t, try(t, u, "ExportDataKeys", apitest.MoreFixtures["ExportDataKeys"](t, h))).Has(t, params{
		"RefusedWith":       apitest.Forbidden,
		"Permission.Action": "kms:ExportDataKey",
	})

	// The denied user may not call ExplainRefusal. Other callers see the deciding statement only if they may read the
	// policy that contains it.
	u.Fails(t, apitest.Forbidden, "ExplainRefusal", params{"Request": denial.Text("RequestId")})
	reader := h.NewUser(t, apitest.Allow("ram:GetPolicy", "*"))
	reader.Explain(t, denial).Has(t, params{"Permission.Statement": nearest})
	reader.Explain(t, byKeyPolicy).Has(t, params{"Permission.Decision": "Denied", "Permission.Statement": ""})
	reader.May(t, apitest.Allow("ram:GetPolicy kms:GetKeyPolicy", "*"), apitest.Deny("*", apitest.RAMARN+"policy/"+u.User))
	reader.Explain(t, denial).Has(t, params{"Permission.PolicyName": u.User, "Permission.Statement": ""})
	reader.Explain(t, byKeyPolicy).Has(t, params{"Permission.Statement": denying})
}

// A node keeps each denial in memory for ExplainRefusal. Here the relevant statement has a condition of 30,000 bytes,
// but the stored denial must not exceed 4 KiB.
func TestStoredDenialIsSmallEvenForAHugePolicy(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u, key := h.NewUser(t), h.NewKey(t)
	h.SetKeyPolicy(t, key, apitest.Allow("kms:*", "*", apitest.Whom("user/"+u.User),
		apitest.When("StringEquals", "kms:tag/"+strings.Repeat("x", 30_000), "x")))
	r := u.Fails(t, apitest.Forbidden, "DescribeKey", params{"KeyId": key})
	kept, err := h.Server.Parts().Activity.HandleQuery(t.Context(), []byte(`{"RequestID":"`+r.Text("RequestId")+`"}`))
	if err != nil || len(kept) > 4<<10 {
		t.Errorf("the stored denial has %d bytes, and the error is %v; want at most %d bytes", len(kept), err, 4<<10)
	}
}

// For ExplainRefusal, a node remembers the rejected requests of known access keys, but none of their parameters. It
// does not remember successful calls, successful dry runs, or calls with unknown access keys.
func TestWhichRejectionsCanBeExplained(t *testing.T) {
	const canary = "Canary"
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t, apitest.Allow("kms:Encrypt", "*", apitest.ForApp("pay")))
	wrongSecret, unknown := *u, *u
	wrongSecret.Secret = apitest.Secret
	unknown.AccessKey, _ = access.NewAccessKey()
	p := params{"KeyId": h.NewKey(t), "Plaintext": canary, "EncryptionContext": `{"app":"` + canary + `"}`}

	// This request arrives an hour after it was signed. Its explanation shows both times.
	late := u.Request(apitest.RequestStyles[0], "Encrypt", p)
	dated := h.Clock.Now()
	h.Clock.Advance(time.Hour)
	expired := u.Serve(t, u.Server, apitest.RequestStyles[0], late)
	h.Explain(t, expired).Has(t, params{"CallerTime": dated.Format(wire.TimeLayout),
		"Time": h.Clock.Now().Format(wire.TimeLayout)})

	// ExplainRefusal must know these rejections. Each request has the marker text "Canary" in its parameters or as its
	// action, and the node must not store that text.
	for _, r := range []apitest.Reply{
		expired, u.Fails(t, apitest.Forbidden, "Encrypt", p), u.Fails(t, apitest.Forbidden, "Encrypt",
			apitest.With(p, "KeyId", canary)),
		wrongSecret.Fails(t, protocol.CodeSignatureDoesNotMatch, "Encrypt", p), u.Fails(t,
			protocol.CodeInvalidActionNotFound, canary, p),
	} {
		kept, err := h.Server.Parts().Activity.HandleQuery(t.Context(), []byte(`{"RequestID":"`+r.Text("RequestId")+`"}`))
		h.Explain(t, r).Has(t, params{"RefusedWith": r.Code})
		if err != nil || strings.Contains(string(kept), canary) {
			t.Errorf("the stored rejection is %s, and the error is %v; want no parameter of the request in it", kept, err)
		}
	}

	// ExplainRefusal has no record of a successful call, a successful dry run, or a call with an unknown access key. The
	// context app=pay makes the first two succeed.
	p["EncryptionContext"] = apitest.Pay
	for _, r := range []apitest.Reply{
		u.OK(t, "Encrypt", p), u.Fails(t, protocol.CodeDryRunOperationError, "Encrypt", apitest.With(p, "DryRun", "true")),
		unknown.Fails(t, protocol.CodeInvalidAccessKeyIdNotFound, "Encrypt", p),
	} {
		h.Fails(t, protocol.CodeForbiddenResourceNotFound, "ExplainRefusal", params{"Request": r.Text("RequestId")})
	}
}

func TestLastUseOfAnAccessKeyCountsOnlyAuthenticatedRequestsAndSurvivesARestart(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	path := filepath.Join(t.TempDir(), "last-used")
	withFile := func(c *api.Config) { c.LastUsedFile = path }
	u := h.NewUser(t).OnNewNode(t, withFile)
	created := h.Clock.Now().Format(wire.TimeLayout)
	wantLastUse := func(at string) {
		t.Helper()
		h.OK(t, "GetAccessKeyLastUsed", u.Named()).Has(t, params{
			"AccessKeyLastUsed.LastUsedDate": at,
			"AccessKeyLastUsed.KnownSince":   created,
		})
	}
	wantLastUse("")
	h.Clock.Advance(time.Minute)
	used := h.Clock.Now().Format(wire.TimeLayout)
	request := u.Request(apitest.RequestStyles[0], "ListKeys", nil)
	u.Serve(t, u.Server, apitest.RequestStyles[0], apitest.CloneRequest(t, request)) // denied, but authenticated
	wantLastUse(used)

	// A replayed request, or one with a wrong signature, does not count as a use of the access key. An attacker can
	// send those without knowing the secret.
	h.Clock.Advance(time.Minute)
	u.Serve(t, u.Server, apitest.RequestStyles[0], request).Has(t, params{"Code": protocol.CodeSignatureNonceUsed})
	u.Secret = apitest.Secret
	u.Fails(t, protocol.CodeSignatureDoesNotMatch, "ListKeys", nil)
	wantLastUse(used)
	if got := h.Server.Parts().Activity.LastUsed(apitest.AccessKey); !got.Equal(h.Clock.Now()) {
		t.Errorf("the root key was last used at %v, want %v", got, h.Clock.Now())
	}
	if got := u.Server.Parts().Activity.LastUsed(apitest.AccessKey); !got.IsZero() {
		t.Errorf("the root key was last used at %v on a node that it never called; want no time", got)
	}

	// Stop the node that served the user, and stop asking it for last uses. The access key's last use is then unknown,
	// until a new node starts and reads the file in which the stopped node saved it.
	u.Server.Close()
	h.Memories[access.Topic] = h.Memories[access.Topic][:1]
	wantLastUse("")
	u.OnNewNode(t, withFile)
	wantLastUse(used)
}
