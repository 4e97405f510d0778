package pairs_test

import (
	"fmt"
	"testing"

	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/store/storetest/tier"
)

// encryptsUnder checks which key a single call, a batch and an AWS call use for the first alias, and which key their
// audit records name. An empty want means a denial.
func encryptsUnder(t *testing.T, h *apitest.Harness, signedFor, want string) {
	t.Helper()
	const name = protocol.FirstAlias
	p := params{protocol.ParamRegionID: signedFor, "KeyId": name, "Plaintext": apitest.B64("x")}
	single := h.Call(t, "Encrypt", p)
	batch := h.OK(t, "BatchEncrypt", apitest.With(p, "Items", "[{},{}]"))
	for _, r := range append(batch.Items(), single) {
		isDenied := r.Text("Code") == protocol.CodeForbiddenNoPermission
		if r.Text("KeyId") != want || isDenied != (want == "") {
			t.Errorf("%s for %s: got %v, want the key %q", name, signedFor, r.Body, want)
		}
	}
	inAWS := callAWSFor(t, h, signedFor, "Encrypt", apitest.Fields{"KeyId": name, "Plaintext": apitest.B64("x")})
	if isDenied := inAWS.Code == "AccessDeniedException"; isDenied != (want == "") {
		t.Errorf("%s for %s in the AWS API: got %s, want the key %q", name, signedFor, inAWS.Raw, want)
	}
	if want == "" {
		return
	}
	for _, r := range []apitest.Reply{single, batch, inAWS} {
		record := h.LastAuditRecord(t, r)
		if record.Key != want || record.Alias != name || len(record.Keys) > 1 {
			t.Errorf("the audit record is %+v, want only the key %s, with the alias %s", record, want, name)
		}
	}
}

// All requests arrive in region b, from users of region a.
func TestDefaultAliasFallsBackToTheOtherDefaultKey(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	const denied = ""
	keyA := f.Lost.ARN("key/" + f.LostDefault)
	keyB := f.Lost.ARN("key/" + f.OwnDefault)
	newUser := func(statements ...string) *apitest.Harness {
		u := f.Lost.NewUser(t, statements...)
		f.Settle(t)
		return at(u, f.Partner)
	}
	for name, test := range map[string]struct {
		statements []string
		forA, forB string // the key for a request that is signed for that region
	}{
		"allowed on a's key": {[]string{apitest.Allow("kms:*", keyA)}, f.LostDefault, f.LostDefault},
		"allowed on b's key": {[]string{apitest.Allow("kms:*", keyB)}, f.OwnDefault, f.OwnDefault},
		"allowed on both":    {[]string{apitest.Allow("kms:*", "*")}, f.LostDefault, f.OwnDefault},
		"allowed on neither": {[]string{apitest.Allow("kms:Decrypt", "*")}, denied, denied},
		"denied on b's key":  {[]string{apitest.Allow("kms:*", keyA), apitest.Deny("kms:*", keyB)}, f.LostDefault, denied},
		"denied on a's key":  {[]string{apitest.Allow("kms:*", keyA), apitest.Deny("kms:*", keyA)}, denied, denied},
	} {
		u := newUser(test.statements...)
		t.Run(name, func(t *testing.T) {
			encryptsUnder(t, u, apitest.RegionA, test.forA)
			encryptsUnder(t, u, apitest.RegionB, test.forB)
		})
	}

	app := newUser(apitest.Allow("kms:*", keyA))
	encrypt := params{"KeyId": protocol.FirstAlias, "Plaintext": apitest.B64("x")}
	t.Run("other names", func(t *testing.T) {
		for _, name := range []string{f.OwnDefault, f.Partner.ARN(protocol.FirstAlias), "alias/paired"} {
			app.Fails(t, protocol.CodeForbiddenNoPermission, "Encrypt", apitest.With(encrypt, "KeyId", name))
		}
	})
	t.Run("management calls", func(t *testing.T) {
		app.Fails(t, protocol.CodeForbiddenNoPermission, "DescribeKey", params{"KeyId": protocol.FirstAlias})
		app.FailsAWS(t, "AccessDeniedException", "RotateKeyOnDemand", apitest.Fields{"KeyId": protocol.FirstAlias})
	})
	t.Run("a decryption that names the alias", func(t *testing.T) {
		blob := app.OkAWS(t, "Encrypt", apitest.Fields{"KeyId": protocol.FirstAlias,
			"Plaintext": apitest.B64("x")}).Text("CiphertextBlob")
		r := callAWSFor(t, app, apitest.RegionB, "Decrypt",
			apitest.Fields{"KeyId": protocol.FirstAlias, "CiphertextBlob": blob})
		if r.Text("Plaintext") != apitest.B64("x") {
			t.Errorf("got %s, want the plaintext", r.Raw)
		}
	})
	t.Run("a local user", func(t *testing.T) {
		u := f.Partner.Root()
		u.User = apitest.FreshName()
		u.OK(t, "CreateUser", params{"UserName": u.User, "Local": "true"})
		u = u.NewAccessKey(t)
		u.May(t, apitest.Allow("kms:*", f.Partner.ARN("key/"+f.LostDefault)))
		encryptsUnder(t, u, apitest.RegionB, denied)
	})
	t.Run("each item of a batch decides for itself", func(t *testing.T) {
		row := func(value string) string { return apitest.When("StringEquals", "kms:EncryptionContext:row", value) }
		u := newUser(apitest.Allow("kms:*", keyA), apitest.Allow("kms:*", keyB, row("b")),
			apitest.Deny("kms:*", keyB, row("secret")))
		items := `[{}, {"EncryptionContext":{"row":"b"}}, {}, {"EncryptionContext":{"row":"secret"}}]`
		results := u.OK(t, "BatchEncrypt", apitest.With(encrypt, "Items", items)).Items()
		for i, want := range []string{f.LostDefault, f.OwnDefault, f.LostDefault, denied} {
			if got := results[i].Text("KeyId"); got != want {
				t.Errorf("item %d has the key %q, want %q", i, got, want)
			}
		}
	})
	t.Run("a Deny in the key policy", func(t *testing.T) {
		f.Partner.SetKeyPolicy(t, f.OwnDefault, apitest.Deny("kms:Encrypt", "*", apitest.Whom("*")))
		encryptsUnder(t, app, apitest.RegionB, denied)
	})
}

// A key gets long aliases until one is refused. The partner must still serve the key.
func TestAliasThatMakesAKeyTooLargeToReplicateIsRefused(t *testing.T) {
	tier.Slow(t)
	f := apitest.NewFailoverFixture(t)
	alias := func(i int) params { return params{"KeyId": f.Paired, "AliasName": fmt.Sprintf("alias/%0250d", i)} }
	f.Lost.OK(t, "CreateAlias", apitest.With(alias(0), "KeyId", f.LostDefault))
	count := 1
	for count < 450 && f.Lost.Call(t, "CreateAlias", alias(count)).Code == "" {
		count++
	}
	if count < 300 {
		t.Fatalf("alias %d was refused, want room for 300", count)
	}
	f.Lost.Fails(t, protocol.CodeRejectedLimitExceeded, "CreateAlias", alias(count))
	f.Lost.Fails(t, protocol.CodeRejectedLimitExceeded, "UpdateAlias", alias(0))
	f.Lost.OK(t, "UpdateAlias", alias(1)) // the key has it already
	f.Settle(t)
	f.Partner.Encrypt(t, f.Paired, apitest.B64("x"))
}
