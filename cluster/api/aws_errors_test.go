package api

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/protocol"
)

const (
	awsInvalid      = "ValidationException"
	awsInvalidState = "KMSInvalidStateException"
	awsUnsupported  = "UnsupportedOperationException"
	awsDryRun       = "DryRunOperationException"
)

// request returns the case's AWS request, with its placeholders filled in. The parameter values holds pairs of a
// placeholder and its value, as newParityKey returns them.
func (tc parityCase) request(t *testing.T, values []string) (f fields) {
	t.Helper()
	if err := json.Unmarshal([]byte("{"+strings.NewReplacer(values...).Replace(tc.body)+"}"), &f); err != nil {
		t.Fatal(err)
	}
	return f
}

// with returns a copy of the fields in which one field is set to the given value, or removed if that value is nil.
func (f fields) with(name string, value any) fields {
	f = maps.Clone(f)
	f[name] = value
	if value == nil {
		delete(f, name)
	}
	return f
}

var (
	nativeNames = regexp.MustCompile(`Aliyun|\bEC_|ENCRYPT/|SIGN/|\bRSA_P[SK]|\bAsymmetric[A-Z]|KeyVersion|ByKeyId|` +
		`UpdateRotationPolicy|KeepKeyDisabled|RotationInterval|\b(Algorithm|Digest|Value|Scope|PageSize)\b`)
	namedField       = regexp.MustCompile(`(?:The value of|Required parameter) (\w+)`)
	dryRunOperations = regexp.MustCompile(`^(Encrypt|Decrypt|ReEncrypt|GenerateDataKey.*|.*Mac|Sign|Verify|Derive.*)$`)
)

// Each field of each AWS operation gets several invalid values. The errors must use AWS's names, and not those of
// Meridian's native API, which is Alibaba Cloud's. A dry run must fail with the same error as the real call.
func TestAWSErrorsUseAWSNamesAlsoInDryRuns(t *testing.T) {
	h := newHarness(t, Limits{})
	otherKeys := []any{
		absentKey, "alias/absent", awsARN("us-east-1", "key/"+absentKey), h.newKey(t),
		h.keyIn(t, "Disabled"), h.keyIn(t, "PendingDeletion"), h.keyIn(t, "PendingImport"),
		h.newKeyOf(t, "HMAC_384", ""), h.newKeyOf(t, "EC_P256K", ""), h.newKeyOf(t, "ECC_NIST_P384", "KEY_AGREEMENT"),
		h.sharedKey(t, "RSA_2048", usageSign),
	}
	for _, tc := range parityCases {
		valid := tc.request(t, h.newParityKey(t, tc.key))
		for _, name := range slices.Sorted(maps.Keys(valid)) {
			values := []any{nil, "", "AA==", b64(strings.Repeat("x", 9000)), 9999, fields{"a": "b"}}
			switch {
			case strings.HasSuffix(name, "KeyId") && tc.operation != "ScheduleKeyDeletion":
				values = append(values, otherKeys...)
			case name == "KeyUsage":
				values = append(values, "ENCRYPT_DECRYPT", "GENERATE_VERIFY_MAC")
			case name == "KeySpec":
				values = append(values, "SYMMETRIC_DEFAULT")
			}
			for _, value := range values {
				checkAWSError(t, h, tc.operation, valid.with(name, value), valid)
			}
		}
	}
}

