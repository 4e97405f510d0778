package api

import (
	"strings"
	"testing"

	"meridian/cluster/protocol"
)

// denyAllBut returns a statement of an AWS key policy that denies an action to everyone except the given users.
func denyAllBut(action string, users ...string) string {
	prefix := `"arn:aws:iam::` + awsAccount + `:user/`
	arns := prefix + strings.Join(users, `",`+prefix) + `"`
	return deny(action, "*", `"Principal":"*"`, `"Condition":{"ArnNotEquals":{"aws:PrincipalArn":[`+arns+`]}}`)
}

// A key policy denies Encrypt to everyone but two users. Any other user is denied in both APIs, even with kms:*. The
// two still need a permission of their own.
func TestOnlyTheExceptedUsersCanUseAKey(t *testing.T) {
	h := newHarness(t, Limits{})
	all := allow("kms:*", "*")
	owner := h.newUser(t, all)
	other := h.newUser(t, all)
	powerless := h.newUser(t)
	key := h.newKey(t)
	request := fields{"KeyId": key, "Plaintext": "AA=="}
	h.putAWSPolicy(t, key, denyAllBut("kms:Encrypt", owner.user, powerless.user))
	owner.okAWS(t, "Encrypt", request)
	other.failsAWS(t, awsDenied, "Encrypt", request)
	other.fails(t, protocol.CodeForbiddenNoPermission, "Encrypt", sealing(key))
	other.okAWS(t, "DescribeKey", fields{"KeyId": key})
	// This user is exempt from the Deny, but no policy allows it to encrypt.
	powerless.failsAWS(t, awsDenied, "Encrypt", request)

	// A renamed user stays exempt from the Deny. Another user who takes the old name does not become exempt.
	h.ok(t, "UpdateUser", params{"UserName": owner.user, "NewUserName": "renamed"})
	h.ok(t, "UpdateUser", params{"UserName": other.user, "NewUserName": owner.user})
	owner.okAWS(t, "Encrypt", request)
	other.failsAWS(t, awsDenied, "Encrypt", request)
	h.wantAWSPolicy(t, key, awsKeyPolicy(denyAllBut("kms:Encrypt", "renamed", powerless.user)))

	// A new user who takes a deleted user's name does not inherit that user's exemption from the Deny.
	h.ok(t, "DeleteAccessKey", powerless.named())
	h.ok(t, "DeleteUser", params{"UserName": powerless.user})
	later := h.userNamed(t, powerless.user)
	later.may(t, all)
	later.failsAWS(t, awsDenied, "Encrypt", request)
	shown := h.okAWS(t, "GetKeyPolicy", fields{"KeyId": key}).text("Policy")
	if strings.Contains(shown, later.user) {
		t.Errorf("the policy seems to except the new user: %s", shown)
	}

	// A policy cannot exempt a user who does not exist.
	unknown := fields{"KeyId": key, "Policy": awsKeyPolicy(denyAllBut("kms:Encrypt", "nobody"))}
	says(t, h.failsAWS(t, awsMalformedPolicy, "PutKeyPolicy", unknown), "nobody")
}

func TestKeyPolicyThatDeniesAllButSomeUsersMustExceptItsAuthor(t *testing.T) {
	h := newHarness(t, Limits{})
	author := h.newUser(t, allow("kms:*", "*"))
	other := h.newUser(t)
	key := h.newKey(t)
	locking := fields{"KeyId": key, "Policy": awsKeyPolicy(denyAllBut("kms:*", other.user))}
	author.failsAWS(t, awsMalformedPolicy, "PutKeyPolicy", locking)
	author.putAWSPolicy(t, key, denyAllBut("kms:*", other.user, author.user))
}

// In Alibaba Cloud's syntax, a key policy may use NotPrincipal to deny everyone but some users. NotPrincipal is
// rejected in three cases: in an Allow statement, together with Principal, and if it names an unknown user or "*".
func TestNativeKeyPolicyHasNotPrincipal(t *testing.T) {
	h := newHarness(t, Limits{})
	owner := h.newUser(t, allow("kms:*", "*"))
	other := h.newUser(t, allow("kms:*", "*"))
	key := h.newKey(t)
	but := func(name string) string { return strings.Replace(whom(name), "Principal", "NotPrincipal", 1) }
	h.setKeyPolicy(t, key, deny("kms:Encrypt", "*", but("user/"+owner.user)))
	owner.encrypt(t, key, "hello")
	other.fails(t, protocol.CodeForbiddenNoPermission, "Encrypt", sealing(key))
	for statement, reason := range map[string]string{
		allow("kms:Encrypt", "*", but("user/"+owner.user)):              "only a Deny",
		deny("kms:Encrypt", "*", but("user/"+owner.user), whom("root")): "without a Principal",
		deny("kms:Encrypt", "*", but("user/nobody")):                    "nobody",
		deny("kms:Encrypt", "*", but("*")):                              "*",
	} {
		r := h.call(t, "SetKeyPolicy", params{"KeyId": key, "Policy": document(statement)})
		if r.status != 400 || !strings.Contains(r.message(), reason) {
			t.Errorf("%s: %s; want a rejection that says %q", statement, r.raw, reason)
		}
	}
}

// A key policy denies DescribeKey to everyone but one user. The partner region must enforce the policy in the same way,
// also after a restore from a backup, and after it has taken over the key.
func TestExceptionsHoldInThePartnerAndAfterARestore(t *testing.T) {
	w := newPairedWorld(t, 0)
	w.a.learnPartnerLevel(t)
	owner := w.a.newUser(t, allow("kms:*", "*"))
	other := w.a.newUser(t, allow("kms:*", "*"))
	key := fields{"KeyId": w.a.newKey(t)}
	w.a.putAWSPolicy(t, key["KeyId"].(string), denyAllBut("kms:DescribeKey", owner.user))
	w.settle()
	check := func() {
		t.Helper()
		owner.signingIn(w.b.harness).okAWS(t, "DescribeKey", key)
		other.signingIn(w.b.harness).failsAWS(t, awsDenied, "DescribeKey", key)
	}
	check()
	w.b.restore(w.b.backUp(), true)
	w.b.takeOver()
	check()
}

// A key policy denies every action except kms:ListAliases. Listing that key's aliases through the AWS API must still
// work, although the server handles it internally as another action, ListAliasesByKeyId.
func TestDenyOfEverythingButListAliasesLetsThemBeListed(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t, allow("kms:*", "*"))
	key := h.newKey(t)
	h.putAWSPolicy(t, key, strings.Replace(deny("kms:ListAliases", "*", `"Principal":"*"`), "Action", "NotAction", 1))
	u.okAWS(t, "ListAliases", fields{"KeyId": key})
	u.failsAWS(t, awsDenied, "DescribeKey", fields{"KeyId": key})
}
