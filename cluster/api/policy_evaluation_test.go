package api

import (
	"crypto/tls"
	"net/http"
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
)

// wantEncryptAllowed requires that Encrypt succeeds or is denied, as the parameter allowed says.
func (h *harness) wantEncryptAllowed(t *testing.T, allowed bool, key string, more ...string) {
	t.Helper()
	code := forbidden
	if allowed {
		code = ""
	}
	h.fails(t, code, "Encrypt", with(params{"KeyId": key, "Plaintext": "AA=="}, more...))
}

// Each case sets a key policy, and four callers try to encrypt. The users "app" and "stranger" have no policy of their
// own, and the user "admin" has one that allows kms:*. No key policy names "stranger", who must always be denied. The
// root user must always be allowed.
func TestPrincipalsOfKeyPolicies(t *testing.T) {
	root := newHarness(t, Limits{})
	key := root.newKey(t)
	app := root.newUser(t)
	stranger := root.newUser(t)
	admin := root.newUser(t, allow("kms:*", "*"))
	allowApp := allow("kms:*", "*", whom("user/"+app.user))
	for name, tt := range map[string]struct {
		statements      []string
		appMayEncrypt   bool // the user "app" has no policy of its own, so only the key policy can allow it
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
			app.wantEncryptAllowed(t, tt.appMayEncrypt, key)
			admin.wantEncryptAllowed(t, tt.adminMayEncrypt, key)
			stranger.wantEncryptAllowed(t, false, key)
			root.wantEncryptAllowed(t, true, key)
		})
	}
}

// A key policy allows a user every action on "*". The user can use that key, but not another one, and can neither list
// keys nor create an alias.
func TestKeyPolicyGrantsNothingBeyondItsKey(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	app := h.newUser(t)
	h.setKeyPolicy(t, key, allow("*", "*", whom("user/"+app.user)))
	app.wantEncryptAllowed(t, true, key)
	app.wantEncryptAllowed(t, false, h.newKey(t))
	app.fails(t, forbidden, "ListKeys", nil)
	app.fails(t, forbidden, "CreateAlias", params{"KeyId": key, "AliasName": "alias/a"})
}

func TestDenyOfAUserOverridesTheKeyPolicy(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	app := h.newUser(t, deny("kms:Encrypt", "*"))
	h.setKeyPolicy(t, key, allow("*", "*", whom("user/"+app.user)))
	app.wantEncryptAllowed(t, false, key)
}

func TestKeyPolicyCannotDenyAnUnknownUser(t *testing.T) {
	h := newHarness(t, Limits{})
	request := params{"KeyId": h.newKey(t), "Policy": document(deny("kms:*", "*", whom("user/absent")))}
	h.fails(t, protocol.CodeMalformedPolicyDocument, "SetKeyPolicy", request)
}

// A key policy refers to users by name. It applies to the users who had those names when the policy was set, and not to
// users who get the names later.
func TestKeyPolicyIsBoundToTheUser(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	first := h.userNamed(t, "app")
	statements := []string{
		allow("kms:Encrypt", "*", whom("user/app")),
		allow("kms:Encrypt", "*", whom("user/coming")),
	}
	h.setKeyPolicy(t, key, statements...)

	// The key policy names the user "coming", who did not exist when it was set. Creating that user now gives it no
	// access.
	h.userNamed(t, "coming").wantEncryptAllowed(t, false, key)

	// The key policy was bound to the user that had the name "app" when it was set. That user keeps its access after a
	// rename, and a new user with the old name gets none.
	h.ok(t, "UpdateUser", first.named("NewUserName", "renamed"))
	second := h.userNamed(t, "app")
	first.wantEncryptAllowed(t, true, key)
	second.wantEncryptAllowed(t, false, key)

	// Setting the same policy again binds it to the new user.
	h.setKeyPolicy(t, key, statements...)
	first.wantEncryptAllowed(t, false, key)
	second.wantEncryptAllowed(t, true, key)

	// A user who is deleted and created again has no access.
	h.ok(t, "DeleteAccessKey", second.named())
	h.ok(t, "DeleteUser", second.named())
	h.userNamed(t, "app").wantEncryptAllowed(t, false, key)
}

