package api

import (
	"crypto/tls"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/batch"
	"meridian/cluster/api/protocol"
)

// encrypts wants Encrypt to be allowed, or denied.
func (h *harness) encrypts(t *testing.T, allowed bool, key string, more ...string) {
	t.Helper()
	h.fails(t, map[bool]string{false: forbidden}[allowed], "Encrypt", with(params{"KeyId": key, "Plaintext": "AA=="}, more...))
}

func TestPrincipalsOfKeyPolicies(t *testing.T) {
	root := newHarness(t, Limits{})
	key := root.newKey(t)
	app := root.newUser(t)
	stranger := root.newUser(t)
	admin := root.newUser(t, allow("kms:*", "*"))
	allowApp := allow("kms:*", "*", whom("user/"+app.user))
	for name, tt := range map[string]struct {
		statements      []string
		appMayEncrypt   bool // app has no policy of its own
		adminMayEncrypt bool
	}{
		"allowing everyone or the account grants nothing": {
			statements: []string{
				allow("kms:*", "*", whom("*")),
				allow("kms:*", "*", whom("root")),
				allow("kms:*", "*", `"Principal":{"RAM":"*"}`),
			},
			adminMayEncrypt: true,
		},
		"a wildcard with a condition or for users grants nothing": {
			statements: []string{
				allow("kms:*", "*", whom("*"), when("Bool", "acs:SecureTransport", "false")),
				allow("kms:*", "*", whom("user/*")),
			},
			adminMayEncrypt: true,
		},
		"a named user gets the action": {
			statements:      []string{allow("kms:Encrypt", "*", whom("user/"+app.user))},
			appMayEncrypt:   true,
			adminMayEncrypt: true,
		},
		"a named user gets no other action": {
			statements:      []string{allow("kms:Decrypt", "*", whom("user/"+app.user))},
			adminMayEncrypt: true,
		},
		"the same name in another account is another user": {
			statements:      []string{allow("kms:*", "*", `"Principal":{"RAM":"acs:ram::1:user/`+app.user+`"}`)},
			adminMayEncrypt: true,
		},
		"a Deny overrides the policy of the user that it names": {
			statements:    []string{allowApp, deny("kms:Encrypt", "*", whom("user/"+admin.user))},
			appMayEncrypt: true,
		},
		"denying everyone denies all users": {
			statements: []string{allowApp, deny("kms:*", "*", whom("*"))},
		},
		"denying the account denies all users": {
			statements: []string{allowApp, deny("kms:*", "*", whom("root"))},
		},
	} {
		t.Run(name, func(t *testing.T) {
			root.setKeyPolicy(t, key, tt.statements...)
			app.encrypts(t, tt.appMayEncrypt, key)
			admin.encrypts(t, tt.adminMayEncrypt, key)
			stranger.encrypts(t, false, key)
			root.encrypts(t, true, key)
		})
	}
}

func TestKeyPolicyGrantsNothingBeyondItsKey(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	app := h.newUser(t)
	h.setKeyPolicy(t, key, allow("*", "*", whom("user/"+app.user)))
	app.encrypts(t, true, key)
	app.encrypts(t, false, h.newKey(t))
	app.fails(t, forbidden, "ListKeys", nil)
	app.fails(t, forbidden, "CreateAlias", params{"KeyId": key, "AliasName": "alias/a"})
}

func TestDenyOfAUserOverridesTheKeyPolicy(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	app := h.newUser(t, deny("kms:Encrypt", "*"))
	h.setKeyPolicy(t, key, allow("*", "*", whom("user/"+app.user)))
	app.encrypts(t, false, key)
}

func TestKeyPolicyCannotDenyAnUnknownUser(t *testing.T) {
	h := newHarness(t, Limits{})
	h.raise(t)
	request := params{"KeyId": h.newKey(t), "Policy": document(deny("kms:*", "*", whom("user/absent")))}
	h.fails(t, protocol.CodeMalformedPolicyDocument, "SetKeyPolicy", request)
}

func TestKeyPolicyIsBoundToTheUser(t *testing.T) {
	h := newHarness(t, Limits{})
	key, first := h.newKey(t), h.userNamed(t, "app")
	statements := []string{allow("kms:Encrypt", "*", whom("user/app")), allow("kms:Encrypt", "*", whom("user/coming"))}
	h.setKeyPolicy(t, key, statements...)
	h.userNamed(t, "coming").encrypts(t, false, key)

	h.ok(t, "UpdateUser", first.named("NewUserName", "renamed"))
	second := h.userNamed(t, "app")
	first.encrypts(t, true, key)
	second.encrypts(t, false, key)

	h.setKeyPolicy(t, key, statements...)
	first.encrypts(t, false, key)
	second.encrypts(t, true, key)

	h.ok(t, "DeleteAccessKey", second.named())
	h.ok(t, "DeleteUser", second.named())
	h.userNamed(t, "app").encrypts(t, false, key)
}

