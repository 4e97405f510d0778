package api

import (
	"fmt"
	"testing"

	"meridian/cluster/protocol"
)

// encryptsUnder checks which key a single call, a batch and an AWS call use for a name, and which key their audit
// records name. An empty want means a denial.
func (h *harness) encryptsUnder(t *testing.T, signedFor, name, want string) {
	t.Helper()
	p := params{protocol.ParamRegionID: signedFor, "KeyId": name, "Plaintext": b64("x")}
	single := h.call(t, "Encrypt", p)
	batch := h.ok(t, "BatchEncrypt", with(p, "Items", "[{},{}]"))
	for _, r := range append(batch.items(), single) {
		isDenied := r.text("Code") == protocol.CodeForbiddenNoPermission
		if r.text("KeyId") != want || isDenied != (want == "") {
			t.Errorf("%s for %s: got %v, want the key %q", name, signedFor, r.body, want)
		}
	}
	inAWS := h.callAWSFor(t, signedFor, "Encrypt", fields{"KeyId": name, "Plaintext": b64("x")})
	if isDenied := inAWS.code == "AccessDeniedException"; isDenied != (want == "") {
		t.Errorf("%s for %s in the AWS API: got %s, want the key %q", name, signedFor, inAWS.raw, want)
	}
	if want == "" {
		return
	}
	for _, r := range []reply{single, batch, inAWS} {
		record := h.lastAuditRecord(t, r)
		if record.Key != want || record.Alias != name || len(record.Keys) > 1 {
			t.Errorf("the audit record is %+v, want only the key %s, with the alias %s", record, want, name)
		}
	}
}

// All requests arrive in region b, from users of region a.
func TestDefaultAliasFallsBackToTheOtherDefaultKey(t *testing.T) {
	f := newFailoverFixture(t)
	const denied = ""
	keyA := f.lost.arn("key/" + f.lostDefault)
	keyB := f.lost.arn("key/" + f.ownDefault)
	newUser := func(statements ...string) *harness {
		u := f.lost.newUser(t, statements...)
		f.settle(t)
		return u.at(f.partner)
	}
	for name, test := range map[string]struct {
		statements []string
		forA, forB string // the key for a request that is signed for that region
	}{
		"allowed on a's key": {[]string{allow("kms:*", keyA)}, f.lostDefault, f.lostDefault},
		"allowed on b's key": {[]string{allow("kms:*", keyB)}, f.ownDefault, f.ownDefault},
		"allowed on both":    {[]string{allow("kms:*", "*")}, f.lostDefault, f.ownDefault},
		"allowed on neither": {[]string{allow("kms:Decrypt", "*")}, denied, denied},
		"denied on b's key":  {[]string{allow("kms:*", keyA), deny("kms:*", keyB)}, f.lostDefault, denied},
		"denied on a's key":  {[]string{allow("kms:*", keyA), deny("kms:*", keyA)}, denied, denied},
	} {
		u := newUser(test.statements...)
		t.Run(name, func(t *testing.T) {
			u.encryptsUnder(t, regionA, protocol.FirstAlias, test.forA)
			u.encryptsUnder(t, regionB, protocol.FirstAlias, test.forB)
		})
	}

	app := newUser(allow("kms:*", keyA))
	encrypt := params{"KeyId": protocol.FirstAlias, "Plaintext": b64("x")}
	t.Run("other names", func(t *testing.T) {
		for _, name := range []string{f.ownDefault, f.partner.arn(protocol.FirstAlias), "alias/paired"} {
			app.fails(t, protocol.CodeForbiddenNoPermission, "Encrypt", with(encrypt, "KeyId", name))
		}
	})
	t.Run("management calls", func(t *testing.T) {
		app.fails(t, protocol.CodeForbiddenNoPermission, "DescribeKey", params{"KeyId": protocol.FirstAlias})
		app.failsAWS(t, "AccessDeniedException", "RotateKeyOnDemand", fields{"KeyId": protocol.FirstAlias})
	})
	t.Run("a decryption that names the alias", func(t *testing.T) {
		blob := app.okAWS(t, "Encrypt", fields{"KeyId": protocol.FirstAlias, "Plaintext": b64("x")}).text("CiphertextBlob")
		r := app.callAWSFor(t, regionB, "Decrypt", fields{"KeyId": protocol.FirstAlias, "CiphertextBlob": blob})
		if r.text("Plaintext") != b64("x") {
			t.Errorf("got %s, want the plaintext", r.raw)
		}
	})
	t.Run("a local user", func(t *testing.T) {
		u := f.partner.root()
		u.user = freshName()
		u.ok(t, "CreateUser", params{"UserName": u.user, "Local": "true"})
		u = u.newAccessKey(t)
		u.may(t, allow("kms:*", f.partner.arn("key/"+f.lostDefault)))
		u.encryptsUnder(t, regionB, protocol.FirstAlias, denied)
	})
	t.Run("each item of a batch decides for itself", func(t *testing.T) {
		row := func(value string) string { return when("StringEquals", "kms:EncryptionContext:row", value) }
		u := newUser(allow("kms:*", keyA), allow("kms:*", keyB, row("b")), deny("kms:*", keyB, row("secret")))
		items := `[{}, {"EncryptionContext":{"row":"b"}}, {}, {"EncryptionContext":{"row":"secret"}}]`
		results := u.ok(t, "BatchEncrypt", with(encrypt, "Items", items)).items()
		for i, want := range []string{f.lostDefault, f.ownDefault, f.lostDefault, denied} {
			if got := results[i].text("KeyId"); got != want {
				t.Errorf("item %d has the key %q, want %q", i, got, want)
			}
		}
	})
	t.Run("a Deny in the key policy", func(t *testing.T) {
		f.partner.setKeyPolicy(t, f.ownDefault, deny("kms:Encrypt", "*", whom("*")))
		app.encryptsUnder(t, regionB, protocol.FirstAlias, denied)
	})
}

// A key gets long aliases until one is refused. The partner must still serve the key.
func TestAliasThatMakesAKeyTooLargeToReplicateIsRefused(t *testing.T) {
	f := newFailoverFixture(t)
	alias := func(i int) params { return params{"KeyId": f.paired, "AliasName": fmt.Sprintf("alias/%0250d", i)} }
	f.lost.ok(t, "CreateAlias", with(alias(0), "KeyId", f.lostDefault))
	count := 1
	for count < 450 && f.lost.call(t, "CreateAlias", alias(count)).code == "" {
		count++
	}
	if count < 300 {
		t.Fatalf("alias %d was refused, want room for 300", count)
	}
	f.lost.fails(t, protocol.CodeRejectedLimitExceeded, "CreateAlias", alias(count))
	f.lost.fails(t, protocol.CodeRejectedLimitExceeded, "UpdateAlias", alias(0))
	f.lost.ok(t, "UpdateAlias", alias(1)) // the key has it already
	f.settle(t)
	f.partner.encrypt(t, f.paired, b64("x"))
}
