package users_test

import (
	"crypto/tls"
	"net/http"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
)

// wantEncryptAllowed requires that Encrypt succeeds or is denied, as the parameter allowed says.
func wantEncryptAllowed(t *testing.T, h *apitest.Harness, allowed bool, key string, more ...string) {
	t.Helper()
	code := apitest.Forbidden
	if allowed {
		code = ""
	}
	h.Fails(t, code, "Encrypt", apitest.With(params{"KeyId": key, "Plaintext": "AA=="}, more...))
}

// Each case sets a key policy, and four callers try to encrypt. The users "app" and "stranger" have no policy of their
// own, and the user "admin" has one that allows kms:*. No key policy names "stranger", who must always be denied. The
// root user must always be allowed.
func TestPrincipalsOfKeyPolicies(t *testing.T) {
	root := apitest.NewHarness(t, api.Limits{})
	key := root.NewKey(t)
	app := root.NewUser(t)
	stranger := root.NewUser(t)
	admin := root.NewUser(t, apitest.Allow("kms:*", "*"))
	allowApp := apitest.Allow("kms:*", "*", apitest.Whom("user/"+app.User))
	for name, tt := range map[string]struct {
		statements      []string
		appMayEncrypt   bool // the user "app" has no policy of its own, so only the key policy can allow it
		adminMayEncrypt bool
	}{
		"allowing everyone or the account grants nothing": {
			statements: []string{
				apitest.Allow("kms:*", "*", apitest.Whom("*")),
				apitest.Allow("kms:*", "*", apitest.Whom("root")),
				apitest.Allow("kms:*", "*", `"Principal":{"RAM":"*"}`),
			},
			adminMayEncrypt: true,
		},
		"a wildcard with a condition or for users grants nothing": {
			statements: []string{
				apitest.Allow("kms:*", "*", apitest.Whom("*"), apitest.When("Bool", "acs:SecureTransport", "false")),
				apitest.Allow("kms:*", "*", apitest.Whom("user/*")),
			},
			adminMayEncrypt: true,
		},
		"a named user gets the action": {
			statements:      []string{apitest.Allow("kms:Encrypt", "*", apitest.Whom("user/"+app.User))},
			appMayEncrypt:   true,
			adminMayEncrypt: true,
		},
		"a named user gets no other action": {
			statements:      []string{apitest.Allow("kms:Decrypt", "*", apitest.Whom("user/"+app.User))},
			adminMayEncrypt: true,
		},
		"the same name in another account is another user": {
			statements:      []string{apitest.Allow("kms:*", "*", `"Principal":{"RAM":"acs:ram::1:user/`+app.User+`"}`)},
			adminMayEncrypt: true,
		},
		"a Deny overrides the policy of the user that it names": {
			statements:    []string{allowApp, apitest.Deny("kms:Encrypt", "*", apitest.Whom("user/"+admin.User))},
			appMayEncrypt: true,
		},
		"denying everyone denies all users": {
			statements: []string{allowApp, apitest.Deny("kms:*", "*", apitest.Whom("*"))},
		},
		"denying the account denies all users": {
			statements: []string{allowApp, apitest.Deny("kms:*", "*", apitest.Whom("root"))},
		},
	} {
		t.Run(name, func(t *testing.T) {
			root.SetKeyPolicy(t, key, tt.statements...)
			wantEncryptAllowed(t, app, tt.appMayEncrypt, key)
			wantEncryptAllowed(t, admin, tt.adminMayEncrypt, key)
			wantEncryptAllowed(t, stranger, false, key)
			wantEncryptAllowed(t, root, true, key)
		})
	}
}

// A key policy allows a user every action on "*". The user can use that key, but not another one, and can neither list
// keys nor create an alias.
func TestKeyPolicyGrantsNothingBeyondItsKey(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	app := h.NewUser(t)
	h.SetKeyPolicy(t, key, apitest.Allow("*", "*", apitest.Whom("user/"+app.User)))
	wantEncryptAllowed(t, app, true, key)
	wantEncryptAllowed(t, app, false, h.NewKey(t))
	app.Fails(t, apitest.Forbidden, "ListKeys", nil)
	app.Fails(t, apitest.Forbidden, "CreateAlias", params{"KeyId": key, "AliasName": "alias/a"})
}

func TestDenyOfAUserOverridesTheKeyPolicy(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	app := h.NewUser(t, apitest.Deny("kms:Encrypt", "*"))
	h.SetKeyPolicy(t, key, apitest.Allow("*", "*", apitest.Whom("user/"+app.User)))
	wantEncryptAllowed(t, app, false, key)
}