func TestOlderKeyPolicyIsNotJudged(t *testing.T) {
	h := newHarness(t, Limits{})
	key, statement := h.newKey(t), allow("kms:*", "*", whom("user/app"))
	h.setKeyPolicy(t, key, statement)
	u := h.userNamed(t, "app")
	u.encrypts(t, false, key)
	h.setKeyPolicy(t, key, statement)
	u.encrypts(t, true, key)
}

func TestConditionsOnTheCall(t *testing.T) {
	h := newHarness(t, Limits{})
	u, p := h.newUser(t), params{"KeyId": h.newKey(t), "Plaintext": "AA=="}
	want := func(status int, change func(*http.Request)) {
		t.Helper()
		request := u.request(requestStyles[0], "Encrypt", p)
		change(request)
		if r := u.send(t, u.server, requestStyles[0], request); r.status != status {
			t.Errorf("%s, want status %d", r.raw, status)
		}
	}
	u.may(t, allow("kms:Encrypt", "*", when("IpAddress", "acs:SourceIp", "10.0.0.0/8")))
	want(200, func(r *http.Request) { r.RemoteAddr = "10.1.2.3:1" })
	want(200, func(r *http.Request) { r.RemoteAddr = "[::ffff:10.1.2.3]:1" })
	want(403, func(r *http.Request) { r.Header.Set("X-Forwarded-For", "10.1.2.3") })
	proxy := listen(t, u.server, loopback)
	for header, wanted := range map[string]int{"TCP4 10.1.2.3 192.0.2.9 1 9410": 200, "TCP4 192.0.2.1 10.1.2.3 1 9410": 403, "UNKNOWN": 403} {
		if status, err := ask(t, dial(t, proxy), "PROXY "+header+"\r\n"+headOf(u.request(requestStyles[0], "Encrypt", p))); status != wanted {
			t.Errorf("PROXY %s: status, err = %d, %v; want %d", header, status, err, wanted)
		}
	}

	u.may(t, allow("kms:Encrypt", "*", when("Bool", "acs:SecureTransport", "true")))
	want(200, func(r *http.Request) { r.TLS = new(tls.ConnectionState) })
	want(403, func(r *http.Request) { r.Header.Set("X-Forwarded-Proto", "https") })

	u.may(t, allow("kms:Encrypt", "*", when("DateLessThan", "acs:CurrentTime", h.clock.now().Add(time.Second).Format(time.RFC3339))))
	want(200, func(*http.Request) {})
	want(403, func(*http.Request) { h.clock.advance(time.Second) }) // the request's own date is in time
}

// headOf is a GET as it travels.
func headOf(r *http.Request) string {
	return "GET " + r.URL.RequestURI() + " HTTP/1.1\r\nHost: " + testHost + "\r\n\r\n"
}

func TestConditionsOnTags(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	blue, notRed := h.newUser(t, allow("kms:*", "*", when("StringEquals", "kms:tag/team", "blue"))), h.newUser(t, allow("kms:*", "*", when("StringNotEquals", "kms:tag/team", "red")))
	for _, team := range []string{"", "blue", "red", ""} {
		if team == "" {
			h.ok(t, "UntagResource", params{"KeyId": key, "TagKeys": `["team"]`})
		} else {
			h.ok(t, "TagResource", params{"KeyId": key, "Tags": `[{"TagKey":"team","TagValue":"` + team + `"}]`})
		}
		blue.encrypts(t, team == "blue", key)
		notRed.encrypts(t, team != "red", key)
	}
	blue.fails(t, forbidden, "TagResource", params{"KeyId": key, "Tags": `[{"TagKey":"team","TagValue":"blue"}]`})
}

const pay, shop = `{"app":"pay"}`, `{"app":"shop"}`

func forApp(name string) string { return when("StringEquals", "kms:EncryptionContext:app", name) }

