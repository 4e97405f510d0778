package api

import (
	"strconv"
	"strings"
	"testing"

	"meridian/cluster/api/internal/awspolicy"
	"meridian/cluster/protocol"
)

const (
	awsDenied          = "AccessDeniedException"
	awsMalformedPolicy = "MalformedPolicyDocumentException"

	translatedDefaultPolicy = `{"Version":"1","Statement":[{"Sid":"default","Effect":"Allow","Principal":{"RAM":["` +
		principal + `root"]},"Action":["kms:*"],"Resource":"*"}]}`
)

var awsDefaultPolicyLiteral = strconv.Quote(awspolicy.Default(testAccount))

// awsKeyPolicy returns a key policy in AWS's syntax. It has AWS's default statement, which allows the account every
// action, followed by the given statements.
func awsKeyPolicy(statements ...string) string {
	all := append([]string{allow("kms:*", "*", awsPrincipal("root"))}, statements...)
	return "{\n\t\"Version\": \"2012-10-17\",  \"Statement\": [" + strings.Join(all, ",\r\n") + "]}\n"
}

func awsPrincipal(resource string) string {
	return `"Principal":{"AWS":"arn:aws:iam::` + awsAccount + ":" + resource + `"}`
}

func (h *harness) putAWSPolicy(t *testing.T, key string, statements ...string) {
	t.Helper()
	h.okAWS(t, "PutKeyPolicy", fields{"KeyId": key, "Policy": awsKeyPolicy(statements...)})
}

func (h *harness) wantAWSPolicy(t *testing.T, key, want string) {
	t.Helper()
	r := h.okAWS(t, "GetKeyPolicy", fields{"KeyId": key})
	if r.text("Policy") != want || r.text("PolicyName") != "default" {
		t.Errorf("GetKeyPolicy returns %s, want the policy %q", r.raw, want)
	}
}

// The AWS API's GetKeyPolicy returns a default policy for a new key. After PutKeyPolicy, it returns the policy exactly
// as it was put. If the policy is then replaced through Alibaba Cloud's API, GetKeyPolicy returns the new document, in
// Alibaba Cloud's syntax. PutKeyPolicy does not accept a document in that syntax.
func TestAWSShowsThePolicyThatIsInForce(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t)
	key := h.newKey(t)
	h.wantAWSPolicy(t, key, awspolicy.Default(testAccount))

	statement := allow("kms:Encrypt", "*", awsPrincipal("user/"+u.user), `"Sid":"<é\u00e9>"`)
	h.putAWSPolicy(t, key, statement)
	h.wantAWSPolicy(t, key, awsKeyPolicy(statement))
	created := h.okAWS(t, "CreateKey", fields{"Policy": awsKeyPolicy(statement)}).text("KeyMetadata.KeyId")
	h.wantAWSPolicy(t, created, awsKeyPolicy(statement))
	u.encrypt(t, created, "hello")

	native := allow("kms:DescribeKey", "*", whom("user/"+u.user))
	h.setKeyPolicy(t, key, native)
	h.wantAWSPolicy(t, key, document(native))
	h.failsAWS(t, awsMalformedPolicy, "PutKeyPolicy", fields{"KeyId": key, "Policy": document(native)})
	u.ok(t, "DescribeKey", params{"KeyId": key})

	h.moveTo(t, key, "PendingDeletion")
	h.putAWSPolicy(t, key)
	h.wantAWSPolicy(t, key, awsKeyPolicy())
}

// A key policy allows a user, who is then deleted and replaced by a new user of the same name. The new user must be
// denied. The policy that GetKeyPolicy returns must no longer show the name, and PutKeyPolicy must reject that policy.
func TestAWSPolicyDoesNotPassToALaterUserOfTheSameName(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t)
	key := h.newKey(t)
	h.putAWSPolicy(t, key, allow("kms:DescribeKey", "*", awsPrincipal("user/"+u.user)))
	h.ok(t, "DeleteAccessKey", u.named())
	h.ok(t, "DeleteUser", params{"UserName": u.user})
	later := h.userNamed(t, u.user)

	shown := h.okAWS(t, "GetKeyPolicy", fields{"KeyId": key}).text("Policy")
	if strings.Contains(shown, u.user) {
		t.Errorf("the policy seems to allow the new user: %s", shown)
	}
	h.failsAWS(t, awsMalformedPolicy, "PutKeyPolicy", fields{"KeyId": key, "Policy": shown})
	later.failsAWS(t, awsDenied, "DescribeKey", fields{"KeyId": key})
}

