package aws_test

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// request returns the case's AWS request, with its placeholders filled in. The parameter values holds pairs of a
// placeholder and its value, as newParityKey returns them.
func (tc parityCase) request(t *testing.T, values []string) (f apitest.Fields) {
	t.Helper()
	if err := json.Unmarshal([]byte("{"+strings.NewReplacer(values...).Replace(tc.body)+"}"), &f); err != nil {
		t.Fatal(err)
	}
	return f
}

// with returns a copy of the fields in which one field is set to the given value, or removed if that value is nil.
func with(f apitest.Fields, name string, value any) apitest.Fields {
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
	dryRunOperations = regexp.MustCompile(`^(Encrypt|Decrypt|ReEncrypt|GenerateDataKey.*|.*Mac|Sign|Verify|Derive.*|.*capsulate)$`)
)

// Each field of each AWS operation gets several invalid values. The errors must use AWS's names, and not those of
// Meridian's native API, which is Alibaba Cloud's. A dry run must fail with the same error as the real call.
func TestAWSErrorsUseAWSNamesAlsoInDryRuns(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	otherKeys := []any{
		apitest.AbsentKey, "alias/absent", apitest.AWSARN("us-east-1", "key/"+apitest.AbsentKey), h.NewKey(t),
		h.KeyIn(t, "Disabled"), h.KeyIn(t, "PendingDeletion"), h.KeyIn(t, "PendingImport"),
		h.NewKeyOf(t, "HMAC_384", ""), h.NewKeyOf(t, "EC_P256K", ""), h.NewKeyOf(t, "ECC_NIST_P384", "KEY_AGREEMENT"),
		h.SharedKey(t, "RSA_2048", apitest.UsageSign), h.NewKeyOf(t, "ML_KEM_1024", ""),
	}
	for _, tc := range parityCases {
		valid := tc.request(t, newParityKey(t, h, tc.key))
		for _, name := range slices.Sorted(maps.Keys(valid)) {
			values := []any{nil, "", "AA==", apitest.B64(strings.Repeat("x", 9000)), 9999, apitest.Fields{"a": "b"}}
			switch {
			case strings.HasSuffix(name, "KeyId") && tc.operation != "ScheduleKeyDeletion":
				values = append(values, otherKeys...)
			case name == "KeyUsage":
				values = append(values, "ENCRYPT_DECRYPT", "GENERATE_VERIFY_MAC")
			case name == "KeySpec":
				values = append(values, "SYMMETRIC_DEFAULT")
			}
			for _, value := range values {
				checkAWSError(t, h, tc.operation, with(valid, name, value), valid)
			}
		}
	}
}

// checkAWSError sends a modified copy of a valid request, and checks any error that it gets. The error must not be an
// internal one, and must use only AWS's names. If it names a field, the valid request must have that field. If the
// operation supports DryRun, the dry run must predict the result.
func checkAWSError(t *testing.T, h *apitest.Harness, operation string, request, valid apitest.Fields) {
	t.Helper()
	dryRun := with(request, "DryRun", true)
	if dryRunOperations.MatchString(operation) {
		request = with(request, "DryRun", nil)
	}
	r := h.CallAWS(t, operation, request)
	message := r.Text("message")
	if r.Status >= 500 || nativeNames.MatchString(message) {
		t.Errorf("%s %.200v: %s; want no internal error, and only AWS's names", operation, request, r.Raw)
	}
	named := namedField.FindStringSubmatch(message)
	// An error about NumberOfBytes may name its alternative, KeySpec, which the valid request lacks.
	if named != nil && valid[named[1]] == nil && named[1] != "KeySpec" {
		t.Errorf("%s %.200v: %s; want it to name a field of the request", operation, request, r.Raw)
	}
	if !dryRunOperations.MatchString(operation) {
		return
	}
	want := r.Code
	if want == "" {
		want = apitest.AWSDryRun
	}
	if got := h.CallAWS(t, operation, dryRun); got.Code != want {
		t.Errorf("dry run of %s %.200v: %s; want %s", operation, request, got.Raw, want)
	}
}

