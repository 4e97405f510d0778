package api

import (
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestCiphertextsDecryptThroughEitherAPI(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	arn := awsARN(h.id, "key/"+key)
	// Encrypt through the AWS API (h.okAWS), and decrypt through Alibaba Cloud's API (h.ok).
	context := fields{"b": "<é>", "a": "1"}
	encrypted := h.okAWS(t, "Encrypt", fields{"KeyId": key, "Plaintext": b64("one"), "EncryptionContext": context})
	encrypted.has(t, params{"KeyId": arn, "EncryptionAlgorithm": "SYMMETRIC_DEFAULT"})
	blob := encrypted.text("CiphertextBlob")
	h.ok(t, "Decrypt", params{"CiphertextBlob": blob, "EncryptionContext.a": "1", "EncryptionContext.b": "<é>"}).
		has(t, params{"Plaintext": b64("one")})
	h.failsAWS(t, "InvalidCiphertextException", "Decrypt", fields{"CiphertextBlob": blob})

	// Now encrypt with Alibaba Cloud's API, and decrypt with the AWS API. Alibaba Cloud's Encrypt also accepts a
	// plaintext that is not Base64. The AWS API must return such a plaintext in Base64.
	h.okAWS(t, "Decrypt", fields{"CiphertextBlob": h.encrypt(t, key, "two"), "EncryptionContext": fields{}}).
		has(t, params{"KeyId": arn, "Plaintext": b64("two")})
	const text = "a \"password\"\t\u2028"
	blob = h.ok(t, "Encrypt", params{"KeyId": key, "Plaintext": text}).text("CiphertextBlob")
	h.okAWS(t, "Decrypt", fields{"CiphertextBlob": blob}).has(t, params{"Plaintext": b64(text)})

	other := h.newKey(t)
	h.okAWS(t, "ReEncrypt", fields{"CiphertextBlob": blob, "DestinationKeyId": other, "SourceKeyId": arn}).
		has(t, params{"SourceKeyId": arn, "KeyId": awsARN(h.id, "key/"+other)})
}

// An encryption context just fits the limit of 8192 bytes. It must still decrypt if the client writes its Chinese
// characters as longer \u escapes. With three more bytes of content, it is rejected.
func TestEscapesDoNotCountAgainstTheContextLimit(t *testing.T) {
	h := newHarness(t, Limits{})
	const count = (8192 - len(`{"a":"\n\u0001\""}`)) / len("密")
	context := `{"a":"\n\u0001\"` + strings.Repeat("密", count) + `"}`
	blob := h.encrypt(t, h.newKey(t), "hello", "EncryptionContext", context)
	for more, want := range map[string]string{"": "", "abc": "ValidationException"} {
		escaped := strings.ReplaceAll(context, "密", `\u5bc6`)
		body := `{"CiphertextBlob":"` + blob + `","EncryptionContext":` +
			strings.Replace(escaped, "a", "a"+more, 1) + `}`
		if r := h.sendAWS(t, h.signedAWSRequest("Decrypt", body)); r.code != want {
			t.Errorf("%s, want %q", r.raw, want)
		}
	}
}

// If an AWS Decrypt has a KeyId, it must name the ciphertext's key: by id, alias or ARN. The map gives the error type
// for each KeyId, or "" for success.
func TestAWSDecryptChecksTheNamedKey(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	other := h.newKey(t)
	h.ok(t, "CreateAlias", params{"KeyId": key, "AliasName": "alias/pay"})
	blob := h.encrypt(t, key, "hello")
	for ref, want := range map[string]string{
		key:                       "",
		"alias/pay":               "",
		awsARN(h.id, "key/"+key):  "",
		awsARN(h.id, "alias/pay"): "",
		"arn:aws:kms:" + h.id + ":" + testAccount + ":key/" + key: "",
		"arn:aws:kms:" + h.id + ":000000000001:key/" + key:        "NotFoundException",
		awsARN("us-east-1", "key/"+key):                           "NotFoundException",
		awsARN(h.id, "key/alias/pay"):                             "NotFoundException",
		"health-check-dummy-key":                                  "NotFoundException",
		other:                                                     "IncorrectKeyException",
		"":                                                        "ValidationException",
	} {
		h.failsAWS(t, want, "Decrypt", fields{"CiphertextBlob": blob, "KeyId": ref})
	}
	// The response's ARN has the same partition and account format as the request's.
	for _, prefix := range []string{
		"arn:aws-cn:kms:" + h.id + ":" + awsAccount,
		"arn:aws:kms:" + h.id + ":" + testAccount,
	} {
		h.okAWS(t, "Decrypt", fields{"CiphertextBlob": blob, "KeyId": prefix + ":alias/pay"}).
			has(t, params{"KeyId": prefix + ":key/" + key})
	}
	h.failsAWS(t, "ValidationException", "Decrypt", fields{"CiphertextBlob": blob, "KeyId": strings.Repeat("a", 1025)})
	// Alibaba Cloud's API ignores KeyId in Decrypt.
	h.ok(t, "Decrypt", params{"CiphertextBlob": blob, "KeyId": other})
}

func TestAWSAcceptsBothFieldsForTheKeySpec(t *testing.T) {
	request := fields{"KeySpec": "ECC_NIST_P256", "CustomerMasterKeySpec": "ECC_NIST_P256", "KeyUsage": "SIGN_VERIFY"}
	newHarness(t, Limits{}).okAWS(t, "CreateKey", request).has(t, params{"KeyMetadata.KeySpec": "ECC_NIST_P256"})
}

// The AWS API has no versions of asymmetric keys. Even after Alibaba Cloud's API has added versions, GetPublicKey and
// Sign must keep using the first one.
func TestAWSKeyPairKeepsItsFirstVersion(t *testing.T) {
	h := newHarness(t, Limits{})
	created := h.okAWS(t, "CreateKey", fields{"CustomerMasterKeySpec": "ECC_NIST_P256", "KeyUsage": "SIGN_VERIFY"})
	key := created.text("KeyMetadata.KeyId")
	before := h.okAWS(t, "GetPublicKey", fields{"KeyId": key})
	if !strings.Contains(before.raw, `"KeySpec":"ECC_NIST_P256"`) ||
		!strings.Contains(before.raw, `["ECDSA_SHA_256"]`) {
		t.Errorf("GetPublicKey returned %s; want it to contain %q and %q",
			before.raw, `"KeySpec":"ECC_NIST_P256"`, `["ECDSA_SHA_256"]`)
	}
	public, err := x509.ParsePKIXPublicKey(unb64(t, before.text("PublicKey")))
	if err != nil {
		t.Fatal(err)
	}
	h.failsAWS(t, "UnsupportedOperationException", "RotateKeyOnDemand", fields{"KeyId": key})
	for range 3 {
		h.ok(t, "CreateKeyVersion", params{"KeyId": key})
	}
	h.okAWS(t, "GetPublicKey", fields{"KeyId": key}).has(t, params{"PublicKey": before.text("PublicKey")})

	message := strings.Repeat("m", 4096)
	digest := sha256.Sum256([]byte(message))
	request := fields{"KeyId": key, "SigningAlgorithm": "ECDSA_SHA_256", "Message": b64(message)}
	signature := h.okAWS(t, "Sign", request).text("Signature")
	if !ecdsa.VerifyASN1(public.(*ecdsa.PublicKey), digest[:], unb64(t, signature)) {
		t.Error("the first public key does not verify the signature")
	}
	// A message may have at most 4096 bytes. A digest verifies only with the message type DIGEST.
	request["Message"] = b64(message + "m")
	h.failsAWS(t, "ValidationException", "Sign", request)
	request["Signature"] = signature
	request["Message"] = b64(string(digest[:]))
	h.failsAWS(t, "KMSInvalidSignatureException", "Verify", request)
	request["MessageType"] = "DIGEST"
	h.okAWS(t, "Verify", request)
}

// Region b has a replica of a key whose primary is in region a. It must serve Decrypt and DescribeKey even if the
// request uses the primary's ARN, or is signed for region a. Decrypt must keep working that way after region b has
// become the primary region. An ARN that names region a must not work for writes, or for keys that are not replicated.
func TestAWSAcceptsThePrimarysARNForAReplica(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.newKey(t)
	a.ok(t, "CreateAlias", params{"KeyId": key, "AliasName": "alias/pay"})
	a.ok(t, "ReplicateKey", params{"KeyId": key, "Region": b.id})
	arn := a.okAWS(t, "DescribeKey", fields{"KeyId": key}).text("KeyMetadata.Arn")
	blob := a.okAWS(t, "Encrypt", fields{"KeyId": key, "Plaintext": b64("one")}).text("CiphertextBlob")
	signedFor := func(region, operation string, f fields) reply {
		return b.sendAWS(t, b.signV4(b.newAWSRequest(operation, f.json(t)), f.json(t), region, "kms"))
	}
	check := func() {
		t.Helper()
		// Clients such as SOPS sign for the region in the ARN, and expect that ARN back.
		for _, region := range []string{a.id, b.id} {
			signedFor(region, "Decrypt", fields{"KeyId": arn, "CiphertextBlob": blob}).
				has(t, params{"KeyId": arn, "Plaintext": b64("one")})
			signedFor(region, "Decrypt", fields{"CiphertextBlob": blob}).
				has(t, params{"KeyId": b.arnInAWS("key/" + key), "Plaintext": b64("one")})
		}
	}
	check()
	// An alias ARN works too if it names region a, but not if it names a third region. A user without permissions is
	// denied, whether or not the key or alias exists.
	aliasARN := strings.Replace(arn, "key/"+key, "alias/pay", 1)
	signedFor(a.id, "DescribeKey", fields{"KeyId": aliasARN}).has(t, params{"KeyMetadata.Arn": arn})
	b.failsAWS(t, "NotFoundException", "DescribeKey", fields{"KeyId": strings.Replace(aliasARN, a.id, "us-east-1", 1)})
	nobody := b.newUser(t)
	for _, ref := range []string{arn, aliasARN, aliasARN + "-absent", strings.Replace(arn, key, absentKey, 1)} {
		nobody.failsAWS(t, "AccessDeniedException", "DescribeKey", fields{"KeyId": ref})
	}
	b.okAWS(t, "DescribeKey", fields{"KeyId": key}).has(t, params{
		"KeyMetadata.MultiRegionConfiguration.MultiRegionKeyType": "REPLICA",
		"KeyMetadata.MultiRegionConfiguration.PrimaryKey.Region":  a.id,
	})
	// An ARN that names region a must not work for a write, or for a key that exists only in region b.
	for operation, f := range map[string]fields{
		"DisableKey":        {"KeyId": arn},
		"RotateKeyOnDemand": {"KeyId": arn},
		"Encrypt":           {"KeyId": strings.Replace(arn, key, b.newKey(t), 1), "Plaintext": "AA=="},
	} {
		for _, region := range []string{a.id, b.id} {
			if r := signedFor(region, operation, f); r.code != "NotFoundException" {
				t.Errorf(`%s signed for %s: %s; want code "NotFoundException"`, operation, region, r.raw)
			}
		}
	}
	// Region b accepts a Decrypt that is signed for region a only if the ciphertext's key is a replica from region a.
	for _, other := range []string{b.encrypt(t, b.newKey(t), "x"), a.encrypt(t, a.newKey(t), "x"), "AA=="} {
		if r := signedFor(a.id, "Decrypt", fields{"CiphertextBlob": other}); r.code != "InvalidSignatureException" {
			t.Errorf(`signed for another region, without a replica: %s; want code "InvalidSignatureException"`, r.raw)
		}
	}
	b.failsAWS(t, "InvalidCiphertextException", "Decrypt", fields{"CiphertextBlob": a.encrypt(t, a.newKey(t), "x")})
	// Region a is lost, and region b becomes the key's primary region.
	a.down.Store(true)
	b.ok(t, "UpdatePrimaryRegion", params{"KeyId": key, "Region": b.id, "Lost": a.id})
	check()
}

// A client pages through 103 aliases, and must get each once and in order. It tries page sizes (Limit) above, below and
// equal to 103, and also alternates between two sizes. A Limit outside 1 to 1000 is rejected, and so is a negative
// marker.
func TestAWSListsFollowTheirMarkers(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	var want []string
	for i := range 103 {
		want = append(want, fmt.Sprintf("alias/a%03d", i))
		h.ok(t, "CreateAlias", params{"KeyId": key, "AliasName": want[i]})
	}
	for _, limits := range [][]int{{1000}, {100}, {7, 50}, {103}} {
		var got []string
		request := fields{}
		for page := 0; ; page++ {
			limit := limits[page%len(limits)]
			request["Limit"] = limit
			r := h.okAWS(t, "ListAliases", request)
			aliases := r.body["Aliases"].([]any)
			if len(aliases) == 0 || len(aliases) > limit {
				t.Fatalf("%d aliases for the limit %d", len(aliases), limit)
			}
			for _, alias := range aliases {
				got = append(got, alias.(map[string]any)["AliasName"].(string))
			}
			if r.body["Truncated"] != true {
				break
			}
			request["Marker"] = r.text("NextMarker")
		}
		if !slices.Equal(got, want) {
			t.Errorf("limits %v: got %v; want %v", limits, got, want)
		}
	}
	h.failsAWS(t, "ValidationException", "ListKeys", fields{"Limit": 1001})
	h.failsAWS(t, "ValidationException", "ListKeys", fields{"Limit": 0})
	h.failsAWS(t, "InvalidMarkerException", "ListKeys", fields{"Marker": "-1"})
	if r := h.okAWS(t, "ListKeys", fields{"Marker": "2147483647"}); r.raw != `{"Keys":[],"Truncated":false}` {
		t.Errorf("ListKeys returned %s; want %q", r.raw, `{"Keys":[],"Truncated":false}`)
	}
}

// Each case gives an AWS request's body, its error type ("" for success), and a text that the response must contain.
// In the bodies, KEY stands for a symmetric key and PAIR for an RSA encryption key.
func TestAWSErrorNamesTheUnsupportedOrInvalidInput(t *testing.T) {
	const (
		unsupported = "UnsupportedOperationException"
		invalid     = "ValidationException"
		malformed   = "SerializationException"
	)
	h := newHarness(t, Limits{})
	keys := strings.NewReplacer("KEY", h.newKey(t), "PAIR", h.sharedKey(t, "RSA_2048", usageEncrypt))
	for _, tc := range []struct{ operation, body, errorType, named string }{
		{"CreateGrant", `{}`, unsupported, "CreateGrant"},
		{"Encapsulate", `{}`, unsupported, "Encapsulate"},
		{"GetKeyLastUsage", `{}`, unsupported, "GetKeyLastUsage"},
		{"Encrypt2", `{}`, "UnknownOperationException", "Encrypt2"},
		{"CreateKey", `{"MultiRegion":true}`, unsupported, "MultiRegion"},
		{"CreateKey", `{"Origin":"AWS_CLOUDHSM"}`, unsupported, "AWS_CLOUDHSM"},
		{"CreateKey", `{"KeySpec":"ML_DSA_44"}`, unsupported, "ML_DSA_44"},
		{"CreateKey", `{"KeySpec":"ML_KEM_768","KeyUsage":"ENCAPSULATE_DECAPSULATE"}`, unsupported, "ML_KEM_768"},
		{"CreateKey", `{"KeyUsage":"ENCAPSULATE_DECAPSULATE"}`, unsupported, "ENCAPSULATE_DECAPSULATE"},
		{"GenerateDataKeyPair", `{"KeyId":"KEY","KeyPairSpec":"ML_KEM_512"}`, unsupported, "ML_KEM_512"},
		{"GenerateDataKeyPair", `{"KeyId":"KEY","KeyPairSpec":"ML_DSA_87"}`, unsupported, "ML_DSA_87"},
		{"ListKeys", `{"ResourceOwners":["SELF"]}`, "", "KeyArn"},
		{"ListKeys", `{"ResourceOwners":["SELF","OTHER_ACCOUNTS_VIA_RAM"]}`, unsupported, "OTHER_ACCOUNTS_VIA_RAM"},
		{"ListKeys", `{"ResourceOwners":["ALL"]}`, invalid, "ResourceOwners"},
		{"ListGrants", `{"KeyId":"KEY","GranteeServicePrincipal":"logs.amazonaws.com"}`, "", "Grants"},
		{"CreateKey", `{"KeySpec":"RSA_2048","CustomerMasterKeySpec":"RSA_3072"}`, invalid, "CustomerMasterKeySpec"},
		{"CreateKey", `{"MultiRegion":false,"BypassPolicyLockoutSafetyCheck":false,"Policy":null}`, "", "KeyMetadata"},
		{"CreateKey", `{"KeySpec":"RSA_2048"}`, invalid, "KeyUsage"},
		{"CreateKey", `{"Descripton":"a"}`, invalid, "Descripton"},
		{"CreateKey", `{"Enabled":false}`, invalid, "Enabled"},
		{"DescribeKey", `{"KeyId":"KEY","GrantTokens":[ ]}`, "", "KeyMetadata"},
		{"DescribeKey", `{"KeyId":"KEY","GrantTokens":["a"]}`, unsupported, "GrantTokens"},
		{"DescribeKey", `{"KeyId":"KEY","KeyId":"PAIR"}`, malformed, "twice"},
		{"DescribeKey", `{"KeyId":7}`, malformed, "KeyId"},
		{"DescribeKey", `{"KeyId":"` + "\xff" + `"}`, malformed, "UTF-8"},
		{"DescribeKey", `{"KeyId":`, malformed, "JSON"},
		{"DescribeKey", ``, invalid, "KeyId"},
		{"DisableKey", `{"KeyId":"KEY","Scope":"all"}`, invalid, "Scope"},
		{"DisableKey", `{"KeyId":"alias/a"}`, "InvalidArnException", "alias"},
		{"GenerateDataKey", `{"KeyId":"KEY","KeySpec":"AES_256","Recipient":{"a":"b"}}`, unsupported, "Recipient"},
		{"GenerateDataKey", `{"KeyId":"KEY","KeySpec":"AES_256","NumberOfBytes":8}`, invalid, "either"},
		{"Encrypt", `{"KeyId":"KEY","Plaintext":"not Base64"}`, malformed, "Plaintext"},
		{"Encrypt", `{"KeyId":"KEY","Plaintext":"` + b64(strings.Repeat("x", 4096)) + `"}`, "", "CiphertextBlob"},
		{"Encrypt", `{"KeyId":"KEY","Plaintext":"` + b64(strings.Repeat("x", 4097)) + `"}`, invalid, "4096"},
		{"Encrypt", `{"KeyId":"KEY","Plaintext":"AA==","DryRun":true}`, "DryRunOperationException", ""},
		{"Encrypt", `{"KeyId":"PAIR","Plaintext":"AA=="}`, "InvalidKeyUsageException", "RSA_2048"},
		{"Encrypt", `{"KeyId":"KEY","Plaintext":"AA==","EncryptionAlgorithm":"RSAES_OAEP_SHA_1"}`,
			"InvalidKeyUsageException", "spec"},
		{"Encrypt", `{"KeyId":"PAIR","Plaintext":"AA==","EncryptionAlgorithm":"RSAES_OAEP_SHA_1",` + awsContext + `}`,
			invalid, "EncryptionContext"},
		{"Sign", `{"KeyId":"PAIR","Message":"AA==","SigningAlgorithm":"ML_DSA_SHAKE_256"}`, unsupported, "ML_DSA_SHAKE_256"},
		{
			"Sign", `{"KeyId":"PAIR","Message":"AA==","SigningAlgorithm":"RSASSA_PSS_SHA_256"}`,
			"InvalidKeyUsageException", "usage",
		},
		{"ListKeys", "{" + strings.Repeat(" ", 64<<10-2) + "}", "", "Keys"},
		{"ListKeys", "{" + strings.Repeat(" ", 64<<10-1) + "}", invalid, "64 KiB"},
	} {
		r := h.sendAWS(t, h.signedAWSRequest(tc.operation, keys.Replace(tc.body)))
		if r.code != tc.errorType || !strings.Contains(r.raw, tc.named) {
			t.Errorf("%s %.80s: %s, want %q and a mention of %s", tc.operation, tc.body, r.raw, tc.errorType, tc.named)
		}
	}
}

// A client deletes each page of aliases before it asks for the next. It must still see them all, so the pagination
// marker cannot be an offset. A marker that looks like an offset, such as "3", is rejected.
func TestAWSListsEveryAliasWhileTheyAreDeleted(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	for range 7 {
		h.ok(t, "CreateAlias", params{"KeyId": key, "AliasName": freshAlias()})
	}
	request := fields{"KeyId": key, "Limit": 3}
	for more := true; more; {
		r := h.okAWS(t, "ListAliases", request)
		for _, alias := range r.body["Aliases"].([]any) {
			h.okAWS(t, "DeleteAlias", fields{"AliasName": alias.(map[string]any)["AliasName"]})
		}
		request["Marker"] = r.text("NextMarker")
		more = r.body["Truncated"] == true
	}
	if left := h.ok(t, "ListAliases", nil).number("TotalCount"); left != 0 {
		t.Errorf("%d aliases were never listed", left)
	}
	h.failsAWS(t, "InvalidMarkerException", "ListAliases", fields{"Marker": "3"})
}