func TestKeyPolicyCannotDenyAnUnknownUser(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	request := params{"KeyId": h.NewKey(t), "Policy": apitest.Document(apitest.Deny("kms:*", "*",
		apitest.Whom("user/absent")))}
	h.Fails(t, protocol.CodeMalformedPolicyDocument, "SetKeyPolicy", request)
}

// A key policy refers to users by name. It applies to the users who had those names when the policy was set, and not to
// users who get the names later.
func TestKeyPolicyIsBoundToTheUser(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	first := h.UserNamed(t, "app")
	statements := []string{
		apitest.Allow("kms:Encrypt", "*", apitest.Whom("user/app")),
		apitest.Allow("kms:Encrypt", "*", apitest.Whom("user/coming")),
	}
	h.SetKeyPolicy(t, key, statements...)

	// The key policy names the user "coming", who did not exist when it was set. Creating that user now gives it no
	// access.
	wantEncryptAllowed(t, h.UserNamed(t, "coming"), false, key)

	// The key policy was bound to the user that had the name "app" when it was set. That user keeps its access after a
	// rename, and a new user with the old name gets none.
	h.OK(t, "UpdateUser", first.Named("NewUserName", "renamed"))
	second := h.UserNamed(t, "app")
	wantEncryptAllowed(t, first, true, key)
	wantEncryptAllowed(t, second, false, key)

	// Setting the same policy again binds it to the new user.
	h.SetKeyPolicy(t, key, statements...)
	wantEncryptAllowed(t, first, false, key)
	wantEncryptAllowed(t, second, true, key)

	// A user who is deleted and created again has no access.
	h.OK(t, "DeleteAccessKey", second.Named())
	h.OK(t, "DeleteUser", second.Named())
	wantEncryptAllowed(t, h.UserNamed(t, "app"), false, key)
}

func TestConditionsOnTheRequest(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t)
	p := params{"KeyId": h.NewKey(t), "Plaintext": "AA=="}
	wantStatus := func(t *testing.T, status int, change func(*http.Request)) {
		t.Helper()
		request := u.Request(apitest.RequestStyles[0], "Encrypt", p)
		change(request)
		if r := u.Serve(t, u.Server, apitest.RequestStyles[0], request); r.Status != status {
			t.Errorf("got %d %s, want the status %d", r.Status, r.Raw, status)
		}
	}

	t.Run("SourceIp comes from the connection or its PROXY header", func(t *testing.T) {
		u.May(t, apitest.Allow("kms:Encrypt", "*", apitest.When("IpAddress", "acs:SourceIp", "10.0.0.0/8")))
		wantStatus(t, 200, func(r *http.Request) { r.RemoteAddr = "10.1.2.3:1" })
		wantStatus(t, 200, func(r *http.Request) { r.RemoteAddr = "[::ffff:10.1.2.3]:1" })
		wantStatus(t, 403, func(r *http.Request) { r.Header.Set("X-Forwarded-For", "10.1.2.3") })
		proxy := apitest.Listen(t, u.Server, apitest.Loopback)
		for header, want := range map[string]int{
			"TCP4 10.1.2.3 192.0.2.9 1 9410": 200,
			"TCP4 192.0.2.1 10.1.2.3 1 9410": 403,
			"UNKNOWN":                        403,
		} {
			request := "PROXY " + header + "\r\n" + headOf(u.Request(apitest.RequestStyles[0], "Encrypt", p))
			if status, err := apitest.Ask(t, apitest.Dial(t, proxy), request); status != want {
				t.Errorf("PROXY %s: got the status %d and the error %v, want %d", header, status, err, want)
			}
		}
	})

	t.Run("SecureTransport comes from the connection", func(t *testing.T) {
		u.May(t, apitest.Allow("kms:Encrypt", "*", apitest.When("Bool", "acs:SecureTransport", "true")))
		wantStatus(t, 200, func(r *http.Request) { r.TLS = new(tls.ConnectionState) })
		wantStatus(t, 403, func(r *http.Request) { r.Header.Set("X-Forwarded-Proto", "https") })
	})

	t.Run("CurrentTime comes from the node's clock", func(t *testing.T) {
		deadline := h.Clock.Now().Add(time.Second).Format(time.RFC3339)
		u.May(t, apitest.Allow("kms:Encrypt", "*", apitest.When("DateLessThan", "acs:CurrentTime", deadline)))
		wantStatus(t, 200, func(*http.Request) {})
		// This request is signed a second before the deadline, but arrives exactly at the deadline.
		wantStatus(t, 403, func(*http.Request) { h.Clock.Advance(time.Second) })
	})
}

