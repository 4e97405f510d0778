package aws_test

import (
	"strconv"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/internal/awspolicy"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

var awsDefaultPolicyLiteral = strconv.Quote(awspolicy.Default(apitest.Account))

// The AWS API's GetKeyPolicy returns a default policy for a new key. After PutKeyPolicy, it returns the policy exactly
// as it was put. If the policy is then replaced through Alibaba Cloud's API, GetKeyPolicy returns the new document, in
// Alibaba Cloud's syntax. PutKeyPolicy does not accept a document in that syntax.
func TestAWSShowsThePolicyThatIsInForce(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t)
	key := h.NewKey(t)
	h.WantAWSPolicy(t, key, awspolicy.Default(apitest.Account))

	statement := apitest.Allow("kms:Encrypt", "*", apitest.AWSPrincipal("user/"+u.User), `"Sid":"<é\u00e9>"`)
	h.PutAWSPolicy(t, key, statement)
	h.WantAWSPolicy(t, key, apitest.AWSKeyPolicy(statement))
	created := h.OkAWS(t, "CreateKey", apitest.Fields{"Policy": apitest.AWSKeyPolicy(statement)}).Text("KeyMetadata.KeyId")
	h.WantAWSPolicy(t, created, apitest.AWSKeyPolicy(statement))
	u.Encrypt(t, created, "hello")

	native := apitest.Allow("kms:DescribeKey", "*", apitest.Whom("user/"+u.User))
	h.SetKeyPolicy(t, key, native)
	h.WantAWSPolicy(t, key, apitest.Document(native))
	h.FailsAWS(t, apitest.AWSMalformedPolicy, "PutKeyPolicy",
		apitest.Fields{"KeyId": key, "Policy": apitest.Document(native)})
	u.OK(t, "DescribeKey", params{"KeyId": key})

	h.MoveTo(t, key, "PendingDeletion")
	h.PutAWSPolicy(t, key)
	h.WantAWSPolicy(t, key, apitest.AWSKeyPolicy())
}

// A key policy allows a user, who is then deleted and replaced by a new user of the same name. The new user must be
// denied. The policy that GetKeyPolicy returns must no longer show the name, and PutKeyPolicy must reject that policy.
func TestAWSPolicyDoesNotPassToALaterUserOfTheSameName(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t)
	key := h.NewKey(t)
	h.PutAWSPolicy(t, key, apitest.Allow("kms:DescribeKey", "*", apitest.AWSPrincipal("user/"+u.User)))
	h.OK(t, "DeleteAccessKey", u.Named())
	h.OK(t, "DeleteUser", params{"UserName": u.User})
	later := h.UserNamed(t, u.User)

	shown := h.OkAWS(t, "GetKeyPolicy", apitest.Fields{"KeyId": key}).Text("Policy")
	if strings.Contains(shown, u.User) {
		t.Errorf("the policy seems to allow the new user: %s", shown)
	}
	h.FailsAWS(t, apitest.AWSMalformedPolicy, "PutKeyPolicy", apitest.Fields{"KeyId": key, "Policy": shown})
	later.FailsAWS(t, apitest.AWSDenied, "DescribeKey", apitest.Fields{"KeyId": key})
}

func TestAWSPolicyShowsNewUserNamesAndKeepsDenialsOfDeletedUsers(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t)
	denied := h.NewUser(t)
	key := h.NewKey(t)
	grant := func(name string) string {
		return apitest.Allow("kms:DescribeKey", "*", apitest.AWSPrincipal("user/"+name))
	}
	denial := apitest.Deny("kms:Encrypt", "*", apitest.AWSPrincipal("user/"+denied.User))
	h.PutAWSPolicy(t, key, grant(u.User), denial)
	h.OK(t, "UpdateUser", params{"UserName": u.User, "NewUserName": "renamed"})
	h.OK(t, "DeleteAccessKey", denied.Named())
	h.OK(t, "DeleteUser", params{"UserName": denied.User})
	h.WantAWSPolicy(t, key, apitest.AWSKeyPolicy(grant("renamed"), denial))
}

