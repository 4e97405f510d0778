package aws_test

import (
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// A key policy denies Encrypt to everyone but two users. Any other user is denied in both APIs, even with kms:*. The
// two still need a permission of their own.
func TestOnlyTheExceptedUsersCanUseAKey(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	all := apitest.Allow("kms:*", "*")
	owner := h.NewUser(t, all)
	other := h.NewUser(t, all)
	powerless := h.NewUser(t)
	key := h.NewKey(t)
	request := apitest.Fields{"KeyId": key, "Plaintext": "AA=="}
	h.PutAWSPolicy(t, key, apitest.DenyAllBut("kms:Encrypt", owner.User, powerless.User))
	owner.OkAWS(t, "Encrypt", request)
	other.FailsAWS(t, apitest.AWSDenied, "Encrypt", request)
	other.Fails(t, protocol.CodeForbiddenNoPermission, "Encrypt", apitest.Sealing(key))
	other.OkAWS(t, "DescribeKey", apitest.Fields{"KeyId": key})
	// This user is exempt from the Deny, but no policy allows it to encrypt.
	powerless.FailsAWS(t, apitest.AWSDenied, "Encrypt", request)

	// A renamed user stays exempt from the Deny. Another user who takes the old name does not become exempt.
	h.OK(t, "UpdateUser", params{"UserName": owner.User, "NewUserName": "renamed"})
	h.OK(t, "UpdateUser", params{"UserName": other.User, "NewUserName": owner.User})
	owner.OkAWS(t, "Encrypt", request)
	other.FailsAWS(t, apitest.AWSDenied, "Encrypt", request)
	h.WantAWSPolicy(t, key, apitest.AWSKeyPolicy(apitest.DenyAllBut("kms:Encrypt", "renamed", powerless.User)))

	// A new user who takes a deleted user's name does not inherit that user's exemption from the Deny.
	h.OK(t, "DeleteAccessKey", powerless.Named())
	h.OK(t, "DeleteUser", params{"UserName": powerless.User})
	later := h.UserNamed(t, powerless.User)
	later.May(t, all)
	later.FailsAWS(t, apitest.AWSDenied, "Encrypt", request)
	shown := h.OkAWS(t, "GetKeyPolicy", apitest.Fields{"KeyId": key}).Text("Policy")
	if strings.Contains(shown, later.User) {
		t.Errorf("the policy seems to except the new user: %s", shown)
	}

	// A policy cannot exempt a user who does not exist.
	unknown := apitest.Fields{"KeyId": key, "Policy": apitest.AWSKeyPolicy(apitest.DenyAllBut("kms:Encrypt", "nobody"))}
	apitest.Says(t, h.FailsAWS(t, apitest.AWSMalformedPolicy, "PutKeyPolicy", unknown), "nobody")
}

func TestKeyPolicyThatDeniesAllButSomeUsersMustExceptItsAuthor(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	author := h.NewUser(t, apitest.Allow("kms:*", "*"))
	other := h.NewUser(t)
	key := h.NewKey(t)
	locking := apitest.Fields{"KeyId": key, "Policy": apitest.AWSKeyPolicy(apitest.DenyAllBut("kms:*", other.User))}
	author.FailsAWS(t, apitest.AWSMalformedPolicy, "PutKeyPolicy", locking)
	author.PutAWSPolicy(t, key, apitest.DenyAllBut("kms:*", other.User, author.User))
}

// In Alibaba Cloud's syntax, a key policy may use NotPrincipal to deny everyone but some users. NotPrincipal is
// rejected in three cases: in an Allow statement, together with Principal, and if it names an unknown user or "*".
func TestNativeKeyPolicyHasNotPrincipal(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	owner := h.NewUser(t, apitest.Allow("kms:*", "*"))
	other := h.NewUser(t, apitest.Allow("kms:*", "*"))
	key := h.NewKey(t)
	but := func(name string) string { return strings.Replace(apitest.Whom(name), "Principal", "NotPrincipal", 1) }
	h.SetKeyPolicy(t, key, apitest.Deny("kms:Encrypt", "*", but("user/"+owner.User)))
	owner.Encrypt(t, key, "hello")
	other.Fails(t, protocol.CodeForbiddenNoPermission, "Encrypt", apitest.Sealing(key))
	for statement, reason := range map[string]string{
		apitest.Allow("kms:Encrypt", "*", but("user/"+owner.User)):                      "only a Deny",
		apitest.Deny("kms:Encrypt", "*", but("user/"+owner.User), apitest.Whom("root")): "without a Principal",
		apitest.Deny("kms:Encrypt", "*", but("user/nobody")):                            "nobody",
		apitest.Deny("kms:Encrypt", "*", but("*")):                                      "*",
	} {
		r := h.Call(t, "SetKeyPolicy", params{"KeyId": key, "Policy": apitest.Document(statement)})
		if r.Status != 400 || !strings.Contains(r.Message(), reason) {
			t.Errorf("%s: %s; want a rejection that says %q", statement, r.Raw, reason)
		}
	}
}

// A key policy denies every action except kms:ListAliases. Listing that key's aliases through the AWS API must still
// work, although the server handles it internally as another action, ListAliasesByKeyId.
func TestDenyOfEverythingButListAliasesLetsThemBeListed(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t, apitest.Allow("kms:*", "*"))
	key := h.NewKey(t)
	h.PutAWSPolicy(t, key, strings.Replace(apitest.Deny("kms:ListAliases", "*", `"Principal":"*"`), "Action",
		"NotAction", 1))
	u.OkAWS(t, "ListAliases", apitest.Fields{"KeyId": key})
	u.FailsAWS(t, apitest.AWSDenied, "DescribeKey", apitest.Fields{"KeyId": key})
}
