package users_test

import (
	"fmt"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// A key policy denies Encrypt to a user, who is then deleted. A new user of the same name must still be denied that
// key.
func TestKeyPolicyDenyOutlivesItsUser(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key, u := h.NewKey(t), h.NewUser(t, apitest.Allow("kms:Encrypt", "*"))
	h.SetKeyPolicy(t, key, apitest.Deny("kms:Encrypt", "*", apitest.Whom("user/"+u.User)))
	attachment := u.Named()
	h.OK(t, "DetachPolicyFromUser", attachment)
	h.OK(t, "DeleteAccessKey", attachment)
	h.OK(t, "DeleteUser", attachment)
	again := h.UserNamed(t, u.User)
	h.OK(t, "AttachPolicyToUser", attachment)
	again.OK(t, "Encrypt", apitest.Sealing(h.NewKey(t)))
	again.Fails(t, apitest.Forbidden, "Encrypt", apitest.Sealing(key))
}

// A user who is denied Decrypt on a key could re-encrypt its ciphertext under another key, and decrypt that. So if a
// Deny overrides the user's permission to decrypt with the source key, ReEncrypt is denied too. The Deny does not
// affect ReEncrypt if it is on the destination key, or if the user has no Allow for Decrypt that it could override.
func TestDeniedDecryptAlsoDeniesReEncrypt(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	secret, open := h.NewKey(t), h.NewKey(t)
	move := params{"CiphertextBlob": h.OK(t, "Encrypt", apitest.Sealing(secret)).Text("CiphertextBlob"),
		"DestinationKeyId": open}
	noDecrypt := apitest.Deny("kms:Decrypt", apitest.KMSARN+"key/"+secret)
	for name, c := range map[string]struct {
		statements []string
		allowed    bool
	}{
		"no Deny":              {[]string{apitest.Allow("kms:*", "*")}, true},
		"a Deny on the source": {[]string{apitest.Allow("kms:*", "*"), noDecrypt}, false},
		"a Deny on the target": {[]string{apitest.Allow("kms:*", "*"),
			apitest.Deny("kms:Decrypt", apitest.KMSARN+"key/"+open)}, true},
		"never allowed to decrypt": {[]string{apitest.Allow("kms:ReEncrypt*", "*"), noDecrypt}, true},
	} {
		if r := h.NewUser(t, c.statements...).Call(t, "ReEncrypt", move); (r.Code == "") != c.allowed {
			t.Errorf("%s: ReEncrypt returned %s; want allowed = %t", name, r.Raw, c.allowed)
		}
	}
}

// Policies copied from Alibaba Cloud can have statements for other services, and conditions on MFA or a VPC. Meridian
// must accept such policies, and treat every request as having no MFA and no VPC. The last five cases check
// ForAllValues and ForAnyValue on the names in the encryption context.
func TestConditionsOfPublishedPolicies(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	const names = "kms:EncryptionContextKeys"
	for _, c := range []struct {
		condition, context string
		allowed            bool
	}{
		{apitest.When("Bool", "acs:MFAPresent", "true"), "", false},
		{apitest.When("Bool", "acs:MFAPresent", "false"), "", true},
		{apitest.When("StringEquals", "acs:SourceVpc", "vpc-1"), "", false},
		{apitest.When("StringNotEquals", "acs:SourceVpc", "vpc-1"), "", true},
		{apitest.When("ForAllValues:StringEquals", names, "a"), "", true},
		{apitest.When("ForAllValues:StringEquals", names, "a"), `{"a":"1"}`, true},
		{apitest.When("ForAllValues:StringEquals", names, "a"), `{"a":"1","b":"2"}`, false},
		{apitest.When("ForAnyValue:StringEquals", names, "a"), "", false},
		{apitest.When("ForAnyValue:StringEquals", names, "b"), `{"a":"1","b":"2"}`, true},
	} {
		ofOtherService := apitest.Allow("oss:GetObject", "*", apitest.When("StringLike", "oss:Prefix", "a*"))
		u := h.NewUser(t, apitest.Allow("kms:Encrypt", "*", c.condition), ofOtherService)
		if r := u.Call(t, "Encrypt", apitest.Sealing(key, "EncryptionContext", c.context)); (r.Code == "") != c.allowed {
			t.Errorf("%s with the context %s: got %s; want allowed = %t", c.condition, c.context, r.Raw, c.allowed)
		}
	}
}

// A user is exported from one region (transfer.here) and imported into another (transfer.there). Each case then takes
// away the user's permission to encrypt in the second region, and imports the user again. That import must not bring
// the permission back.
func TestImportRestoresNoRemovedRight(t *testing.T) {
	// The parameter named "first" is the original export. The method transfer.carry exports and imports the user again,
	// and checks that the response contains the given words.
	for name, remove := range map[string]func(transfer *apitest.UserTransfer, u *apitest.Harness, first params){
		"an older export after a newer one": func(transfer *apitest.UserTransfer, u *apitest.Harness, first params) {
			u.May(t, apitest.Deny("kms:*", "*"))
			transfer.Carry(t, u)
			apitest.Says(t, transfer.There.Fails(t, protocol.CodeEntityAlreadyExistsUser, "ImportUser", first),
				"newer export")
		},
		"an older export that recreates the user": func(transfer *apitest.UserTransfer, u *apitest.Harness, first params) {
			transfer.Carry(t, u)
			for _, action := range []string{"DetachPolicyFromUser", "DeleteAccessKey", "DeleteUser"} {
				transfer.There.OK(t, action, u.Named())
			}
			apitest.Says(t, transfer.There.Fails(t, protocol.CodeEntityAlreadyExistsUser, "ImportUser",
				apitest.With(first, "Recreate", "true")), "newer export")
			apitest.Says(t, transfer.There.OK(t, "ImportUser", apitest.With(transfer.Export(t, u), "Recreate", "true")),
				"the user is created")
		},
		"a policy that was detached here": func(transfer *apitest.UserTransfer, u *apitest.Harness, _ params) {
			transfer.There.OK(t, "DetachPolicyFromUser", u.Named())
			transfer.Carry(t, u, "stays detached")
		},
		"a user that was deleted here": func(transfer *apitest.UserTransfer, u *apitest.Harness, _ params) {
			for _, action := range []string{"DetachPolicyFromUser", "DeleteAccessKey", "DeleteUser"} {
				transfer.There.OK(t, action, u.Named())
			}
			transfer.Carry(t, u, "stays deleted")
			transfer.There.Fails(t, protocol.CodeEntityNotExistUser, "GetUser", u.Named())
		},
	} {
		transfer := apitest.NewUserTransfer(t)
		u, key := transfer.Here.NewUser(t, apitest.Allow("kms:Encrypt", "*")), transfer.There.NewKey(t)
		first := transfer.Export(t, u)
		transfer.There.OK(t, "ImportUser", first)
		abroad(transfer, u).OK(t, "Encrypt", apitest.Sealing(key))
		remove(transfer, u, first)
		if r := abroad(transfer, u).Call(t, "Encrypt", apitest.Sealing(key)); r.Code == "" {
			t.Errorf("%s: the user can encrypt again", name)
		}
	}
}

// A user is denied the key behind alias/pay, and is imported into another region. The import translates the Deny to the
// key that has the same alias in that region.
func TestImportKeepsADenyWhenAnAliasMoves(t *testing.T) {
	transfer := apitest.NewUserTransfer(t)
	here, there := transfer.Here.KeyCalled(t, "alias/pay"), transfer.There.KeyCalled(t, "alias/pay")
	u := transfer.Here.NewUser(t, apitest.Allow("kms:Encrypt", "*"),
		apitest.Deny("kms:Encrypt", apitest.KMSARN+"key/"+here))
	transfer.Carry(t, u)

	// The alias then moves to another key. The next import must warn, and keep the Deny on the original key.
	transfer.There.OK(t, "UpdateAlias", params{"AliasName": "alias/pay", "KeyId": transfer.There.NewKey(t)})
	transfer.Carry(t, u, "would remove its Deny")
	abroad(transfer, u).Fails(t, apitest.Forbidden, "Encrypt", apitest.Sealing(there))

	// If the Deny is removed in the source region, the next import removes it in the destination too, and reports that.
	u.May(t, apitest.Allow("kms:Encrypt", "*"))
	transfer.Carry(t, u, "no longer denies anything on "+apitest.FarARN+"key/"+there)
}

// BenchmarkCheckPolicyAtTheLimits changes a policy that 1,000 users share, in a region of 10,000 keys.
func BenchmarkCheckPolicyAtTheLimits(b *testing.B) {
	h := apitest.NewHarness(b, api.Limits{})
	const allKeys = "acs:kms:*:*:key/*"
	h.OK(b, "CreatePolicy", params{"PolicyName": "base",
		"PolicyDocument": apitest.Document(apitest.Allow("kms:DescribeKey kms:ListKeyVersions", allKeys))})
	for i := range 999 {
		u := h.NewUser(b, apitest.Allow("kms:Encrypt kms:Decrypt", allKeys,
			apitest.When("StringEquals", "kms:tag/team", fmt.Sprint(i))))
		h.OK(b, "AttachPolicyToUser", u.Named("PolicyName", "base"))
	}
	for i := range 10_000 {
		h.OK(b, "CreateKey", params{"Tags": fmt.Sprintf(`[{"TagKey":"team","TagValue":"%d"}]`, i%1000)})
	}
	change := params{"Change": "PolicyVersion", "PolicyName": "base",
		"PolicyDocument": apitest.Document(apitest.Allow("kms:DescribeKey", allKeys))}
	for b.Loop() {
		if r := h.OK(b, "CheckPolicy", change); strings.Count(r.Raw, "kms:ListKeyVersions") != 999 {
			b.Fatalf("not every user loses the action: %.300s", r.Raw)
		}
	}
}