func TestAWSPolicyShowsNewUserNamesAndKeepsDenialsOfDeletedUsers(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t)
	denied := h.newUser(t)
	key := h.newKey(t)
	grant := func(name string) string { return allow("kms:DescribeKey", "*", awsPrincipal("user/"+name)) }
	denial := deny("kms:Encrypt", "*", awsPrincipal("user/"+denied.user))
	h.putAWSPolicy(t, key, grant(u.user), denial)
	h.ok(t, "UpdateUser", params{"UserName": u.user, "NewUserName": "renamed"})
	h.ok(t, "DeleteAccessKey", denied.named())
	h.ok(t, "DeleteUser", params{"UserName": denied.user})
	h.wantAWSPolicy(t, key, awsKeyPolicy(grant("renamed"), denial))
}

// CancelKeyDeletion leaves the key disabled in the AWS API, but enables it in Alibaba Cloud's. So if the key's policy
// is an AWS policy, a cancellation through Alibaba Cloud's API needs kms:EnableKey too.
func TestAWSPolicyDoesNotLetACancellationEnableTheKey(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t)
	key := h.newKey(t)
	named := awsPrincipal("user/" + u.user)
	h.putAWSPolicy(t, key, allow("kms:CancelKeyDeletion", "*", named))
	h.moveTo(t, key, "PendingDeletion")
	u.failsSaying(t, protocol.CodeForbiddenNoPermission, "kms:EnableKey", "CancelKeyDeletion", params{"KeyId": key})
	u.okAWS(t, "CancelKeyDeletion", fields{"KeyId": key})

	h.putAWSPolicy(t, key, allow("kms:CancelKeyDeletion kms:EnableKey", "*", named))
	h.moveTo(t, key, "PendingDeletion")
	u.ok(t, "CancelKeyDeletion", params{"KeyId": key})
}

// For each operation, an AWS-style key policy allows or denies the matching action, such as kms:Encrypt. The operation
// must then be allowed or denied accordingly. With NotAction in place of Action, the statement must not apply to it.
func TestAWSPolicyDecidesEachOperation(t *testing.T) {
	h := newHarness(t, Limits{})
	named := h.newUser(t, allow("kms:*", kmsARN+"alias/*"))
	powerful := h.newUser(t, allow("kms:*", "*"))
	// Most operations need the policy action of the same name. These are the exceptions.
	actionsOf := map[string]string{
		"ReEncrypt":            "kms:ReEncrypt*",
		"EnableKeyRotation":    "kms:*ableKeyRotation",
		"DisableKeyRotation":   "kms:*ableKeyRotation",
		"GetKeyRotationStatus": "kms:DescribeKey",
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
			user      *harness
			statement string
			isDenied  bool
		}{
			{named, allow(actions, "*", awsPrincipal("user/"+named.user)), false},
			{named, except(allow(actions, "*", awsPrincipal("role/"+named.user))), true},
			{powerful, deny(actions, "*", awsPrincipal("root")), true},
			{powerful, except(deny(actions, "*", `"Principal":"*"`)), false},
		} {
			values := h.newParityKey(t, tc.key)
			h.putAWSPolicy(t, values[1], check.statement)
			body := strings.NewReplacer(values...).Replace("{" + tc.body + "}")
			r := check.user.sendAWS(t, check.user.signedAWSRequest(tc.operation, body))
			if (r.code == awsDenied) != check.isDenied {
				t.Errorf("%s under %s: %s, want denied to be %t", tc.operation, check.statement, r.raw, check.isDenied)
			}
		}
	}
}

func TestAWSPolicyConditionsAndDenialsHoldInBothAPIs(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t)
	other := h.newUser(t)
	powerful := h.newUser(t, allow("kms:*", "*"))
	key := h.newKey(t)
	h.putAWSPolicy(t, key,
		allow("kms:Encrypt", awsARN(testRegionID, "key/"+key), awsPrincipal("user/"+u.user),
			when("StringEquals", "kms:EncryptionContext:app", "pay")),
		deny("kms:TagResource", "*", awsPrincipal("user/"+powerful.user)))
	inContext := func(app string) fields {
		return fields{"KeyId": key, "Plaintext": "AA==", "EncryptionContext": fields{"app": app}}
	}
	u.okAWS(t, "Encrypt", inContext("pay"))
	u.encrypt(t, key, "hello", "EncryptionContext", `{"app":"pay"}`)
	u.failsAWS(t, awsDenied, "Encrypt", inContext("mail"))
	other.failsAWS(t, awsDenied, "Encrypt", inContext("pay"))
	powerful.okAWS(t, "Encrypt", inContext("mail"))
	powerful.fails(t, protocol.CodeForbiddenNoPermission, "TagResources",
		params{"ResourceType": "key", "ResourceId.1": key, "Tag.1.Key": "a", "Tag.1.Value": "b"})
}