func TestDenyHoldsForContextsOfTheFirstRelease(t *testing.T) {
	h := newHarness(t, Limits{})
	old := params{"CiphertextBlob": h.encrypt(t, h.newKey(t), "x", "EncryptionContext.1.Key", "app", "EncryptionContext.1.Value", "pay")}
	old["EncryptionContext"] = `{"1.Key":"app","1.Value":"pay"}`
	h.newUser(t, allow("kms:Decrypt", "*", forApp("pay"))).ok(t, "Decrypt", old)
	h.newUser(t, allow("kms:Decrypt", "*"), deny("kms:Decrypt", "*", forApp("pay"))).fails(t, forbidden, "Decrypt", old)
}

func TestConditionsOnTheContext(t *testing.T) {
	h := newHarness(t, Limits{})
	u, key := h.newUser(t, allow("kms:*", "*", forApp("pay"))), h.newKey(t)
	u.encrypts(t, true, key, "EncryptionContext", `{"a":"","app":"p\u0061y","z":""}`)
	u.encrypts(t, true, key, "EncryptionContext.app", "pay")
	u.encrypts(t, true, key, "EncryptionContext.1.Key", "app", "EncryptionContext.1.Value", "pay")
	u.encrypts(t, false, key, "EncryptionContext", `{"App":"pay"}`)
	u.encrypts(t, false, key, "SourceEncryptionContext", pay)
	theirs := params{"CiphertextBlob": h.encrypt(t, key, "x", "EncryptionContext", shop)}
	u.fails(t, forbidden, "Decrypt", with(theirs, "EncryptionContext", shop))
	u.fails(t, protocol.CodeInvalidParameter, "Decrypt", with(theirs, "EncryptionContext", pay))

	// An action without a context has none: neither one that is sent along, nor that of the call before.
	for _, action := range []string{"DescribeKey", "DisableKey", "ListKeys", "AsymmetricSign", "GetRandomPassword"} {
		p := with(fixtures[action](t, h), "EncryptionContext", pay)
		u.encrypts(t, true, key, "EncryptionContext", pay)
		u.fails(t, forbidden, action, p)
	}
}

func TestAliasesAreJudgedByTheirKey(t *testing.T) {
	h := newHarness(t, Limits{})
	ours, theirs := h.newKey(t), h.newKey(t)
	u := h.newUser(t, allow("kms:*", kmsARN+"key/"+ours+" "+kmsARN+"alias/*"))
	move := func(key string) params { return params{"AliasName": "alias/a", "KeyId": key} }
	u.fails(t, protocol.CodeForbiddenAliasNotFound, "UpdateAlias", move(ours))
	u.ok(t, "CreateAlias", move(ours))
	u.encrypts(t, true, "alias/a")
	h.ok(t, "UpdateAlias", move(theirs))
	for action, p := range map[string]params{"Encrypt": {"KeyId": "alias/a", "Plaintext": "AA=="}, "UpdateAlias": move(ours), "DeleteAlias": move(ours)} {
		if r := u.fails(t, forbidden, action, p); !strings.Contains(r.message(), "alias/a") || strings.Contains(r.raw, theirs) {
			t.Errorf(`the response is %s; want the message to contain "alias/a" and the response not to contain %q`,
				r.raw, theirs)
		}
	}
}

func TestReEncryptIsJudgedOnBothSides(t *testing.T) {
	h := newHarness(t, Limits{})
	from, to, pair := h.newKey(t), h.newKey(t), h.pair(t, "EC_SM2", usageEncrypt, "SM2PKE")
	u := h.newUser(t, allow("kms:ReEncryptFrom", kmsARN+"key/"+from, forApp("pay")), allow("kms:ReEncryptTo", kmsARN+"key/"+to, forApp("shop")))
	p := params{"CiphertextBlob": h.encrypt(t, from, "x", "EncryptionContext", pay), "SourceEncryptionContext": pay, "DestinationKeyId": to, "DestinationEncryptionContext": shop}
	lacks := func(action string, p params) {
		t.Helper()
		if r := u.fails(t, forbidden, "ReEncrypt", p); !strings.Contains(r.message(), action) {
			t.Errorf("ReEncrypt returned %s; want the message to contain %q", r.raw, action)
		}
	}
	u.ok(t, "ReEncrypt", p)
	lacks("ReEncryptTo", with(p, "DestinationEncryptionContext", pay))
	lacks("ReEncryptTo", with(p, "DestinationKeyId", from))
	lacks("ReEncryptFrom", with(p, "SourceEncryptionContext", shop, "DestinationEncryptionContext", pay))
	lacks("ReEncryptFrom", with(p, "CiphertextBlob", h.encrypt(t, to, "x", "EncryptionContext", pay), "SourceKeyId", from))

	// What came under a key pair has no context, and needs no AsymmetricDecrypt.
	p = with(p, "SourceEncryptionContext", "-", "SourceKeyId", pair["KeyId"], "SourceKeyVersionId", pair["KeyVersionId"], "SourceEncryptionAlgorithm", "SM2PKE",
		"CiphertextBlob", h.ok(t, "AsymmetricEncrypt", with(pair, "Plaintext", "AA==")).text("CiphertextBlob"))
	u.may(t, allow("kms:*", "*", forApp("shop")))
	lacks("ReEncryptFrom", p)
	u.may(t, allow("kms:ReEncryptFrom", kmsARN+"key/"+pair["KeyId"]), allow("kms:ReEncryptTo", "*", forApp("shop")))
	lacks("ReEncryptTo", with(p, "DestinationEncryptionContext", pay))
	u.ok(t, "ReEncrypt", p)
}