// CancelKeyDeletion leaves the key disabled in the AWS API, but enables it in Alibaba Cloud's. So if the key's policy
// is an AWS policy, a cancellation through Alibaba Cloud's API needs kms:EnableKey too.
func TestAWSPolicyDoesNotLetACancellationEnableTheKey(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t)
	key := h.NewKey(t)
	named := apitest.AWSPrincipal("user/" + u.User)
	h.PutAWSPolicy(t, key, apitest.Allow("kms:CancelKeyDeletion", "*", named))
	h.MoveTo(t, key, "PendingDeletion")
	u.FailsSaying(t, protocol.CodeForbiddenNoPermission, "kms:EnableKey", "CancelKeyDeletion", params{"KeyId": key})
	u.OkAWS(t, "CancelKeyDeletion", apitest.Fields{"KeyId": key})

	h.PutAWSPolicy(t, key, apitest.Allow("kms:CancelKeyDeletion kms:EnableKey", "*", named))
	h.MoveTo(t, key, "PendingDeletion")
	u.OK(t, "CancelKeyDeletion", params{"KeyId": key})
}

// For each operation, an AWS-style key policy allows or denies the matching action, such as kms:Encrypt. The operation
// must then be allowed or denied accordingly. With NotAction in place of Action, the statement must not apply to it.
func TestAWSPolicyDecidesEachOperation(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	named := h.NewUser(t, apitest.Allow("kms:*", apitest.KMSARN+"alias/*"))
	powerful := h.NewUser(t, apitest.Allow("kms:*", "*"))
	// Most operations need the policy action of the same name. These are the exceptions.
	actionsOf := map[string]string{
		"ReEncrypt":            "kms:ReEncrypt*",
		"EnableKeyRotation":    "kms:*ableKeyRotation",
		"DisableKeyRotation":   "kms:*ableKeyRotation",
		"GetKeyRotationStatus": "kms:DescribeKey",
		"GetKeyLastUsage":      "kms:DescribeKey",
		"ListKeyPolicies":      "kms:DescribeKey",
		"ListGrants":           "kms:DescribeKey",
		"CreateKey":            "",
		"GenerateRandom":       "",
		"ListAliases":          "",
		"ListKeys":             "",
	}
	except := func(statement string) string { return strings.Replace(statement, `"Action"`, `"NotAction"`, 1) }
	for _, tc := range parityCases {
		actions, isSpecial := actionsOf[tc.operation]
		if !isSpecial {
			actions = "kms:" + tc.operation
		}
		if actions == "" { // This operation is not subject to a key policy.
			continue
		}
		for _, check := range []struct {
			user      *apitest.Harness
			statement string
			isDenied  bool
		}{
			{named, apitest.Allow(actions, "*", apitest.AWSPrincipal("user/"+named.User)), false},
			{named, except(apitest.Allow(actions, "*", apitest.AWSPrincipal("role/"+named.User))), true},
			{powerful, apitest.Deny(actions, "*", apitest.AWSPrincipal("root")), true},
			{powerful, except(apitest.Deny(actions, "*", `"Principal":"*"`)), false},
		} {
			values := newParityKey(t, h, tc.key)
			h.PutAWSPolicy(t, values[1], check.statement)
			body := strings.NewReplacer(values...).Replace("{" + tc.body + "}")
			r := check.user.SendAWS(t, check.user.SignedAWSRequest(tc.operation, body))
			if (r.Code == apitest.AWSDenied) != check.isDenied {
				t.Errorf("%s under %s: %s, want denied to be %t", tc.operation, check.statement, r.Raw, check.isDenied)
			}
		}
	}
}

func TestAWSPolicyConditionsAndDenialsHoldInBothAPIs(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t)
	other := h.NewUser(t)
	powerful := h.NewUser(t, apitest.Allow("kms:*", "*"))
	key := h.NewKey(t)
	h.PutAWSPolicy(t, key,
		apitest.Allow("kms:Encrypt", apitest.AWSARN(apitest.RegionID, "key/"+key), apitest.AWSPrincipal("user/"+u.User),
			apitest.When("StringEquals", "kms:EncryptionContext:app", "pay")),
		apitest.Deny("kms:TagResource", "*", apitest.AWSPrincipal("user/"+powerful.User)))
	inContext := func(app string) apitest.Fields {
		return apitest.Fields{"KeyId": key, "Plaintext": "AA==", "EncryptionContext": apitest.Fields{"app": app}}
	}
	u.OkAWS(t, "Encrypt", inContext("pay"))
	u.Encrypt(t, key, "hello", "EncryptionContext", `{"app":"pay"}`)
	u.FailsAWS(t, apitest.AWSDenied, "Encrypt", inContext("mail"))
	other.FailsAWS(t, apitest.AWSDenied, "Encrypt", inContext("pay"))
	powerful.OkAWS(t, "Encrypt", inContext("mail"))
	powerful.Fails(t, protocol.CodeForbiddenNoPermission, "TagResources",
		params{"ResourceType": "key", "ResourceId.1": key, "Tag.1.Key": "a", "Tag.1.Value": "b"})
}