func TestConditionsOnTheRequest(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t)
	p := params{"KeyId": h.newKey(t), "Plaintext": "AA=="}
	wantStatus := func(t *testing.T, status int, change func(*http.Request)) {
		t.Helper()
		request := u.request(requestStyles[0], "Encrypt", p)
		change(request)
		if r := u.send(t, u.server, requestStyles[0], request); r.status != status {
			t.Errorf("got %d %s, want the status %d", r.status, r.raw, status)
		}
	}

	t.Run("SourceIp comes from the connection or its PROXY header", func(t *testing.T) {
		u.may(t, allow("kms:Encrypt", "*", when("IpAddress", "acs:SourceIp", "10.0.0.0/8")))
		wantStatus(t, 200, func(r *http.Request) { r.RemoteAddr = "10.1.2.3:1" })
		wantStatus(t, 200, func(r *http.Request) { r.RemoteAddr = "[::ffff:10.1.2.3]:1" })
		wantStatus(t, 403, func(r *http.Request) { r.Header.Set("X-Forwarded-For", "10.1.2.3") })
		proxy := listen(t, u.server, loopback)
		for header, want := range map[string]int{
			"TCP4 10.1.2.3 192.0.2.9 1 9410": 200,
			"TCP4 192.0.2.1 10.1.2.3 1 9410": 403,
			"UNKNOWN":                        403,
		} {
			request := "PROXY " + header + "\r\n" + headOf(u.request(requestStyles[0], "Encrypt", p))
			if status, err := ask(t, dial(t, proxy), request); status != want {
				t.Errorf("PROXY %s: got the status %d and the error %v, want %d", header, status, err, want)
			}
		}
	})

	t.Run("SecureTransport comes from the connection", func(t *testing.T) {
		u.may(t, allow("kms:Encrypt", "*", when("Bool", "acs:SecureTransport", "true")))
		wantStatus(t, 200, func(r *http.Request) { r.TLS = new(tls.ConnectionState) })
		wantStatus(t, 403, func(r *http.Request) { r.Header.Set("X-Forwarded-Proto", "https") })
	})

	t.Run("CurrentTime comes from the node's clock", func(t *testing.T) {
		deadline := h.clock.now().Add(time.Second).Format(time.RFC3339)
		u.may(t, allow("kms:Encrypt", "*", when("DateLessThan", "acs:CurrentTime", deadline)))
		wantStatus(t, 200, func(*http.Request) {})
		// This request is signed a second before the deadline, but arrives exactly at the deadline.
		wantStatus(t, 403, func(*http.Request) { h.clock.advance(time.Second) })
	})
}

// headOf returns the bytes of a GET request on the wire.
func headOf(r *http.Request) string {
	return "GET " + r.URL.RequestURI() + " HTTP/1.1\r\nHost: " + testHost + "\r\n\r\n"
}

func TestConditionsOnTags(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	blue := h.newUser(t, allow("kms:*", "*", when("StringEquals", "kms:tag/team", "blue")))
	notRed := h.newUser(t, allow("kms:*", "*", when("StringNotEquals", "kms:tag/team", "red")))
	for _, team := range []string{"", "blue", "red", ""} {
		if team == "" {
			h.ok(t, "UntagResource", params{"KeyId": key, "TagKeys": `["team"]`})
		} else {
			h.ok(t, "TagResource", params{"KeyId": key, "Tags": `[{"TagKey":"team","TagValue":"` + team + `"}]`})
		}
		blue.wantEncryptAllowed(t, team == "blue", key)
		notRed.wantEncryptAllowed(t, team != "red", key)
	}
	// A user cannot gain access by adding the tag that its policy requires.
	blue.fails(t, forbidden, "TagResource", params{"KeyId": key, "Tags": `[{"TagKey":"team","TagValue":"blue"}]`})
}

const pay, shop = `{"app":"pay"}`, `{"app":"shop"}`

func forApp(name string) string { return when("StringEquals", "kms:EncryptionContext:app", name) }

// The first release stored the parameters EncryptionContext.1.Key=app and EncryptionContext.1.Value=pay as the context
// {"1.Key":"app","1.Value":"pay"}. Such ciphertexts can still be decrypted with that context, so policies must treat it
// as app=pay.
func TestConditionsApplyToAContextInTheFirstReleasesForm(t *testing.T) {
	h := newHarness(t, Limits{})
	blob := h.encrypt(t, h.newKey(t), "x", "EncryptionContext", `{"1.Key":"app","1.Value":"pay"}`)
	old := params{"CiphertextBlob": blob, "EncryptionContext": `{"1.Key":"app","1.Value":"pay"}`}
	h.newUser(t, allow("kms:Decrypt", "*", forApp("pay"))).ok(t, "Decrypt", old)
	denied := h.newUser(t, allow("kms:Decrypt", "*"), deny("kms:Decrypt", "*", forApp("pay")))
	denied.fails(t, forbidden, "Decrypt", old)
}