// As in AWS, a key policy that would deny its author PutKeyPolicy is rejected, unless the request bypasses that check.
func TestAWSPolicyMustNotLockItsAuthorOut(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t, allow("kms:*", "*"))
	key := h.newKey(t)
	locking := awsKeyPolicy(deny("kms:PutKeyPolicy", "*", `"Principal":"*"`))
	u.failsAWS(t, awsMalformedPolicy, "CreateKey", fields{"Policy": locking})
	u.okAWS(t, "CreateKey", fields{"Policy": locking, "BypassPolicyLockoutSafetyCheck": true})
	u.failsAWS(t, awsMalformedPolicy, "PutKeyPolicy", fields{"KeyId": key, "Policy": locking})
	u.putAWSPolicy(t, key)
	u.okAWS(t, "PutKeyPolicy", fields{"KeyId": key, "Policy": locking, "BypassPolicyLockoutSafetyCheck": true})
	u.failsAWS(t, awsDenied, "PutKeyPolicy", fields{"KeyId": key, "Policy": awsKeyPolicy()})
	h.putAWSPolicy(t, key) // the root user cannot be locked out
}

// Each case gives a request, its error type ("" for success), and a text that the response must contain.
func TestAWSPolicyRequestsAreValidated(t *testing.T) {
	const tooLong = "LimitExceededException"
	h := newHarness(t, Limits{})
	unauthorized := h.newUser(t)
	key := h.newKey(t)
	missingKey := "0a0a0a0a-1111-4222-8333-444444444444"
	unknownUser := awsKeyPolicy(allow("kms:Decrypt", "*", awsPrincipal("user/nobody"), `"Sid":"Readers"`))
	padded := func(size int) string { return awsKeyPolicy() + strings.Repeat(" ", size-len(awsKeyPolicy())) }
	// These statements fit the limit of 32768 bytes, but their translation into Alibaba Cloud's syntax does not.
	growing := strings.Repeat(allow("kms:*", "*", awsPrincipal("user/"+unauthorized.user))+",", 50)
	for _, tc := range []struct {
		operation        string
		input            fields
		errorType, named string
	}{
		{"PutKeyPolicy", fields{"KeyId": key, "Policy": padded(32768), "PolicyName": "default"}, "", ""},
		{"PutKeyPolicy", fields{"KeyId": key, "Policy": padded(32769)}, tooLong, "32768"},
		{"PutKeyPolicy", fields{"KeyId": key, "Policy": awsKeyPolicy(growing[:len(growing)-1])}, tooLong, "translation"},
		{"PutKeyPolicy", fields{"KeyId": key, "Policy": unknownUser}, awsMalformedPolicy, `statement 2 (\"Readers\")`},
		{"PutKeyPolicy", fields{"KeyId": key, "Policy": ""}, awsMalformedPolicy, "JSON"},
		{"PutKeyPolicy", fields{"KeyId": key}, "ValidationException", "Policy"},
		{"PutKeyPolicy", fields{"KeyId": key, "Policy": awsKeyPolicy(), "PolicyName": "b"}, "NotFoundException", "policy"},
		{"PutKeyPolicy", fields{"KeyId": missingKey, "Policy": awsKeyPolicy()}, "NotFoundException", missingKey},
		{"CreateKey", fields{"Policy": unknownUser}, awsMalformedPolicy, "nobody"},
		{"GetKeyPolicy", fields{"KeyId": key, "PolicyName": "b"}, "NotFoundException", "policy"},
		{"ListKeyPolicies", fields{"KeyId": key, "Limit": 1}, "", `{"PolicyNames":["default"],"Truncated":false}`},
		{"ListKeyPolicies", fields{"KeyId": missingKey}, "NotFoundException", missingKey},
		{"ListGrants", fields{"KeyId": key, "GrantId": "a"}, "", `{"Grants":[],"Truncated":false}`},
		{"ListGrants", fields{"KeyId": key, "Marker": "1"}, "InvalidMarkerException", "Marker"},
		{"ListGrants", fields{"KeyId": missingKey}, "NotFoundException", missingKey},
	} {
		if r := h.callAWS(t, tc.operation, tc.input); r.code != tc.errorType || !strings.Contains(r.raw, tc.named) {
			t.Errorf("%s %.200v: %s, want %q and a mention of %s", tc.operation, tc.input, r.raw, tc.errorType, tc.named)
		}
	}
	h.wantAWSPolicy(t, key, padded(32768))
	// An unauthorized caller does not learn which users exist.
	unauthorized.failsAWS(t, awsDenied, "PutKeyPolicy", fields{"KeyId": key, "Policy": unknownUser})
	unauthorized.failsAWS(t, awsDenied, "CreateKey", fields{"Policy": unknownUser})
}