func TestEachRowIsJudgedForItsContext(t *testing.T) {
	root := newBatches(t)
	key := root.newKey(t)
	b := root.as(t, root.newUser(t, allow("kms:*", "*", forApp("pay"))))
	var rows []sealed
	var targets []sealedFor
	contexts := []string{shop, pay, shop, ``, pay}
	for _, context := range contexts {
		rows, targets = append(rows, sealed{root.encrypt(t, key, "x", "EncryptionContext", context), context}), append(targets, sealedFor{key, context})
	}
	answered := func(action string, body []byte) []outcome {
		answer, err := b.rows(t, action, body, "EncryptionContext", pay)
		if _, dry := b.rows(t, action, body, "DryRun", "true"); err != nil || errorCode(dry) != protocol.CodeAccessDeniedError {
			t.Fatalf("%s: %v; as a dry run: %v; want code AccessDeniedError and no error", action, err, dry)
		}
		return outcomes(t, batch.NewReader(answer), action == "ImportDataKeys")
	}
	message, _ := root.export(t, root.exportBody(t, rows...))
	tagKey, exported := b.export(t, b.exportBody(t, rows...), "Carries", "tags")
	for action, all := range map[string][]outcome{
		"ExportDataKeys": exported,
		"ImportDataKeys": answered("ImportDataKeys", importBody(t, message, targets...)),
		"TagDataKeys":    answered("TagDataKeys", append(batch.AppendMessage(nil, tagKey), sealedBody(t, rows...)...)),
	} {
		for i, context := range contexts {
			if want := map[bool]string{false: forbidden}[context == pay]; all[i].code != want {
				t.Errorf("%s, row %d: %q, want %q", action, i, all[i].code, want)
			}
		}
	}
}

func TestListsLeaveOut(t *testing.T) {
	h, all, _ := tagged(t)
	ours := h.ok(t, "CreateKey", params{"Description": "ours", "Tags": `[{"TagKey":"k0","TagValue":"ours"}]`}).text("KeyMetadata.KeyId")
	u := h.newUser(t, allow("kms:ListKeys", "*"), allow("kms:DescribeKey kms:ListTagResources", kmsARN+"key/"+ours))
	// A NextToken would tell that others have the tag.
	for _, p := range []params{all, with(all, "Tag.1.Key", "k0")} {
		if r := u.ok(t, "ListTagResources", p); !slices.Equal(r.list("TagResources", "TagResource", "TagValue"), []string{"ours"}) || r.text("NextToken") != "" {
			t.Errorf("ListTagResources returned %.300s; "+
				`want r.list("TagResources", "TagResource", "TagValue") = {"ours"} and NextToken = ""`, r.raw)
		}
	}
	h.newUser(t).fails(t, forbidden, "ListTagResources", all)

	r := u.ok(t, "DescribeKeys", params{"PageSize": "100"})
	if strings.Count(r.raw, `"KeyState"`) != 1 || !strings.Contains(r.raw, `"ours"`) || strings.Count(r.raw, `"Arn"`) != r.number("TotalCount") {
		t.Errorf(`got the list %s; want one KeyState, the text "ours", and as many ARNs as TotalCount`, r.raw)
	}
	h.fails(t, protocol.CodeForbiddenResourceNotFound, "ExplainRefusal", params{"Request": r.text("RequestId")}) // what is left out is not refused
}

func TestSeveralKeysAreTaggedAllOrNone(t *testing.T) {
	h := newHarness(t, Limits{})
	p := tagFixture(t, h)
	h.newUser(t, allow("kms:*", kmsARN+"key/"+p["ResourceId.1"])).expectDenied(t, entry("TagResources"), with(p, "ResourceId.2", h.newKey(t)))
}