// checkAWSError sends a modified copy of a valid request, and checks any error that it gets. The error must not be an
// internal one, and must use only AWS's names. If it names a field, the valid request must have that field. If the
// operation supports DryRun, the dry run must predict the result.
func checkAWSError(t *testing.T, h *harness, operation string, request, valid fields) {
	t.Helper()
	dryRun := request.with("DryRun", true)
	if dryRunOperations.MatchString(operation) {
		request = request.with("DryRun", nil)
	}
	r := h.callAWS(t, operation, request)
	message := r.text("message")
	if r.status >= 500 || nativeNames.MatchString(message) {
		t.Errorf("%s %.200v: %s; want no internal error, and only AWS's names", operation, request, r.raw)
	}
	named := namedField.FindStringSubmatch(message)
	// An error about NumberOfBytes may name its alternative, KeySpec, which the valid request lacks.
	if named != nil && valid[named[1]] == nil && named[1] != "KeySpec" {
		t.Errorf("%s %.200v: %s; want it to name a field of the request", operation, request, r.raw)
	}
	if !dryRunOperations.MatchString(operation) {
		return
	}
	want := r.code
	if want == "" {
		want = awsDryRun
	}
	if got := h.callAWS(t, operation, dryRun); got.code != want {
		t.Errorf("dry run of %s %.200v: %s; want %s", operation, request, got.raw, want)
	}
}

// AWS's operation Sign needs the permission that user policies call kms:AsymmetricSign. The denial must give that name.
func TestAWSDenialNamesThePermissionAsPoliciesDo(t *testing.T) {
	h := newHarness(t, Limits{})
	request := fields{"KeyId": h.newKeyOf(t, "EC_P256", ""), "Message": "AA==", "SigningAlgorithm": "ECDSA_SHA_256"}
	if r := h.newUser(t).failsAWS(t, "AccessDeniedException", "Sign", request); !strings.Contains(r.raw, "kms:AsymmetricSign") {
		t.Errorf("got %s; want it to name kms:AsymmetricSign", r.raw)
	}
}

// Each AWS operation that manages a key is called in each of four key states. The outcomes follow the table of key
// states in AWS's documentation, except that tags can be changed in every state. TestEveryGuardOnEveryPath covers the
// operations that use key material.
func TestAWSKeyStates(t *testing.T) {
	const ok, disabled = "", "DisabledException"
	type outcomes struct{ enabled, disabled, pendingDeletion, pendingImport string }
	always := outcomes{}
	use := outcomes{ok, disabled, awsInvalidState, awsInvalidState}
	edit := outcomes{ok, ok, awsInvalidState, ok}
	toggle := outcomes{ok, ok, awsInvalidState, awsInvalidState}
	schedule := outcomes{ok, disabled, awsInvalidState, awsUnsupported}
	want := map[string]outcomes{
		"DescribeKey": always, "GetKeyRotationStatus": always, "ListKeyRotations": always, "ListResourceTags": always,
		"ListAliases": always, "DeleteAlias": always, "TagResource": always, "UntagResource": always,
		"GetKeyPolicy": always, "PutKeyPolicy": always, "ListKeyPolicies": always, "ListGrants": always,
		"EnableKey": toggle, "DisableKey": toggle, "EnableKeyRotation": schedule, "DisableKeyRotation": schedule,
		"ScheduleKeyDeletion": edit, "UpdateKeyDescription": edit, "CreateAlias": edit, "UpdateAlias": edit,
		"CancelKeyDeletion": {awsInvalidState, awsInvalidState, ok, awsInvalidState},
		"RotateKeyOnDemand": use,
	}
	h := newHarness(t, Limits{})
	for _, tc := range parityCases {
		row, hasKey := want[tc.operation]
		if !hasKey {
			continue
		}
		for state, errorType := range map[string]string{
			"Enabled": row.enabled, "Disabled": row.disabled, "PendingDeletion": row.pendingDeletion,
			"PendingImport": row.pendingImport,
		} {
			values := h.newParityKey(t, "") // values[1] is the key's id, and values[3] its alias
			if state == "PendingImport" {
				values[1] = h.keyIn(t, state)
				h.ok(t, "UpdateAlias", params{"KeyId": values[1], "AliasName": values[3]})
			} else {
				h.moveTo(t, values[1], state)
			}
			if r := h.callAWS(t, tc.operation, tc.request(t, values)); r.code != errorType {
				t.Errorf("%s of a key that is %s: %s; want the error type %q", tc.operation, state, r.raw, errorType)
			}
		}
	}
}