// As in AWS, a key policy that would deny its author PutKeyPolicy is rejected, unless the request bypasses that check.
func TestAWSPolicyMustNotLockItsAuthorOut(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t, apitest.Allow("kms:*", "*"))
	key := h.NewKey(t)
	locking := apitest.AWSKeyPolicy(apitest.Deny("kms:PutKeyPolicy", "*", `"Principal":"*"`))
	u.FailsAWS(t, apitest.AWSMalformedPolicy, "CreateKey", apitest.Fields{"Policy": locking})
	u.OkAWS(t, "CreateKey", apitest.Fields{"Policy": locking, "BypassPolicyLockoutSafetyCheck": true})
	u.FailsAWS(t, apitest.AWSMalformedPolicy, "PutKeyPolicy", apitest.Fields{"KeyId": key, "Policy": locking})
	u.PutAWSPolicy(t, key)
	u.OkAWS(t, "PutKeyPolicy", apitest.Fields{"KeyId": key, "Policy": locking, "BypassPolicyLockoutSafetyCheck": true})
	u.FailsAWS(t, apitest.AWSDenied, "PutKeyPolicy", apitest.Fields{"KeyId": key, "Policy": apitest.AWSKeyPolicy()})
	h.PutAWSPolicy(t, key) // the root user cannot be locked out
}

// Each case gives a request, its error type ("" for success), and a text that the response must contain.
func TestAWSPolicyRequestsAreValidated(t *testing.T) {
	const tooLong = "LimitExceededException"
	h := apitest.NewHarness(t, api.Limits{})
	unauthorized := h.NewUser(t)
	key := h.NewKey(t)
	missingKey := "0a0a0a0a-1111-4222-8333-444444444444"
	unknownUser := apitest.AWSKeyPolicy(apitest.Allow("kms:Decrypt", "*", apitest.AWSPrincipal("user/nobody"),
		`"Sid":"Readers"`))
	padded := func(size int) string {
		return apitest.AWSKeyPolicy() + strings.Repeat(" ", size-len(apitest.AWSKeyPolicy()))
	}
	// These statements fit the limit of 32768 bytes, but their translation into Alibaba Cloud's syntax does not.
	growing := strings.Repeat(apitest.Allow("kms:*", "*", apitest.AWSPrincipal("user/"+unauthorized.User))+",", 50)
	for _, tc := range []struct {
		operation        string
		input            apitest.Fields
		errorType, named string
	}{
		{"PutKeyPolicy", apitest.Fields{"KeyId": key, "Policy": padded(32768), "PolicyName": "default"}, "", ""},
		{"PutKeyPolicy", apitest.Fields{"KeyId": key, "Policy": padded(32769)}, tooLong, "32768"},
		{"PutKeyPolicy", apitest.Fields{"KeyId": key, "Policy": apitest.AWSKeyPolicy(growing[:len(growing)-1])},
			tooLong, "translation"},
		{"PutKeyPolicy", apitest.Fields{"KeyId": key, "Policy": unknownUser}, apitest.AWSMalformedPolicy,
			`statement 2 (\"Readers\")`},
		{"PutKeyPolicy", apitest.Fields{"KeyId": key, "Policy": ""}, apitest.AWSMalformedPolicy, "JSON"},
		{"PutKeyPolicy", apitest.Fields{"KeyId": key}, "ValidationException", "Policy"},
		{"PutKeyPolicy", apitest.Fields{"KeyId": key, "Policy": apitest.AWSKeyPolicy(), "PolicyName": "b"},
			"NotFoundException", "policy"},
		{"PutKeyPolicy", apitest.Fields{"KeyId": missingKey, "Policy": apitest.AWSKeyPolicy()}, "NotFoundException",
			missingKey},
		{"CreateKey", apitest.Fields{"Policy": unknownUser}, apitest.AWSMalformedPolicy, "nobody"},
		{"GetKeyPolicy", apitest.Fields{"KeyId": key, "PolicyName": "b"}, "NotFoundException", "policy"},
		{"ListKeyPolicies", apitest.Fields{"KeyId": key, "Limit": 1}, "", `{"PolicyNames":["default"],"Truncated":false}`},
		{"ListKeyPolicies", apitest.Fields{"KeyId": missingKey}, "NotFoundException", missingKey},
		{"ListGrants", apitest.Fields{"KeyId": key, "GrantId": "a"}, "", `{"Grants":[],"Truncated":false}`},
		{"ListGrants", apitest.Fields{"KeyId": key, "Marker": "1"}, "InvalidMarkerException", "Marker"},
		{"ListGrants", apitest.Fields{"KeyId": missingKey}, "NotFoundException", missingKey},
	} {
		if r := h.CallAWS(t, tc.operation, tc.input); r.Code != tc.errorType || !strings.Contains(r.Raw, tc.named) {
			t.Errorf("%s %.200v: %s, want %q and a mention of %s", tc.operation, tc.input, r.Raw, tc.errorType, tc.named)
		}
	}
	h.WantAWSPolicy(t, key, padded(32768))
	// An unauthorized caller does not learn which users exist.
	unauthorized.FailsAWS(t, apitest.AWSDenied, "PutKeyPolicy", apitest.Fields{"KeyId": key, "Policy": unknownUser})
	unauthorized.FailsAWS(t, apitest.AWSDenied, "CreateKey", apitest.Fields{"Policy": unknownUser})
}