// AWS's operation Sign needs the permission that user policies call kms:AsymmetricSign. The denial must give that name.
func TestAWSDenialNamesThePermissionAsPoliciesDo(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	request := apitest.Fields{"KeyId": h.NewKeyOf(t, "EC_P256", ""), "Message": "AA==", "SigningAlgorithm": "ECDSA_SHA_256"}
	if r := h.NewUser(t).FailsAWS(t, "AccessDeniedException", "Sign", request); !strings.Contains(r.Raw,
		"kms:AsymmetricSign") {
		t.Errorf("got %s; want it to name kms:AsymmetricSign", r.Raw)
	}
}

// Each AWS operation that manages a key is called in each of four key states. The outcomes follow the table of key
// states in AWS's documentation, except that tags can be changed in every state. TestEveryGuardOnEveryPath covers the
// operations that use key material.
func TestAWSKeyStates(t *testing.T) {
	const ok, disabled = "", "DisabledException"
	type outcomes struct{ enabled, disabled, pendingDeletion, pendingImport string }
	always := outcomes{}
	use := outcomes{ok, disabled, apitest.AWSInvalidState, apitest.AWSInvalidState}
	edit := outcomes{ok, ok, apitest.AWSInvalidState, ok}
	toggle := outcomes{ok, ok, apitest.AWSInvalidState, apitest.AWSInvalidState}
	schedule := outcomes{ok, disabled, apitest.AWSInvalidState, apitest.AWSUnsupported}
	want := map[string]outcomes{
		"DescribeKey": always, "GetKeyRotationStatus": always, "ListKeyRotations": always, "ListResourceTags": always,
		"ListAliases": always, "DeleteAlias": always, "TagResource": always, "UntagResource": always,
		"GetKeyPolicy": always, "PutKeyPolicy": always, "ListKeyPolicies": always, "ListGrants": always,
		"EnableKey": toggle, "DisableKey": toggle, "EnableKeyRotation": schedule, "DisableKeyRotation": schedule,
		"ScheduleKeyDeletion": edit, "UpdateKeyDescription": edit, "CreateAlias": edit, "UpdateAlias": edit,
		"CancelKeyDeletion": {apitest.AWSInvalidState, apitest.AWSInvalidState, ok, apitest.AWSInvalidState},
		"GetKeyLastUsage":   always,
		"RotateKeyOnDemand": use,
	}
	h := apitest.NewHarness(t, api.Limits{})
	for _, tc := range parityCases {
		row, hasKey := want[tc.operation]
		if !hasKey {
			continue
		}
		for state, errorType := range map[string]string{
			"Enabled": row.enabled, "Disabled": row.disabled, "PendingDeletion": row.pendingDeletion,
			"PendingImport": row.pendingImport,
		} {
			values := newParityKey(t, h, "") // values[1] is the key's id, and values[3] its alias
			if state == "PendingImport" {
				values[1] = h.KeyIn(t, state)
				h.OK(t, "UpdateAlias", params{"KeyId": values[1], "AliasName": values[3]})
			} else {
				h.MoveTo(t, values[1], state)
			}
			if r := h.CallAWS(t, tc.operation, tc.request(t, values)); r.Code != errorType {
				t.Errorf("%s of a key that is %s: %s; want the error type %q", tc.operation, state, r.Raw, errorType)
			}
		}
	}
}