// Each case sets one field of a valid AWS request, mostly to a value at or just beyond a limit, and gives the expected
// error type.
func TestAWSLimitsAndEnumerations(t *testing.T) {
	const ok = ""
	h := newHarness(t, Limits{})
	tags := func(key, value string) []fields { return []fields{{"TagKey": key, "TagValue": value}} }
	letters := func(n int) string { return strings.Repeat("é", n) }
	manyTags := func(n int) (all []fields) {
		for i := range n {
			all = append(all, tags(letters(i+1), "")...)
		}
		return all
	}
	for _, tc := range []struct {
		operation, field string
		value            any
		want             string
	}{
		{"ScheduleKeyDeletion", "PendingWindowInDays", 6, awsInvalid},
		{"ScheduleKeyDeletion", "PendingWindowInDays", 7, ok},
		{"ScheduleKeyDeletion", "PendingWindowInDays", 366, ok},
		{"ScheduleKeyDeletion", "PendingWindowInDays", 367, awsInvalid},
		{"EnableKeyRotation", "RotationPeriodInDays", 6, awsInvalid},
		{"EnableKeyRotation", "RotationPeriodInDays", 7, ok},
		{"EnableKeyRotation", "RotationPeriodInDays", 90.5, awsInvalid},
		{"EnableKeyRotation", "RotationPeriodInDays", 2560, ok},
		{"EnableKeyRotation", "RotationPeriodInDays", 2561, awsInvalid},
		{"ListKeyRotations", "KeyId", awsARN(h.id, "alias/a"), "InvalidArnException"},
		{"ListKeyRotations", "IncludeKeyMaterial", "ALL", awsInvalid},
		{"ListKeyRotations", "KeyId", h.newKeyOf(t, "HMAC_256", ""), awsUnsupported},

		{"CreateKey", "Tags", manyTags(50), ok},
		{"CreateKey", "Tags", manyTags(51), "TagException"},
		{"CreateKey", "Tags", tags("aws:a", ""), "TagException"},
		{"TagResource", "Tags", tags("AWS:a", ""), "TagException"},
		{"TagResource", "Tags", manyTags(50), ok},
		{"TagResource", "Tags", tags(letters(128), letters(256)), ok},
		{"TagResource", "Tags", tags(letters(129), ""), awsInvalid},
		{"TagResource", "Tags", tags("a", letters(257)), awsInvalid},
		{"TagResource", "Tags", tags("", ""), awsInvalid},
		{"TagResource", "Tags", []fields{}, ok},
		{"TagResource", "Tags", []int{1}, "SerializationException"},
		{"TagResource", "Tags", nil, awsInvalid},
		{"UntagResource", "TagKeys", []string{}, ok},
		{"UntagResource", "TagKeys", []string{"aws:a"}, ok},
		{"UntagResource", "TagKeys", []string{letters(129)}, awsInvalid},
		{"UntagResource", "TagKeys", slices.Repeat([]string{"a"}, 50), ok},

		{"CreateAlias", "AliasName", "no-prefix", awsInvalid},
		{"CreateAlias", "AliasName", "alias/a:b", awsInvalid},
		{"CreateAlias", "AliasName", "alias/" + strings.Repeat("a", 255), ok},
		{"CreateAlias", "AliasName", "alias/" + strings.Repeat("a", 256), awsInvalid},
		{"CreateAlias", "AliasName", "alias/aws/s3", "NotAuthorizedException"},
		{"CreateAlias", "AliasName", "alias/awsome", ok},
		{"CreateAlias", "AliasName", "alias/acs/a", "InvalidAliasNameException"},
		{"CreateAlias", "TargetKeyId", "alias/a", awsInvalid},
		{"DeleteAlias", "AliasName", "no-prefix", awsInvalid},
		{"UpdateAlias", "TargetKeyId", h.sharedKey(t, "RSA_2048", usageEncrypt), ok},

		{"CreateKey", "KeySpec", "EC_P256", awsInvalid},
		{"CreateKey", "KeySpec", "SM2", awsUnsupported},
		{"CreateKey", "KeyUsage", "SIGN", awsInvalid},
		{"CreateKey", "Origin", "HOME", awsInvalid},
		{"CreateKey", "Origin", "AWS_CLOUDHSM", awsUnsupported},
		{"Encrypt", "EncryptionAlgorithm", "AES", awsInvalid},
		{"Encrypt", "EncryptionAlgorithm", "SM2PKE", awsUnsupported},
		{"ReEncrypt", "DestinationEncryptionAlgorithm", "AES", awsInvalid},
		{"ReEncrypt", "DestinationEncryptionAlgorithm", "RSAES_OAEP_SHA_1", awsUnsupported},
		{"Decrypt", "DryRunModifiers", []string{"IGNORE_KEY"}, awsInvalid},
		{"Sign", "MessageType", "HASH", awsInvalid},
		{"Sign", "MessageType", "EXTERNAL_MU", awsUnsupported},
		{"GenerateMac", "MacAlgorithm", "MD5", awsInvalid},
		{"VerifyMac", "Mac", b64(strings.Repeat("x", 6144)), "KMSInvalidMacException"},
		{"VerifyMac", "Mac", b64(strings.Repeat("x", 6145)), awsInvalid},
	} {
		base := parityCases[slices.IndexFunc(parityCases, func(c parityCase) bool { return c.operation == tc.operation })]
		request := base.request(t, h.newParityKey(t, base.key)).with(tc.field, tc.value)
		if r := h.callAWS(t, tc.operation, request); r.code != tc.want {
			t.Errorf("%s with %s=%.60v: %s; want the error type %q", tc.operation, tc.field, tc.value, r.raw, tc.want)
		}
	}
}