// The user may do anything, but only with the encryption context app=pay.
func TestConditionsOnTheContext(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t, allow("kms:*", "*", forApp("pay")))
	key := h.newKey(t)

	// The policy's condition holds for app=pay, however the request encodes the context. It does not hold if the name is
	// spelled "App", or if app=pay is passed as SourceEncryptionContext instead.
	u.wantEncryptAllowed(t, true, key, "EncryptionContext", `{"a":"","app":"p\u0061y","z":""}`)
	u.wantEncryptAllowed(t, true, key, "EncryptionContext.app", "pay")
	u.wantEncryptAllowed(t, true, key, "EncryptionContext.1.Key", "app", "EncryptionContext.1.Value", "pay")
	u.wantEncryptAllowed(t, false, key, "EncryptionContext", `{"App":"pay"}`)
	u.wantEncryptAllowed(t, false, key, "SourceEncryptionContext", pay)

	// The user cannot decrypt a ciphertext whose context is app=shop. Passing that context is denied by the policy, and
	// passing app=pay does not match the ciphertext.
	theirs := params{"CiphertextBlob": h.encrypt(t, key, "x", "EncryptionContext", shop)}
	u.fails(t, forbidden, "Decrypt", with(theirs, "EncryptionContext", shop))
	u.fails(t, protocol.CodeInvalidParameter, "Decrypt", with(theirs, "EncryptionContext", pay))

	// An action that takes no context is denied, even if the request has one, and even directly after an allowed call.
	for _, action := range []string{"DescribeKey", "DisableKey", "ListKeys", "AsymmetricSign", "GetRandomPassword"} {
		p := with(fixtures[action](t, h), "EncryptionContext", pay)
		u.wantEncryptAllowed(t, true, key, "EncryptionContext", pay)
		u.fails(t, forbidden, action, p)
	}
}

// A user has all permissions on one key, and on all aliases. The root user then points the user's alias at another key.
// The user can no longer encrypt with that alias, move it or delete it. The denials do not reveal the other key's id.
func TestAliasIsAuthorizedAsItsKey(t *testing.T) {
	h := newHarness(t, Limits{})
	ours := h.newKey(t)
	theirs := h.newKey(t)
	u := h.newUser(t, allow("kms:*", kmsARN+"key/"+ours+" "+kmsARN+"alias/*"))
	move := func(key string) params { return params{"AliasName": "alias/a", "KeyId": key} }
	u.fails(t, protocol.CodeForbiddenAliasNotFound, "UpdateAlias", move(ours))
	u.ok(t, "CreateAlias", move(ours))
	u.wantEncryptAllowed(t, true, "alias/a")
	h.ok(t, "UpdateAlias", move(theirs))
	for action, p := range map[string]params{
		"Encrypt":     {"KeyId": "alias/a", "Plaintext": "AA=="},
		"UpdateAlias": move(ours),
		"DeleteAlias": move(ours),
	} {
		r := u.fails(t, forbidden, action, p)
		if !strings.Contains(r.message(), "alias/a") || strings.Contains(r.raw, theirs) {
			t.Errorf("%s: got %s, want a denial that names the alias but not its key", action, r.raw)
		}
	}
}

// ReEncrypt needs kms:ReEncryptFrom for the source's key and context, and kms:ReEncryptTo for the destination's. The
// test starts from an allowed request, and varies its keys and contexts. Each variant must be denied with an error that
// names the missing permission.
func TestReEncryptIsAuthorizedForItsSourceAndItsDestination(t *testing.T) {
	h := newHarness(t, Limits{})
	from := h.newKey(t)
	to := h.newKey(t)
	pair := h.pair(t, "EC_SM2", usageEncrypt, "SM2PKE")
	u := h.newUser(t,
		allow("kms:ReEncryptFrom", kmsARN+"key/"+from, forApp("pay")),
		allow("kms:ReEncryptTo", kmsARN+"key/"+to, forApp("shop")))
	p := params{
		"CiphertextBlob":               h.encrypt(t, from, "x", "EncryptionContext", pay),
		"SourceEncryptionContext":      pay,
		"DestinationKeyId":             to,
		"DestinationEncryptionContext": shop,
	}
	lacks := func(permission string, p params) {
		t.Helper()
		u.failsSaying(t, forbidden, permission, "ReEncrypt", p)
	}
	u.ok(t, "ReEncrypt", p)
	lacks("ReEncryptTo", with(p, "DestinationEncryptionContext", pay))
	lacks("ReEncryptTo", with(p, "DestinationKeyId", from))
	lacks("ReEncryptFrom", with(p, "SourceEncryptionContext", shop, "DestinationEncryptionContext", pay))
	lacks("ReEncryptFrom", with(p, "CiphertextBlob", h.encrypt(t, to, "x", "EncryptionContext", pay), "SourceKeyId", from))

	// A ciphertext of an asymmetric key has no context. It needs kms:ReEncryptFrom, and not kms:AsymmetricDecrypt.
	p = with(p,
		"SourceEncryptionContext", "-",
		"SourceKeyId", pair["KeyId"],
		"SourceKeyVersionId", pair["KeyVersionId"],
		"SourceEncryptionAlgorithm", "SM2PKE",
		"CiphertextBlob", h.ok(t, "AsymmetricEncrypt", with(pair, "Plaintext", "AA==")).text("CiphertextBlob"))
	u.may(t, allow("kms:*", "*", forApp("shop")))
	lacks("ReEncryptFrom", p)
	u.may(t, allow("kms:ReEncryptFrom", kmsARN+"key/"+pair["KeyId"]), allow("kms:ReEncryptTo", "*", forApp("shop")))
	lacks("ReEncryptTo", with(p, "DestinationEncryptionContext", pay))
	u.ok(t, "ReEncrypt", p)
}