// headOf returns the bytes of a GET request on the wire.
func headOf(r *http.Request) string {
	return "GET " + r.URL.RequestURI() + " HTTP/1.1\r\nHost: " + apitest.Host + "\r\n\r\n"
}

func TestConditionsOnTags(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	blue := h.NewUser(t, apitest.Allow("kms:*", "*", apitest.When("StringEquals", "kms:tag/team", "blue")))
	notRed := h.NewUser(t, apitest.Allow("kms:*", "*", apitest.When("StringNotEquals", "kms:tag/team", "red")))
	for _, team := range []string{"", "blue", "red", ""} {
		if team == "" {
			h.OK(t, "UntagResource", params{"KeyId": key, "TagKeys": `["team"]`})
		} else {
			h.OK(t, "TagResource", params{"KeyId": key, "Tags": `[{"TagKey":"team","TagValue":"` + team + `"}]`})
		}
		wantEncryptAllowed(t, blue, team == "blue", key)
		wantEncryptAllowed(t, notRed, team != "red", key)
	}
	// A user cannot gain access by adding the tag that its policy requires.
	blue.Fails(t, apitest.Forbidden, "TagResource", params{"KeyId": key, "Tags": `[{"TagKey":"team","TagValue":"blue"}]`})
}

// The first release stored the parameters EncryptionContext.1.Key=app and EncryptionContext.1.Value=pay as the context
// {"1.Key":"app","1.Value":"pay"}. Such ciphertexts can still be decrypted with that context, so policies must treat it
// as app=pay.
func TestConditionsApplyToAContextInTheFirstReleasesForm(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	blob := h.Encrypt(t, h.NewKey(t), "x", "EncryptionContext", `{"1.Key":"app","1.Value":"pay"}`)
	old := params{"CiphertextBlob": blob, "EncryptionContext": `{"1.Key":"app","1.Value":"pay"}`}
	h.NewUser(t, apitest.Allow("kms:Decrypt", "*", apitest.ForApp("pay"))).OK(t, "Decrypt", old)
	denied := h.NewUser(t, apitest.Allow("kms:Decrypt", "*"), apitest.Deny("kms:Decrypt", "*", apitest.ForApp("pay")))
	denied.Fails(t, apitest.Forbidden, "Decrypt", old)
}

// The user may do anything, but only with the encryption context app=pay.
func TestConditionsOnTheContext(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t, apitest.Allow("kms:*", "*", apitest.ForApp("pay")))
	key := h.NewKey(t)

	// The policy's condition holds for app=pay, however the request encodes the context. It does not hold if the name is
	// spelled "App", or if app=pay is passed as SourceEncryptionContext instead.
	wantEncryptAllowed(t, u, true, key, "EncryptionContext", `{"a":"","app":"p\u0061y","z":""}`)
	wantEncryptAllowed(t, u, true, key, "EncryptionContext.app", "pay")
	wantEncryptAllowed(t, u, true, key, "EncryptionContext.1.Key", "app", "EncryptionContext.1.Value", "pay")
	wantEncryptAllowed(t, u, false, key, "EncryptionContext", `{"App":"pay"}`)
	wantEncryptAllowed(t, u, false, key, "SourceEncryptionContext", apitest.Pay)

	// The user cannot decrypt a ciphertext whose context is app=shop. Passing that context is denied by the policy, and
	// passing app=pay does not match the ciphertext.
	theirs := params{"CiphertextBlob": h.Encrypt(t, key, "x", "EncryptionContext", apitest.Shop)}
	u.Fails(t, apitest.Forbidden, "Decrypt", apitest.With(theirs, "EncryptionContext", apitest.Shop))
	u.Fails(t, protocol.CodeInvalidParameter, "Decrypt", apitest.With(theirs, "EncryptionContext", apitest.Pay))

	// An action that takes no context is denied, even if the request has one, and even directly after an allowed call.
	for _, action := range []string{"DescribeKey", "DisableKey", "ListKeys", "AsymmetricSign", "GetRandomPassword"} {
		p := apitest.With(apitest.Fixtures[action](t, h), "EncryptionContext", apitest.Pay)
		wantEncryptAllowed(t, u, true, key, "EncryptionContext", apitest.Pay)
		u.Fails(t, apitest.Forbidden, action, p)
	}
}