// Two regions are paired. An AWS key policy that is put in one must be shown and enforced in the other. Its principal
// may name the account of either region. If the policy is later replaced by one in Alibaba Cloud's syntax, that change
// must be replicated too.
func TestAWSPolicyIsReplicatedToThePartner(t *testing.T) {
	a, b := apitest.PairedPeers(t)
	u := a.NewUser(t)
	key := a.NewKey(t)
	inAccountOf := func(p *apitest.Peer) string {
		document := apitest.AWSKeyPolicy(apitest.Allow("kms:DescribeKey", "*", apitest.AWSPrincipal("user/"+u.User)))
		return strings.ReplaceAll(document, apitest.AWSAccount, protocol.AWSAccount(p.Account))
	}
	inPartner := b.Root()
	inPartner.AccessKey = u.AccessKey
	inPartner.Secret = u.Secret
	for _, document := range []string{inAccountOf(a), inAccountOf(b)} {
		a.OkAWS(t, "PutKeyPolicy", apitest.Fields{"KeyId": key, "Policy": document})
		b.WantAWSPolicy(t, key, document)
		inPartner.OkAWS(t, "DescribeKey", apitest.Fields{"KeyId": key})
	}
	native := apitest.Document(apitest.Deny("kms:Decrypt", "*", `"Principal":{"RAM":["*"]}`))
	a.OK(t, "SetKeyPolicy", params{"KeyId": key, "Policy": native})
	b.WantAWSPolicy(t, key, native)
}

// A key or user that is created with Local=true does not exist in the partner region. An AWS key policy must therefore
// be rejected if it names such a key or user by an ARN of the partner region. For a replicated key, such an ARN is
// accepted.
func TestAWSPolicyKeepsLocalKeysAndUsersApartFromThePartner(t *testing.T) {
	a, b := apitest.PairedPeers(t)
	paired := a.NewKey(t)
	local := a.OK(t, "CreateKey", params{"Local": "true"}).Text("KeyMetadata.KeyId")
	a.OK(t, "CreateUser", params{"UserName": "batch", "Local": "true"})
	user := func(p *apitest.Peer) string {
		return strings.ReplaceAll(apitest.AWSPrincipal("user/batch"), apitest.AWSAccount, protocol.AWSAccount(p.Account))
	}
	put := func(key, statement string) apitest.Fields {
		return apitest.Fields{"KeyId": key, "Policy": apitest.AWSKeyPolicy(statement)}
	}
	inPartner := apitest.Allow("kms:Encrypt", protocol.AWSKeyARN(b.ID, b.Account, "*"), user(a))
	apitest.Says(t, a.FailsAWS(t, apitest.AWSMalformedPolicy, "PutKeyPolicy", put(local, inPartner)), "statement 2",
		"key is local")
	ofPartner := apitest.Allow("kms:Encrypt", "*", user(b))
	apitest.Says(t, a.FailsAWS(t, apitest.AWSMalformedPolicy, "PutKeyPolicy", put(paired, ofPartner)), "statement 2",
		"is local")

	accepted := put(paired, inPartner)
	a.OkAWS(t, "PutKeyPolicy", accepted)
	b.WantAWSPolicy(t, paired, accepted["Policy"].(string))
}