// Each case sets one field of a valid AWS request, mostly to a value at or just beyond a limit, and gives the expected
// error type.
func TestAWSLimitsAndEnumerations(t *testing.T) {
	const ok = ""
	h := apitest.NewHarness(t, api.Limits{})
	tags := func(key, value string) []apitest.Fields { return []apitest.Fields{{"TagKey": key, "TagValue": value}} }
	letters := func(n int) string { return strings.Repeat("é", n) }
	manyTags := func(n int) (all []apitest.Fields) {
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
		{"ScheduleKeyDeletion", "PendingWindowInDays", 6, apitest.AWSInvalid},
		{"ScheduleKeyDeletion", "PendingWindowInDays", 7, ok},
		{"ScheduleKeyDeletion", "PendingWindowInDays", 366, ok},
		{"ScheduleKeyDeletion", "PendingWindowInDays", 367, apitest.AWSInvalid},
		{"EnableKeyRotation", "RotationPeriodInDays", 6, apitest.AWSInvalid},
		{"EnableKeyRotation", "RotationPeriodInDays", 7, ok},
		{"EnableKeyRotation", "RotationPeriodInDays", 90.5, apitest.AWSInvalid},
		{"EnableKeyRotation", "RotationPeriodInDays", 2560, ok},
		{"EnableKeyRotation", "RotationPeriodInDays", 2561, apitest.AWSInvalid},
		{"ListKeyRotations", "KeyId", apitest.AWSARN(h.ID, "alias/a"), "InvalidArnException"},
		{"ListKeyRotations", "IncludeKeyMaterial", "ALL", apitest.AWSInvalid},
		{"ListKeyRotations", "KeyId", h.NewKeyOf(t, "HMAC_256", ""), apitest.AWSUnsupported},

		{"CreateKey", "Tags", manyTags(50), ok},
		{"CreateKey", "Tags", manyTags(51), "TagException"},
		{"CreateKey", "Tags", tags("aws:a", ""), "TagException"},
		{"TagResource", "Tags", tags("AWS:a", ""), "TagException"},
		{"TagResource", "Tags", manyTags(50), ok},
		{"TagResource", "Tags", tags(letters(128), letters(256)), ok},
		{"TagResource", "Tags", tags(letters(129), ""), apitest.AWSInvalid},
		{"TagResource", "Tags", tags("a", letters(257)), apitest.AWSInvalid},
		{"TagResource", "Tags", tags("", ""), apitest.AWSInvalid},
		{"TagResource", "Tags", []apitest.Fields{}, ok},
		{"TagResource", "Tags", []int{1}, "SerializationException"},
		{"TagResource", "Tags", nil, apitest.AWSInvalid},
		{"UntagResource", "TagKeys", []string{}, ok},
		{"UntagResource", "TagKeys", []string{"aws:a"}, ok},
		{"UntagResource", "TagKeys", []string{letters(129)}, apitest.AWSInvalid},
		{"UntagResource", "TagKeys", slices.Repeat([]string{"a"}, 50), ok},

		{"CreateAlias", "AliasName", "no-prefix", apitest.AWSInvalid},
		{"CreateAlias", "AliasName", "alias/a:b", apitest.AWSInvalid},
		{"CreateAlias", "AliasName", "alias/" + strings.Repeat("a", 255), ok},
		{"CreateAlias", "AliasName", "alias/" + strings.Repeat("a", 256), apitest.AWSInvalid},
		{"CreateAlias", "AliasName", "alias/aws/s3", "NotAuthorizedException"},
		{"CreateAlias", "AliasName", "alias/awsome", ok},
		{"CreateAlias", "AliasName", "alias/acs/a", "InvalidAliasNameException"},
		{"CreateAlias", "TargetKeyId", "alias/a", apitest.AWSInvalid},
		{"DeleteAlias", "AliasName", "no-prefix", apitest.AWSInvalid},
		{"UpdateAlias", "TargetKeyId", h.SharedKey(t, "RSA_2048", apitest.UsageEncrypt), ok},

		{"CreateKey", "KeySpec", "EC_P256", apitest.AWSInvalid},
		{"CreateKey", "KeySpec", "SM2", apitest.AWSUnsupported},
		{"CreateKey", "KeyUsage", "SIGN", apitest.AWSInvalid},
		{"CreateKey", "Origin", "HOME", apitest.AWSInvalid},
		{"CreateKey", "Origin", "AWS_CLOUDHSM", apitest.AWSUnsupported},
		{"Encrypt", "EncryptionAlgorithm", "AES", apitest.AWSInvalid},
		{"Encrypt", "EncryptionAlgorithm", "SM2PKE", apitest.AWSUnsupported},
		{"ReEncrypt", "DestinationEncryptionAlgorithm", "AES", apitest.AWSInvalid},
		{"ReEncrypt", "DestinationEncryptionAlgorithm", "RSAES_OAEP_SHA_1", apitest.AWSUnsupported},
		{"Decrypt", "DryRunModifiers", []string{"IGNORE_KEY"}, apitest.AWSInvalid},
		{"Sign", "MessageType", "HASH", apitest.AWSInvalid},
		{"Sign", "MessageType", "EXTERNAL_MU", apitest.AWSInvalid}, // only for ML-DSA,
		{"GenerateMac", "MacAlgorithm", "MD5", apitest.AWSInvalid},
		{"VerifyMac", "Mac", apitest.B64(strings.Repeat("x", 6144)), "KMSInvalidMacException"},
		{"VerifyMac", "Mac", apitest.B64(strings.Repeat("x", 6145)), apitest.AWSInvalid},
	} {
		base := parityCases[slices.IndexFunc(parityCases, func(c parityCase) bool { return c.operation == tc.operation })]
		request := with(base.request(t, newParityKey(t, h, base.key)), tc.field, tc.value)
		if r := h.CallAWS(t, tc.operation, request); r.Code != tc.want {
			t.Errorf("%s with %s=%.60v: %s; want the error type %q", tc.operation, tc.field, tc.value, r.Raw, tc.want)
		}
	}
}