// A user has all permissions on one key, and on all aliases. The root user then points the user's alias at another key.
// The user can no longer encrypt with that alias, move it or delete it. The denials do not reveal the other key's id.
func TestAliasIsAuthorizedAsItsKey(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	ours := h.NewKey(t)
	theirs := h.NewKey(t)
	u := h.NewUser(t, apitest.Allow("kms:*", apitest.KMSARN+"key/"+ours+" "+apitest.KMSARN+"alias/*"))
	move := func(key string) params { return params{"AliasName": "alias/a", "KeyId": key} }
	u.Fails(t, protocol.CodeForbiddenAliasNotFound, "UpdateAlias", move(ours))
	u.OK(t, "CreateAlias", move(ours))
	wantEncryptAllowed(t, u, true, "alias/a")
	h.OK(t, "UpdateAlias", move(theirs))
	for action, p := range map[string]params{
		"Encrypt":     {"KeyId": "alias/a", "Plaintext": "AA=="},
		"UpdateAlias": move(ours),
		"DeleteAlias": move(ours),
	} {
		r := u.Fails(t, apitest.Forbidden, action, p)
		if !strings.Contains(r.Message(), "alias/a") || strings.Contains(r.Raw, theirs) {
			t.Errorf("%s: got %s, want a denial that names the alias but not its key", action, r.Raw)
		}
	}
}

// ReEncrypt needs kms:ReEncryptFrom for the source's key and context, and kms:ReEncryptTo for the destination's. The
// test starts from an allowed request, and varies its keys and contexts. Each variant must be denied with an error that
// names the missing permission.
func TestReEncryptIsAuthorizedForItsSourceAndItsDestination(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	from := h.NewKey(t)
	to := h.NewKey(t)
	pair := h.Pair(t, "EC_SM2", apitest.UsageEncrypt, "SM2PKE")
	u := h.NewUser(t,
		apitest.Allow("kms:ReEncryptFrom", apitest.KMSARN+"key/"+from, apitest.ForApp("pay")),
		apitest.Allow("kms:ReEncryptTo", apitest.KMSARN+"key/"+to, apitest.ForApp("shop")))
	p := params{
		"CiphertextBlob":               h.Encrypt(t, from, "x", "EncryptionContext", apitest.Pay),
		"SourceEncryptionContext":      apitest.Pay,
		"DestinationKeyId":             to,
		"DestinationEncryptionContext": apitest.Shop,
	}
	lacks := func(permission string, p params) {
		t.Helper()
		u.FailsSaying(t, apitest.Forbidden, permission, "ReEncrypt", p)
	}
	u.OK(t, "ReEncrypt", p)
	lacks("ReEncryptTo", apitest.With(p, "DestinationEncryptionContext", apitest.Pay))
	lacks("ReEncryptTo", apitest.With(p, "DestinationKeyId", from))
	lacks("ReEncryptFrom", apitest.With(p, "SourceEncryptionContext", apitest.Shop, "DestinationEncryptionContext",
		apitest.Pay))
	lacks("ReEncryptFrom", apitest.With(p, "CiphertextBlob", h.Encrypt(t, to, "x", "EncryptionContext", apitest.Pay),
		"SourceKeyId", from))

	// A ciphertext of an asymmetric key has no context. It needs kms:ReEncryptFrom, and not kms:AsymmetricDecrypt.
	p = apitest.With(p,
		"SourceEncryptionContext", "-",
		"SourceKeyId", pair["KeyId"],
		"SourceKeyVersionId", pair["KeyVersionId"],
		"SourceEncryptionAlgorithm", "SM2PKE",
		"CiphertextBlob", h.OK(t, "AsymmetricEncrypt", apitest.With(pair, "Plaintext", "AA==")).Text("CiphertextBlob"))
	u.May(t, apitest.Allow("kms:*", "*", apitest.ForApp("shop")))
	lacks("ReEncryptFrom", p)
	u.May(t, apitest.Allow("kms:ReEncryptFrom", apitest.KMSARN+"key/"+pair["KeyId"]),
		apitest.Allow("kms:ReEncryptTo", "*", apitest.ForApp("shop")))
	lacks("ReEncryptTo", apitest.With(p, "DestinationEncryptionContext", apitest.Pay))
	u.OK(t, "ReEncrypt", p)
}