// Two regions are paired. An AWS key policy that is put in one must be shown and enforced in the other. Its principal
// may name the account of either region. If the policy is later replaced by one in Alibaba Cloud's syntax, that change
// must be replicated too.
func TestAWSPolicyIsReplicatedToThePartner(t *testing.T) {
	a, b := pairedPeers(t)
	u := a.newUser(t)
	key := a.newKey(t)
	inAccountOf := func(p *peer) string {
		document := awsKeyPolicy(allow("kms:DescribeKey", "*", awsPrincipal("user/"+u.user)))
		return strings.ReplaceAll(document, awsAccount, protocol.AWSAccount(p.account))
	}
	inPartner := b.root()
	inPartner.accessKey = u.accessKey
	inPartner.secret = u.secret
	for _, document := range []string{inAccountOf(a), inAccountOf(b)} {
		a.okAWS(t, "PutKeyPolicy", fields{"KeyId": key, "Policy": document})
		b.wantAWSPolicy(t, key, document)
		inPartner.okAWS(t, "DescribeKey", fields{"KeyId": key})
	}
	native := document(deny("kms:Decrypt", "*", `"Principal":{"RAM":["*"]}`))
	a.ok(t, "SetKeyPolicy", params{"KeyId": key, "Policy": native})
	b.wantAWSPolicy(t, key, native)
}

// A key or user that is created with Local=true does not exist in the partner region. An AWS key policy must therefore
// be rejected if it names such a key or user by an ARN of the partner region. For a replicated key, such an ARN is
// accepted.
func TestAWSPolicyKeepsLocalKeysAndUsersApartFromThePartner(t *testing.T) {
	a, b := pairedPeers(t)
	paired := a.newKey(t)
	local := a.ok(t, "CreateKey", params{"Local": "true"}).text("KeyMetadata.KeyId")
	a.ok(t, "CreateUser", params{"UserName": "batch", "Local": "true"})
	user := func(p *peer) string {
		return strings.ReplaceAll(awsPrincipal("user/batch"), awsAccount, protocol.AWSAccount(p.account))
	}
	put := func(key, statement string) fields { return fields{"KeyId": key, "Policy": awsKeyPolicy(statement)} }
	inPartner := allow("kms:Encrypt", protocol.AWSKeyARN(b.id, b.account, "*"), user(a))
	says(t, a.failsAWS(t, awsMalformedPolicy, "PutKeyPolicy", put(local, inPartner)), "statement 2", "key is local")
	ofPartner := allow("kms:Encrypt", "*", user(b))
	says(t, a.failsAWS(t, awsMalformedPolicy, "PutKeyPolicy", put(paired, ofPartner)), "statement 2", "is local")

	accepted := put(paired, inPartner)
	a.okAWS(t, "PutKeyPolicy", accepted)
	b.wantAWSPolicy(t, paired, accepted["Policy"].(string))
}

func TestAWSPolicySurvivesABackupAndRestore(t *testing.T) {
	r := newPairWorld(t, 1, 0).a
	u := r.newUser(t)
	key := r.newKey(t)
	statement := allow("kms:DescribeKey", "*", awsPrincipal("user/"+u.user))
	r.putAWSPolicy(t, key, statement)
	created := r.okAWS(t, "CreateKey", fields{"Policy": awsKeyPolicy(statement)}).text("KeyMetadata.KeyId")
	r.restore(r.backUp(), true)
	for _, id := range []string{key, created} {
		r.wantAWSPolicy(t, id, awsKeyPolicy(statement))
		u.signingIn(r.harness).okAWS(t, "DescribeKey", fields{"KeyId": id})
	}
}