// With the modifier IGNORE_CIPHERTEXT, a dry run of Decrypt or ReEncrypt passes with a missing or corrupt ciphertext.
// The request must then name the key. The key's state and the caller's permissions are still checked.
func TestAWSDryRunCanIgnoreTheCiphertext(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	pair := h.SharedKey(t, "RSA_2048", apitest.UsageEncrypt)
	nobody := h.NewUser(t)
	for _, tc := range []struct {
		operation, keyField string
		request             apitest.Fields
	}{
		{"Decrypt", "KeyId", apitest.Fields{"KeyId": key}},
		{"Decrypt", "KeyId", apitest.Fields{"KeyId": pair, "EncryptionAlgorithm": "RSAES_OAEP_SHA_1"}},
		{"ReEncrypt", "SourceKeyId", apitest.Fields{"SourceKeyId": key, "DestinationKeyId": key}},
		{"ReEncrypt", "SourceKeyId",
			apitest.Fields{"SourceKeyId": pair, "SourceEncryptionAlgorithm": "RSAES_OAEP_SHA_1", "DestinationKeyId": key}},
	} {
		request := with(with(tc.request, "DryRun", true), "DryRunModifiers", []string{"IGNORE_CIPHERTEXT"})
		corrupt := with(request, "CiphertextBlob", "AA==")
		h.FailsAWS(t, apitest.AWSDryRun, tc.operation, request)
		h.FailsAWS(t, apitest.AWSDryRun, tc.operation, corrupt)
		h.FailsAWS(t, "InvalidCiphertextException", tc.operation, with(corrupt, "DryRun", false))
		h.FailsAWS(t, "InvalidCiphertextException", tc.operation, with(corrupt, "DryRunModifiers", []string{}))
		h.FailsAWS(t, apitest.AWSInvalid, tc.operation, with(request, tc.keyField, nil))
		h.FailsAWS(t, "DisabledException", tc.operation, with(request, tc.keyField, h.KeyIn(t, "Disabled")))
		nobody.FailsAWS(t, "AccessDeniedException", tc.operation, request)
	}
}