// With the modifier IGNORE_CIPHERTEXT, a dry run of Decrypt or ReEncrypt passes with a missing or corrupt ciphertext.
// The request must then name the key. The key's state and the caller's permissions are still checked.
func TestAWSDryRunCanIgnoreTheCiphertext(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	pair := h.sharedKey(t, "RSA_2048", usageEncrypt)
	nobody := h.newUser(t)
	for _, tc := range []struct {
		operation, keyField string
		request             fields
	}{
		{"Decrypt", "KeyId", fields{"KeyId": key}},
		{"Decrypt", "KeyId", fields{"KeyId": pair, "EncryptionAlgorithm": "RSAES_OAEP_SHA_1"}},
		{"ReEncrypt", "SourceKeyId", fields{"SourceKeyId": key, "DestinationKeyId": key}},
		{"ReEncrypt", "SourceKeyId",
			fields{"SourceKeyId": pair, "SourceEncryptionAlgorithm": "RSAES_OAEP_SHA_1", "DestinationKeyId": key}},
	} {
		request := tc.request.with("DryRun", true).with("DryRunModifiers", []string{"IGNORE_CIPHERTEXT"})
		corrupt := request.with("CiphertextBlob", "AA==")
		h.failsAWS(t, awsDryRun, tc.operation, request)
		h.failsAWS(t, awsDryRun, tc.operation, corrupt)
		h.failsAWS(t, "InvalidCiphertextException", tc.operation, corrupt.with("DryRun", false))
		h.failsAWS(t, "InvalidCiphertextException", tc.operation, corrupt.with("DryRunModifiers", []string{}))
		h.failsAWS(t, awsInvalid, tc.operation, request.with(tc.keyField, nil))
		h.failsAWS(t, "DisabledException", tc.operation, request.with(tc.keyField, h.keyIn(t, "Disabled")))
		nobody.failsAWS(t, "AccessDeniedException", tc.operation, request)
	}
}