// The user may use keys only with the encryption context app=pay. In each batch action that migrates data keys, the
// rows with that context succeed, and the others are denied.
func TestEachRowOfABatchIsAuthorizedWithItsOwnContext(t *testing.T) {
	root := apitest.NewBatches(t)
	key := root.NewKey(t)
	b := root.As(t, root.NewUser(t, apitest.Allow("kms:*", "*", apitest.ForApp("pay"))))
	var items []apitest.Sealed
	var targets []apitest.SealedFor
	contexts := []string{apitest.Shop, apitest.Pay, apitest.Shop, ``, apitest.Pay}
	for _, context := range contexts {
		items = append(items, apitest.Sealed{Blob: root.Encrypt(t, key, "x", "EncryptionContext", context),
			Context: context})
		targets = append(targets, apitest.SealedFor{Key: key, Context: context})
	}
	outcomesOf := func(action string, body []byte) []apitest.Outcome {
		// Each row has its own context, so the request's EncryptionContext must not affect the authorization.
		response, err := b.Rows(t, action, body, "EncryptionContext", apitest.Pay)
		if err != nil {
			t.Fatalf("%s: %v", action, err)
		}
		if _, err := b.Rows(t, action, body, "DryRun", "true"); apitest.ErrorCode(err) != protocol.CodeAccessDeniedError {
			t.Fatalf("the dry run of %s returned %v, want AccessDeniedError", action, err)
		}
		return apitest.Outcomes(t, rows.NewReader(response), action == "ImportDataKeys")
	}
	message, _ := root.Export(t, root.ExportBody(t, items...))
	tagKey, exported := b.Export(t, b.ExportBody(t, items...), "Carries", "tags")
	for action, all := range map[string][]apitest.Outcome{
		"ExportDataKeys": exported,
		"ImportDataKeys": outcomesOf("ImportDataKeys", apitest.ImportBody(t, message, targets...)),
		"TagDataKeys": outcomesOf("TagDataKeys",
			append(rows.AppendMessage(nil, tagKey), apitest.SealedBody(t, items...)...)),
	} {
		for i, context := range contexts {
			want := apitest.Forbidden
			if context == apitest.Pay {
				want = ""
			}
			if all[i].Code != want {
				t.Errorf("%s, row %d: got the code %q, want %q", action, i, all[i].Code, want)
			}
		}
	}
}

// The region has many tagged keys. A user may list them all, but may read the tags and details of only one.
// ListTagResources returns only that key's tag. DescribeKeys lists every key's ARN, but only that key's details.
func TestListsOmitKeysThatTheCallerMayNotRead(t *testing.T) {
	h, all, _ := apitest.Tagged(t)
	ours := h.OK(t, "CreateKey", params{"Description": "ours", "Tags": `[{"TagKey":"k0","TagValue":"ours"}]`}).
		Text("KeyMetadata.KeyId")
	u := h.NewUser(t, apitest.Allow("kms:ListKeys", "*"),
		apitest.Allow("kms:DescribeKey kms:ListTagResources", apitest.KMSARN+"key/"+ours))
	for _, p := range []params{all, apitest.With(all, "Tag.1.Key", "k0")} {
		r := u.OK(t, "ListTagResources", p)
		apitest.WantTexts(t, r, "TagResources.TagResource[].TagValue", "ours")
		if token := r.Text("NextToken"); token != "" {
			t.Errorf("got the NextToken %q, which reveals that other keys have the tag", token)
		}
	}
	h.NewUser(t).Fails(t, apitest.Forbidden, "ListTagResources", all)

	r := u.OK(t, "DescribeKeys", params{"PageSize": "100"})
	if strings.Count(r.Raw, `"KeyState"`) != 1 || !strings.Contains(r.Raw, `"ours"`) {
		t.Errorf("got %s, want the details of only the user's own key", r.Raw)
	}
	if got := strings.Count(r.Raw, `"Arn"`); got != r.Number("TotalCount") {
		t.Errorf("the list has %d ARNs, want one for each of its %d keys", got, r.Number("TotalCount"))
	}

	// The action ExplainRefusal looks up a denied request by its id. DescribeKeys has omitted the other keys' details,
	// but that does not count as a denial, so ExplainRefusal must not find that request.
	h.Fails(t, protocol.CodeForbiddenResourceNotFound, "ExplainRefusal", params{"Request": r.Text("RequestId")})
}

func TestTaggingSeveralKeysNeedsThePermissionOnEach(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	p := apitest.TagFixture(t, h)
	u := h.NewUser(t, apitest.Allow("kms:*", apitest.KMSARN+"key/"+p["ResourceId.1"]))
	expectDenied(t, u, apitest.Entry("TagResources"), apitest.With(p, "ResourceId.2", h.NewKey(t)))
}