func TestDecryptingWithAnotherKeyOfAnyTypeIsIncorrectKey(t *testing.T) {
	const incorrect, cause = "IncorrectKeyException", "encrypted under a different key"
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	blob := h.Encrypt(t, key, "hello")
	for _, tc := range []struct{ spec, usage string }{
		{"Aliyun_AES_256", apitest.UsageEncrypt},
		{"Aliyun_SM4", apitest.UsageEncrypt},
		{"HMAC_256", ""},
		{"RSA_2048", apitest.UsageEncrypt},
		{"RSA_2048", apitest.UsageSign},
		{"EC_SM2", apitest.UsageEncrypt},
		{"EC_P256", apitest.UsageSign},
		{"ECC_NIST_P384", "KEY_AGREEMENT"},
		{"ECC_NIST_EDWARDS25519", apitest.UsageSign},
	} {
		t.Run(tc.spec+" "+tc.usage, func(t *testing.T) {
			other := h.SharedKey(t, tc.spec, tc.usage)
			decrypt := apitest.Fields{"CiphertextBlob": blob, "KeyId": other}
			reEncrypt := apitest.Fields{"CiphertextBlob": blob, "SourceKeyId": other, "DestinationKeyId": key}
			apitest.Says(t, h.FailsAWS(t, incorrect, "Decrypt", decrypt), cause)
			apitest.Says(t, h.FailsAWS(t, incorrect, "ReEncrypt", reEncrypt), cause)

			// In Alibaba Cloud's API, Decrypt ignores KeyId. Only ReEncrypt lets the caller say which key it expects.
			h.OK(t, "Decrypt", params{"CiphertextBlob": blob, "KeyId": other})
			h.FailsSaying(t, protocol.CodeInvalidParameter, cause, "ReEncrypt",
				params{"CiphertextBlob": blob, "SourceKeyId": other, "DestinationKeyId": key})
		})
	}
}

func TestAWSErrorNamesTheKeyTypeThatTheRequestDoesNotFit(t *testing.T) {
	const usage, oaep = "InvalidKeyUsageException", "RSAES_OAEP_SHA_256"
	h := apitest.NewHarness(t, api.Limits{})
	symmetric := h.NewKey(t)
	rsa := h.SharedKey(t, "RSA_2048", apitest.UsageEncrypt)
	mac := h.NewKeyOf(t, "HMAC_256", "")
	rsaBlob := h.OkAWS(t, "Encrypt", apitest.Fields{"KeyId": rsa, "Plaintext": "AA==", "EncryptionAlgorithm": oaep}).
		Text("CiphertextBlob")
	for _, tc := range []struct {
		operation        string
		input            apitest.Fields
		errorType, cause string
	}{
		{"Encrypt", apitest.Fields{"KeyId": rsa, "Plaintext": "AA=="}, usage, "EncryptionAlgorithm must be " + oaep},
		{"Decrypt", apitest.Fields{"KeyId": rsa, "CiphertextBlob": rsaBlob}, usage, "EncryptionAlgorithm must be " + oaep},
		{"Decrypt", apitest.Fields{"CiphertextBlob": rsaBlob}, "InvalidCiphertextException", "RSA key"},
		{"Decrypt", apitest.Fields{"KeyId": mac, "CiphertextBlob": rsaBlob}, usage, "HMAC_256"},
		{
			"ReEncrypt", apitest.Fields{"SourceKeyId": rsa, "CiphertextBlob": rsaBlob, "DestinationKeyId": symmetric},
			usage, "SourceEncryptionAlgorithm must be " + oaep,
		},
		{"EnableKeyRotation", apitest.Fields{"KeyId": mac}, apitest.AWSUnsupported, "HMAC"},
		{"ListKeyRotations", apitest.Fields{"KeyId": mac}, apitest.AWSUnsupported, "HMAC_256"},
		{"EnableKeyRotation", apitest.Fields{"KeyId": h.KeyIn(t, "PendingImport")}, apitest.AWSUnsupported, "EXTERNAL"},
		{"RotateKeyOnDemand", apitest.Fields{"KeyId": h.KeyIn(t, "PendingImport")}, apitest.AWSInvalidState, "EXTERNAL"},
	} {
		apitest.Says(t, h.FailsAWS(t, tc.errorType, tc.operation, tc.input), tc.cause)
	}
}

func TestAWSDecryptChecksTheNamedKeyBeforeAMalformedCiphertext(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	malformed := apitest.B64("not a ciphertext")
	h.FailsAWS(t, "NotFoundException", "Decrypt", apitest.Fields{"CiphertextBlob": malformed, "KeyId": apitest.AbsentKey})
	h.NewUser(t).FailsAWS(t, "AccessDeniedException", "Decrypt", apitest.Fields{"CiphertextBlob": malformed, "KeyId": key})
	h.FailsAWS(t, "InvalidCiphertextException", "Decrypt", apitest.Fields{"CiphertextBlob": malformed, "KeyId": key})
}