func TestDecryptingWithAnotherKeyOfAnyTypeIsIncorrectKey(t *testing.T) {
	const incorrect, cause = "IncorrectKeyException", "encrypted under a different key"
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	blob := h.encrypt(t, key, "hello")
	for _, tc := range []struct{ spec, usage string }{
		{"Aliyun_AES_256", usageEncrypt},
		{"Aliyun_SM4", usageEncrypt},
		{"HMAC_256", ""},
		{"RSA_2048", usageEncrypt},
		{"RSA_2048", usageSign},
		{"EC_SM2", usageEncrypt},
		{"EC_P256", usageSign},
		{"ECC_NIST_P384", "KEY_AGREEMENT"},
		{"ECC_NIST_EDWARDS25519", usageSign},
	} {
		t.Run(tc.spec+" "+tc.usage, func(t *testing.T) {
			other := h.sharedKey(t, tc.spec, tc.usage)
			decrypt := fields{"CiphertextBlob": blob, "KeyId": other}
			reEncrypt := fields{"CiphertextBlob": blob, "SourceKeyId": other, "DestinationKeyId": key}
			says(t, h.failsAWS(t, incorrect, "Decrypt", decrypt), cause)
			says(t, h.failsAWS(t, incorrect, "ReEncrypt", reEncrypt), cause)

			// In Alibaba Cloud's API, Decrypt ignores KeyId. Only ReEncrypt lets the caller say which key it expects.
			h.ok(t, "Decrypt", params{"CiphertextBlob": blob, "KeyId": other})
			h.failsSaying(t, protocol.CodeInvalidParameter, cause, "ReEncrypt",
				params{"CiphertextBlob": blob, "SourceKeyId": other, "DestinationKeyId": key})
		})
	}
}

func TestAWSErrorNamesTheKeyTypeThatTheRequestDoesNotFit(t *testing.T) {
	const usage, oaep = "InvalidKeyUsageException", "RSAES_OAEP_SHA_256"
	h := newHarness(t, Limits{})
	symmetric := h.newKey(t)
	rsa := h.sharedKey(t, "RSA_2048", usageEncrypt)
	mac := h.newKeyOf(t, "HMAC_256", "")
	rsaBlob := h.okAWS(t, "Encrypt", fields{"KeyId": rsa, "Plaintext": "AA==", "EncryptionAlgorithm": oaep}).
		text("CiphertextBlob")
	for _, tc := range []struct {
		operation        string
		input            fields
		errorType, cause string
	}{
		{"Encrypt", fields{"KeyId": rsa, "Plaintext": "AA=="}, usage, "EncryptionAlgorithm must be " + oaep},
		{"Decrypt", fields{"KeyId": rsa, "CiphertextBlob": rsaBlob}, usage, "EncryptionAlgorithm must be " + oaep},
		{"Decrypt", fields{"CiphertextBlob": rsaBlob}, "InvalidCiphertextException", "RSA key"},
		{"Decrypt", fields{"KeyId": mac, "CiphertextBlob": rsaBlob}, usage, "HMAC_256"},
		{
			"ReEncrypt", fields{"SourceKeyId": rsa, "CiphertextBlob": rsaBlob, "DestinationKeyId": symmetric},
			usage, "SourceEncryptionAlgorithm must be " + oaep,
		},
		{"EnableKeyRotation", fields{"KeyId": mac}, awsUnsupported, "HMAC"},
		{"ListKeyRotations", fields{"KeyId": mac}, awsUnsupported, "HMAC_256"},
		{"EnableKeyRotation", fields{"KeyId": h.keyIn(t, "PendingImport")}, awsUnsupported, "EXTERNAL"},
		{"RotateKeyOnDemand", fields{"KeyId": h.keyIn(t, "PendingImport")}, awsInvalidState, "EXTERNAL"},
	} {
		says(t, h.failsAWS(t, tc.errorType, tc.operation, tc.input), tc.cause)
	}
}

func TestAWSDecryptChecksTheNamedKeyBeforeAMalformedCiphertext(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	malformed := b64("not a ciphertext")
	h.failsAWS(t, "NotFoundException", "Decrypt", fields{"CiphertextBlob": malformed, "KeyId": absentKey})
	h.newUser(t).failsAWS(t, "AccessDeniedException", "Decrypt", fields{"CiphertextBlob": malformed, "KeyId": key})
	h.failsAWS(t, "InvalidCiphertextException", "Decrypt", fields{"CiphertextBlob": malformed, "KeyId": key})
}
