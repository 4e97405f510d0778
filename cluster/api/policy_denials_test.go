package api

import (
	"fmt"
	"strings"
	"testing"

	"meridian/cluster/protocol"
)

// A key policy denies Encrypt to a user, who is then deleted. A new user of the same name must still be denied that
// key.
func TestKeyPolicyDenyOutlivesItsUser(t *testing.T) {
	h := newHarness(t, Limits{})
	key, u := h.newKey(t), h.newUser(t, allow("kms:Encrypt", "*"))
	h.setKeyPolicy(t, key, deny("kms:Encrypt", "*", whom("user/"+u.user)))
	attachment := u.named()
	h.ok(t, "DetachPolicyFromUser", attachment)
	h.ok(t, "DeleteAccessKey", attachment)
	h.ok(t, "DeleteUser", attachment)
	again := h.userNamed(t, u.user)
	h.ok(t, "AttachPolicyToUser", attachment)
	again.ok(t, "Encrypt", sealing(h.newKey(t)))
	again.fails(t, forbidden, "Encrypt", sealing(key))
}

// A user who is denied Decrypt on a key could re-encrypt its ciphertext under another key, and decrypt that. So if a
// Deny overrides the user's permission to decrypt with the source key, ReEncrypt is denied too. The Deny does not
// affect ReEncrypt if it is on the destination key, or if the user has no Allow for Decrypt that it could override.
func TestDeniedDecryptAlsoDeniesReEncrypt(t *testing.T) {
	h := newHarness(t, Limits{})
	secret, open := h.newKey(t), h.newKey(t)
	move := params{"CiphertextBlob": h.ok(t, "Encrypt", sealing(secret)).text("CiphertextBlob"), "DestinationKeyId": open}
	noDecrypt := deny("kms:Decrypt", kmsARN+"key/"+secret)
	for name, c := range map[string]struct {
		statements []string
		allowed    bool
	}{
		"no Deny":                  {[]string{allow("kms:*", "*")}, true},
		"a Deny on the source":     {[]string{allow("kms:*", "*"), noDecrypt}, false},
		"a Deny on the target":     {[]string{allow("kms:*", "*"), deny("kms:Decrypt", kmsARN+"key/"+open)}, true},
		"never allowed to decrypt": {[]string{allow("kms:ReEncrypt*", "*"), noDecrypt}, true},
	} {
		if r := h.newUser(t, c.statements...).call(t, "ReEncrypt", move); (r.code == "") != c.allowed {
			t.Errorf("%s: ReEncrypt returned %s; want allowed = %t", name, r.raw, c.allowed)
		}
	}
}

// Policies copied from Alibaba Cloud can have statements for other services, and conditions on MFA or a VPC. Meridian
// must accept such policies, and treat every request as having no MFA and no VPC. The last five cases check
// ForAllValues and ForAnyValue on the names in the encryption context.
func TestConditionsOfPublishedPolicies(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	const names = "kms:EncryptionContextKeys"
	for _, c := range []struct {
		condition, context string
		allowed            bool
	}{
		{when("Bool", "acs:MFAPresent", "true"), "", false},
		{when("Bool", "acs:MFAPresent", "false"), "", true},
		{when("StringEquals", "acs:SourceVpc", "vpc-1"), "", false},
		{when("StringNotEquals", "acs:SourceVpc", "vpc-1"), "", true},
		{when("ForAllValues:StringEquals", names, "a"), "", true},
		{when("ForAllValues:StringEquals", names, "a"), `{"a":"1"}`, true},
		{when("ForAllValues:StringEquals", names, "a"), `{"a":"1","b":"2"}`, false},
		{when("ForAnyValue:StringEquals", names, "a"), "", false},
		{when("ForAnyValue:StringEquals", names, "b"), `{"a":"1","b":"2"}`, true},
	} {
		ofOtherService := allow("oss:GetObject", "*", when("StringLike", "oss:Prefix", "a*"))
		u := h.newUser(t, allow("kms:Encrypt", "*", c.condition), ofOtherService)
		if r := u.call(t, "Encrypt", sealing(key, "EncryptionContext", c.context)); (r.code == "") != c.allowed {
			t.Errorf("%s with the context %s: got %s; want allowed = %t", c.condition, c.context, r.raw, c.allowed)
		}
	}
}