// The user may use keys only with the encryption context app=pay. In each batch action that migrates data keys, the
// rows with that context succeed, and the others are denied.
func TestEachRowOfABatchIsAuthorizedWithItsOwnContext(t *testing.T) {
	root := newBatches(t)
	key := root.newKey(t)
	b := root.as(t, root.newUser(t, allow("kms:*", "*", forApp("pay"))))
	var items []sealed
	var targets []sealedFor
	contexts := []string{shop, pay, shop, ``, pay}
	for _, context := range contexts {
		items = append(items, sealed{root.encrypt(t, key, "x", "EncryptionContext", context), context})
		targets = append(targets, sealedFor{key, context})
	}
	outcomesOf := func(action string, body []byte) []outcome {
		// Each row has its own context, so the request's EncryptionContext must not affect the authorization.
		response, err := b.rows(t, action, body, "EncryptionContext", pay)
		if err != nil {
			t.Fatalf("%s: %v", action, err)
		}
		if _, err := b.rows(t, action, body, "DryRun", "true"); errorCode(err) != protocol.CodeAccessDeniedError {
			t.Fatalf("the dry run of %s returned %v, want AccessDeniedError", action, err)
		}
		return outcomes(t, rows.NewReader(response), action == "ImportDataKeys")
	}
	message, _ := root.export(t, root.exportBody(t, items...))
	tagKey, exported := b.export(t, b.exportBody(t, items...), "Carries", "tags")
	for action, all := range map[string][]outcome{
		"ExportDataKeys": exported,
		"ImportDataKeys": outcomesOf("ImportDataKeys", importBody(t, message, targets...)),
		"TagDataKeys":    outcomesOf("TagDataKeys", append(rows.AppendMessage(nil, tagKey), sealedBody(t, items...)...)),
	} {
		for i, context := range contexts {
			want := forbidden
			if context == pay {
				want = ""
			}
			if all[i].code != want {
				t.Errorf("%s, row %d: got the code %q, want %q", action, i, all[i].code, want)
			}
		}
	}
}

// The region has many tagged keys. A user may list them all, but may read the tags and details of only one.
// ListTagResources returns only that key's tag. DescribeKeys lists every key's ARN, but only that key's details.
func TestListsOmitKeysThatTheCallerMayNotRead(t *testing.T) {
	h, all, _ := tagged(t)
	ours := h.ok(t, "CreateKey", params{"Description": "ours", "Tags": `[{"TagKey":"k0","TagValue":"ours"}]`}).
		text("KeyMetadata.KeyId")
	u := h.newUser(t, allow("kms:ListKeys", "*"), allow("kms:DescribeKey kms:ListTagResources", kmsARN+"key/"+ours))
	for _, p := range []params{all, with(all, "Tag.1.Key", "k0")} {
		r := u.ok(t, "ListTagResources", p)
		wantTexts(t, r, "TagResources.TagResource[].TagValue", "ours")
		if token := r.text("NextToken"); token != "" {
			t.Errorf("got the NextToken %q, which reveals that other keys have the tag", token)
		}
	}
	h.newUser(t).fails(t, forbidden, "ListTagResources", all)

	r := u.ok(t, "DescribeKeys", params{"PageSize": "100"})
	if strings.Count(r.raw, `"KeyState"`) != 1 || !strings.Contains(r.raw, `"ours"`) {
		t.Errorf("got %s, want the details of only the user's own key", r.raw)
	}
	if got := strings.Count(r.raw, `"Arn"`); got != r.number("TotalCount") {
		t.Errorf("the list has %d ARNs, want one for each of its %d keys", got, r.number("TotalCount"))
	}

	// The action ExplainRefusal looks up a denied request by its id. DescribeKeys has omitted the other keys' details,
	// but that does not count as a denial, so ExplainRefusal must not find that request.
	h.fails(t, protocol.CodeForbiddenResourceNotFound, "ExplainRefusal", params{"Request": r.text("RequestId")})
}

func TestTaggingSeveralKeysNeedsThePermissionOnEach(t *testing.T) {
	h := newHarness(t, Limits{})
	p := tagFixture(t, h)
	u := h.newUser(t, allow("kms:*", kmsARN+"key/"+p["ResourceId.1"]))
	u.expectDenied(t, entry("TagResources"), with(p, "ResourceId.2", h.newKey(t)))
}