// A user is exported from one region (transfer.here) and imported into another (transfer.there). Each case then takes
// away the user's permission to encrypt in the second region, and imports the user again. That import must not bring
// the permission back.
func TestImportRestoresNoRemovedRight(t *testing.T) {
	// The parameter named "first" is the original export. The method transfer.carry exports and imports the user again,
	// and checks that the response contains the given words.
	for name, remove := range map[string]func(transfer *userTransfer, u *harness, first params){
		"an older export after a newer one": func(transfer *userTransfer, u *harness, first params) {
			u.may(t, deny("kms:*", "*"))
			transfer.carry(t, u)
			says(t, transfer.there.fails(t, protocol.CodeEntityAlreadyExistsUser, "ImportUser", first), "newer export")
		},
		"an older export that recreates the user": func(transfer *userTransfer, u *harness, first params) {
			transfer.carry(t, u)
			for _, action := range []string{"DetachPolicyFromUser", "DeleteAccessKey", "DeleteUser"} {
				transfer.there.ok(t, action, u.named())
			}
			says(t, transfer.there.fails(t, protocol.CodeEntityAlreadyExistsUser, "ImportUser",
				with(first, "Recreate", "true")), "newer export")
			says(t, transfer.there.ok(t, "ImportUser", with(transfer.export(t, u), "Recreate", "true")), "the user is created")
		},
		"a policy that was detached here": func(transfer *userTransfer, u *harness, _ params) {
			transfer.there.ok(t, "DetachPolicyFromUser", u.named())
			transfer.carry(t, u, "stays detached")
		},
		"a user that was deleted here": func(transfer *userTransfer, u *harness, _ params) {
			for _, action := range []string{"DetachPolicyFromUser", "DeleteAccessKey", "DeleteUser"} {
				transfer.there.ok(t, action, u.named())
			}
			transfer.carry(t, u, "stays deleted")
			transfer.there.fails(t, protocol.CodeEntityNotExistUser, "GetUser", u.named())
		},
	} {
		transfer := newUserTransfer(t)
		u, key := transfer.here.newUser(t, allow("kms:Encrypt", "*")), transfer.there.newKey(t)
		first := transfer.export(t, u)
		transfer.there.ok(t, "ImportUser", first)
		transfer.abroad(u).ok(t, "Encrypt", sealing(key))
		remove(transfer, u, first)
		if r := transfer.abroad(u).call(t, "Encrypt", sealing(key)); r.code == "" {
			t.Errorf("%s: the user can encrypt again", name)
		}
	}
}

// A user is denied the key behind alias/pay, and is imported into another region. The import translates the Deny to the
// key that has the same alias in that region.
func TestImportKeepsADenyWhenAnAliasMoves(t *testing.T) {
	transfer := newUserTransfer(t)
	here, there := transfer.here.keyCalled(t, "alias/pay"), transfer.there.keyCalled(t, "alias/pay")
	u := transfer.here.newUser(t, allow("kms:Encrypt", "*"), deny("kms:Encrypt", kmsARN+"key/"+here))
	transfer.carry(t, u)

	// The alias then moves to another key. The next import must warn, and keep the Deny on the original key.
	transfer.there.ok(t, "UpdateAlias", params{"AliasName": "alias/pay", "KeyId": transfer.there.newKey(t)})
	transfer.carry(t, u, "would remove its Deny")
	transfer.abroad(u).fails(t, forbidden, "Encrypt", sealing(there))

	// If the Deny is removed in the source region, the next import removes it in the destination too, and reports that.
	u.may(t, allow("kms:Encrypt", "*"))
	transfer.carry(t, u, "no longer denies anything on "+farARN+"key/"+there)
}

// BenchmarkCheckPolicyAtTheLimits changes a policy that 1,000 users share, in a region of 10,000 keys.
func BenchmarkCheckPolicyAtTheLimits(b *testing.B) {
	h := newHarness(b, Limits{})
	const allKeys = "acs:kms:*:*:key/*"
	h.ok(b, "CreatePolicy", params{"PolicyName": "base", "PolicyDocument": document(allow("kms:DescribeKey kms:ListKeyVersions", allKeys))})
	for i := range 999 {
		u := h.newUser(b, allow("kms:Encrypt kms:Decrypt", allKeys, when("StringEquals", "kms:tag/team", fmt.Sprint(i))))
		h.ok(b, "AttachPolicyToUser", u.named("PolicyName", "base"))
	}
	for i := range 10_000 {
		h.ok(b, "CreateKey", params{"Tags": fmt.Sprintf(`[{"TagKey":"team","TagValue":"%d"}]`, i%1000)})
	}
	change := params{"Change": "PolicyVersion", "PolicyName": "base", "PolicyDocument": document(allow("kms:DescribeKey", allKeys))}
	for b.Loop() {
		if r := h.ok(b, "CheckPolicy", change); strings.Count(r.raw, "kms:ListKeyVersions") != 999 {
			b.Fatalf("not every user loses the action: %.300s", r.raw)
		}
	}
}
