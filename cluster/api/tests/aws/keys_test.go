package aws_test

import (
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
)

func TestCiphertextsDecryptThroughEitherAPI(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	arn := apitest.AWSARN(h.ID, "key/"+key)
	// Encrypt through the AWS API (h.OkAWS), and decrypt through Alibaba Cloud's API (h.ok).
	context := apitest.Fields{"b": "<é>", "a": "1"}
	encrypted := h.OkAWS(t, "Encrypt", apitest.Fields{"KeyId": key, "Plaintext": apitest.B64("one"),
		"EncryptionContext": context})
	encrypted.Has(t, params{"KeyId": arn, "EncryptionAlgorithm": "SYMMETRIC_DEFAULT"})
	blob := encrypted.Text("CiphertextBlob")
	h.OK(t, "Decrypt", params{"CiphertextBlob": blob, "EncryptionContext.a": "1", "EncryptionContext.b": "<é>"}).
		Has(t, params{"Plaintext": apitest.B64("one")})
	h.FailsAWS(t, "InvalidCiphertextException", "Decrypt", apitest.Fields{"CiphertextBlob": blob})

	// Now encrypt with Alibaba Cloud's API, and decrypt with the AWS API. Alibaba Cloud's Encrypt also accepts a
	// plaintext that is not Base64. The AWS API must return such a plaintext in Base64.
	h.OkAWS(t, "Decrypt", apitest.Fields{"CiphertextBlob": h.Encrypt(t, key, "two"),
		"EncryptionContext": apitest.Fields{}}).
		Has(t, params{"KeyId": arn, "Plaintext": apitest.B64("two")})
	const text = "a \"password\"\t\u2028"
	blob = h.OK(t, "Encrypt", params{"KeyId": key, "Plaintext": text}).Text("CiphertextBlob")
	h.OkAWS(t, "Decrypt", apitest.Fields{"CiphertextBlob": blob}).Has(t, params{"Plaintext": apitest.B64(text)})

	other := h.NewKey(t)
	h.OkAWS(t, "ReEncrypt", apitest.Fields{"CiphertextBlob": blob, "DestinationKeyId": other, "SourceKeyId": arn}).
		Has(t, params{"SourceKeyId": arn, "KeyId": apitest.AWSARN(h.ID, "key/"+other)})
}

// An encryption context just fits the limit of 8192 bytes. It must still decrypt if the client writes its Chinese
// characters as longer \u escapes. With three more bytes of content, it is rejected.
func TestEscapesDoNotCountAgainstTheContextLimit(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	const count = (8192 - len(`{"a":"\n\u0001\""}`)) / len("密")
	context := `{"a":"\n\u0001\"` + strings.Repeat("密", count) + `"}`
	blob := h.Encrypt(t, h.NewKey(t), "hello", "EncryptionContext", context)
	for more, want := range map[string]string{"": "", "abc": "ValidationException"} {
		escaped := strings.ReplaceAll(context, "密", `\u5bc6`)
		body := `{"CiphertextBlob":"` + blob + `","EncryptionContext":` +
			strings.Replace(escaped, "a", "a"+more, 1) + `}`
		if r := h.SendAWS(t, h.SignedAWSRequest("Decrypt", body)); r.Code != want {
			t.Errorf("%s, want %q", r.Raw, want)
		}
	}
}

// If an AWS Decrypt has a KeyId, it must name the ciphertext's key: by id, alias or ARN. The map gives the error type
// for each KeyId, or "" for success.
func TestAWSDecryptChecksTheNamedKey(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	other := h.NewKey(t)
	h.OK(t, "CreateAlias", params{"KeyId": key, "AliasName": "alias/pay"})
	blob := h.Encrypt(t, key, "hello")
	for ref, want := range map[string]string{
		key:                               "",
		"alias/pay":                       "",
		apitest.AWSARN(h.ID, "key/"+key):  "",
		apitest.AWSARN(h.ID, "alias/pay"): "",
		"arn:aws:kms:" + h.ID + ":" + apitest.Account + ":key/" + key: "",
		"arn:aws:kms:" + h.ID + ":000000000001:key/" + key:            "NotFoundException",
		apitest.AWSARN("us-east-1", "key/"+key):                       "NotFoundException",
		apitest.AWSARN(h.ID, "key/alias/pay"):                         "NotFoundException",
		"health-check-dummy-key":                                      "NotFoundException",
		other:                                                         "IncorrectKeyException",
		"":                                                            "ValidationException",
	} {
		h.FailsAWS(t, want, "Decrypt", apitest.Fields{"CiphertextBlob": blob, "KeyId": ref})
	}
	// The response's ARN has the same partition and account format as the request's.
	for _, prefix := range []string{
		"arn:aws-cn:kms:" + h.ID + ":" + apitest.AWSAccount,
		"arn:aws:kms:" + h.ID + ":" + apitest.Account,
	} {
		h.OkAWS(t, "Decrypt", apitest.Fields{"CiphertextBlob": blob, "KeyId": prefix + ":alias/pay"}).
			Has(t, params{"KeyId": prefix + ":key/" + key})
	}
	h.FailsAWS(t, "ValidationException", "Decrypt",
		apitest.Fields{"CiphertextBlob": blob, "KeyId": strings.Repeat("a", 1025)})
	// Alibaba Cloud's API ignores KeyId in Decrypt.
	h.OK(t, "Decrypt", params{"CiphertextBlob": blob, "KeyId": other})
}

func TestAWSAcceptsBothFieldsForTheKeySpec(t *testing.T) {
	request := apitest.Fields{"KeySpec": "ECC_NIST_P256", "CustomerMasterKeySpec": "ECC_NIST_P256",
		"KeyUsage": "SIGN_VERIFY"}
	apitest.NewHarness(t, api.Limits{}).OkAWS(t, "CreateKey", request).Has(t,
		params{"KeyMetadata.KeySpec": "ECC_NIST_P256"})
}

// The AWS API has no versions of asymmetric keys. Even after Alibaba Cloud's API has added versions, GetPublicKey and
// Sign must keep using the first one.
func TestAWSKeyPairKeepsItsFirstVersion(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	created := h.OkAWS(t, "CreateKey", apitest.Fields{"CustomerMasterKeySpec": "ECC_NIST_P256", "KeyUsage": "SIGN_VERIFY"})
	key := created.Text("KeyMetadata.KeyId")
	before := h.OkAWS(t, "GetPublicKey", apitest.Fields{"KeyId": key})
	if !strings.Contains(before.Raw, `"KeySpec":"ECC_NIST_P256"`) ||
		!strings.Contains(before.Raw, `["ECDSA_SHA_256"]`) {
		t.Errorf("GetPublicKey returned %s; want it to contain %q and %q",
			before.Raw, `"KeySpec":"ECC_NIST_P256"`, `["ECDSA_SHA_256"]`)
	}
	public, err := x509.ParsePKIXPublicKey(apitest.Unb64(t, before.Text("PublicKey")))
	if err != nil {
		t.Fatal(err)
	}
	h.FailsAWS(t, "UnsupportedOperationException", "RotateKeyOnDemand", apitest.Fields{"KeyId": key})
	for range 3 {
		h.OK(t, "CreateKeyVersion", params{"KeyId": key})
	}
	h.OkAWS(t, "GetPublicKey", apitest.Fields{"KeyId": key}).Has(t, params{"PublicKey": before.Text("PublicKey")})

	message := strings.Repeat("m", 4096)
	digest := sha256.Sum256([]byte(message))
	request := apitest.Fields{"KeyId": key, "SigningAlgorithm": "ECDSA_SHA_256", "Message": apitest.B64(message)}
	signature := h.OkAWS(t, "Sign", request).Text("Signature")
	if !ecdsa.VerifyASN1(public.(*ecdsa.PublicKey), digest[:], apitest.Unb64(t, signature)) {
		t.Error("the first public key does not verify the signature")
	}
	// A message may have at most 4096 bytes. A digest verifies only with the message type DIGEST.
	request["Message"] = apitest.B64(message + "m")
	h.FailsAWS(t, "ValidationException", "Sign", request)
	request["Signature"] = signature
	request["Message"] = apitest.B64(string(digest[:]))
	h.FailsAWS(t, "KMSInvalidSignatureException", "Verify", request)
	request["MessageType"] = "DIGEST"
	h.OkAWS(t, "Verify", request)
}

// Region b has a replica of a key whose primary is in region a. It must serve Decrypt and DescribeKey even if the
// request uses the primary's ARN, or is signed for region a. Decrypt must keep working that way after region b has
// become the primary region. An ARN that names region a must not work for writes, or for keys that are not replicated.
func TestAWSAcceptsThePrimarysARNForAReplica(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.NewKey(t)
	a.OK(t, "CreateAlias", params{"KeyId": key, "AliasName": "alias/pay"})
	a.OK(t, "ReplicateKey", params{"KeyId": key, "Region": b.ID})
	arn := a.OkAWS(t, "DescribeKey", apitest.Fields{"KeyId": key}).Text("KeyMetadata.Arn")
	blob := a.OkAWS(t, "Encrypt", apitest.Fields{"KeyId": key, "Plaintext": apitest.B64("one")}).Text("CiphertextBlob")
	signedFor := func(region, operation string, f apitest.Fields) apitest.Reply {
		return b.SendAWS(t, b.SignV4(b.NewAWSRequest(operation, f.JSON(t)), f.JSON(t), region, "kms"))
	}
	check := func() {
		t.Helper()
		// Clients such as SOPS sign for the region in the ARN, and expect that ARN back.
		for _, region := range []string{a.ID, b.ID} {
			signedFor(region, "Decrypt", apitest.Fields{"KeyId": arn, "CiphertextBlob": blob}).
				Has(t, params{"KeyId": arn, "Plaintext": apitest.B64("one")})
			signedFor(region, "Decrypt", apitest.Fields{"CiphertextBlob": blob}).
				Has(t, params{"KeyId": b.ARNInAWS("key/" + key), "Plaintext": apitest.B64("one")})
		}
	}
	check()
	// An alias ARN works too if it names region a, but not if it names a third region. A user without permissions is
	// denied, whether or not the key or alias exists.
	aliasARN := strings.Replace(arn, "key/"+key, "alias/pay", 1)
	signedFor(a.ID, "DescribeKey", apitest.Fields{"KeyId": aliasARN}).Has(t, params{"KeyMetadata.Arn": arn})
	b.FailsAWS(t, "NotFoundException", "DescribeKey",
		apitest.Fields{"KeyId": strings.Replace(aliasARN, a.ID, "us-east-1", 1)})
	nobody := b.NewUser(t)
	for _, ref := range []string{arn, aliasARN, aliasARN + "-absent", strings.Replace(arn, key, apitest.AbsentKey, 1)} {
		nobody.FailsAWS(t, "AccessDeniedException", "DescribeKey", apitest.Fields{"KeyId": ref})
	}
	b.OkAWS(t, "DescribeKey", apitest.Fields{"KeyId": key}).Has(t, params{
		"KeyMetadata.MultiRegionConfiguration.MultiRegionKeyType": "REPLICA",
		"KeyMetadata.MultiRegionConfiguration.PrimaryKey.Region":  a.ID,
	})
	// An ARN that names region a must not work for a write, or for a key that exists only in region b.
	for operation, f := range map[string]apitest.Fields{
		"DisableKey":        {"KeyId": arn},
		"RotateKeyOnDemand": {"KeyId": arn},
		"Encrypt":           {"KeyId": strings.Replace(arn, key, b.NewKey(t), 1), "Plaintext": "AA=="},
	} {
		for _, region := range []string{a.ID, b.ID} {
			if r := signedFor(region, operation, f); r.Code != "NotFoundException" {
				t.Errorf(`%s signed for %s: %s; want code "NotFoundException"`, operation, region, r.Raw)
			}
		}
	}
	// Region b accepts a Decrypt that is signed for region a only if the ciphertext's key is a replica from region a.
	for _, other := range []string{b.Encrypt(t, b.NewKey(t), "x"), a.Encrypt(t, a.NewKey(t), "x"), "AA=="} {
		if r := signedFor(a.ID, "Decrypt", apitest.Fields{"CiphertextBlob": other}); r.Code != "InvalidSignatureException" {
			t.Errorf(`signed for another region, without a replica: %s; want code "InvalidSignatureException"`, r.Raw)
		}
	}
	b.FailsAWS(t, "InvalidCiphertextException", "Decrypt", apitest.Fields{"CiphertextBlob": a.Encrypt(t, a.NewKey(t), "x")})
	// Region a is lost, and region b becomes the key's primary region.
	a.Down.Store(true)
	b.OK(t, "UpdatePrimaryRegion", params{"KeyId": key, "Region": b.ID, "Lost": a.ID})
	check()
}

// A client pages through 103 aliases, and must get each once and in order. It tries page sizes (Limit) above, below and
// equal to 103, and also alternates between two sizes. A Limit outside 1 to 1000 is rejected, and so is a negative
// marker.
func TestAWSListsFollowTheirMarkers(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	var want []string
	for i := range 103 {
		want = append(want, fmt.Sprintf("alias/a%03d", i))
		h.OK(t, "CreateAlias", params{"KeyId": key, "AliasName": want[i]})
	}
	for _, limits := range [][]int{{1000}, {100}, {7, 50}, {103}} {
		var got []string
		request := apitest.Fields{}
		for page := 0; ; page++ {
			limit := limits[page%len(limits)]
			request["Limit"] = limit
			r := h.OkAWS(t, "ListAliases", request)
			aliases := r.Body["Aliases"].([]any)
			if len(aliases) == 0 || len(aliases) > limit {
				t.Fatalf("%d aliases for the limit %d", len(aliases), limit)
			}
			for _, alias := range aliases {
				got = append(got, alias.(map[string]any)["AliasName"].(string))
			}
			if r.Body["Truncated"] != true {
				break
			}
			request["Marker"] = r.Text("NextMarker")
		}
		if !slices.Equal(got, want) {
			t.Errorf("limits %v: got %v; want %v", limits, got, want)
		}
	}
	h.FailsAWS(t, "ValidationException", "ListKeys", apitest.Fields{"Limit": 1001})
	h.FailsAWS(t, "ValidationException", "ListKeys", apitest.Fields{"Limit": 0})
	h.FailsAWS(t, "InvalidMarkerException", "ListKeys", apitest.Fields{"Marker": "-1"})
	if r := h.OkAWS(t, "ListKeys", apitest.Fields{"Marker": "2147483647"}); r.Raw != `{"Keys":[],"Truncated":false}` {
		t.Errorf("ListKeys returned %s; want %q", r.Raw, `{"Keys":[],"Truncated":false}`)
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
	h := apitest.NewHarness(t, api.Limits{})
	keys := strings.NewReplacer("KEY", h.NewKey(t), "PAIR", h.SharedKey(t, "RSA_2048", apitest.UsageEncrypt))
	for _, tc := range []struct{ operation, body, errorType, named string }{
		{"CreateGrant", `{}`, unsupported, "CreateGrant"},
		{"Encrypt2", `{}`, "UnknownOperationException", "Encrypt2"},
		{"CreateKey", `{"MultiRegion":true}`, unsupported, "MultiRegion"},
		{"CreateKey", `{"Origin":"AWS_CLOUDHSM"}`, unsupported, "AWS_CLOUDHSM"},
		{"CreateKey", `{"KeySpec":"SM2"}`, unsupported, "SM2"},
		{"CreateKey", `{"KeySpec":"ML_KEM_512","KeyUsage":"ENCAPSULATE_DECAPSULATE"}`, unsupported, "ML_KEM_512"},
		{"CreateKey", `{"KeyUsage":"ENCAPSULATE_DECAPSULATE"}`, invalid, "KeyUsage"},
		{"CreateKey", `{"KeySpec":"ML_KEM_768","KeyUsage":"ENCAPSULATE_DECAPSULATE","Origin":"EXTERNAL"}`, invalid, "imported"},
		{"GenerateDataKeyPair", `{"KeyId":"KEY","KeyPairSpec":"ML_KEM_512"}`, unsupported, "ML_KEM_512"},
		{"GenerateDataKeyPair", `{"KeyId":"KEY","KeyPairSpec":"ML_DSA_87"}`, "", "PrivateKeyPlaintext"},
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
		{"Encrypt", `{"KeyId":"KEY","Plaintext":"` + apitest.B64(strings.Repeat("x", 4096)) + `"}`, "", "CiphertextBlob"},
		{"Encrypt", `{"KeyId":"KEY","Plaintext":"` + apitest.B64(strings.Repeat("x", 4097)) + `"}`, invalid, "4096"},
		{"Encrypt", `{"KeyId":"KEY","Plaintext":"AA==","DryRun":true}`, "DryRunOperationException", ""},
		{"Encrypt", `{"KeyId":"PAIR","Plaintext":"AA=="}`, "InvalidKeyUsageException", "RSA_2048"},
		{"Encrypt", `{"KeyId":"KEY","Plaintext":"AA==","EncryptionAlgorithm":"RSAES_OAEP_SHA_1"}`,
			"InvalidKeyUsageException", "spec"},
		{"Encrypt", `{"KeyId":"PAIR","Plaintext":"AA==","EncryptionAlgorithm":"RSAES_OAEP_SHA_1",` + awsContext + `}`,
			invalid, "EncryptionContext"},
		{"Sign", `{"KeyId":"PAIR","Message":"AA==","SigningAlgorithm":"SM2DSA"}`, unsupported, "SM2DSA"},
		{
			"Sign", `{"KeyId":"PAIR","Message":"AA==","SigningAlgorithm":"RSASSA_PSS_SHA_256"}`,
			"InvalidKeyUsageException", "usage",
		},
		{"ListKeys", "{" + strings.Repeat(" ", 64<<10-2) + "}", "", "Keys"},
		{"ListKeys", "{" + strings.Repeat(" ", 64<<10-1) + "}", invalid, "64 KiB"},
	} {
		r := h.SendAWS(t, h.SignedAWSRequest(tc.operation, keys.Replace(tc.body)))
		if r.Code != tc.errorType || !strings.Contains(r.Raw, tc.named) {
			t.Errorf("%s %.80s: %s, want %q and a mention of %s", tc.operation, tc.body, r.Raw, tc.errorType, tc.named)
		}
	}
}

// A client deletes each page of aliases before it asks for the next. It must still see them all, so the pagination
// marker cannot be an offset. A marker that looks like an offset, such as "3", is rejected.
func TestAWSListsEveryAliasWhileTheyAreDeleted(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	for range 7 {
		h.OK(t, "CreateAlias", params{"KeyId": key, "AliasName": apitest.FreshAlias()})
	}
	request := apitest.Fields{"KeyId": key, "Limit": 3}
	for more := true; more; {
		r := h.OkAWS(t, "ListAliases", request)
		for _, alias := range r.Body["Aliases"].([]any) {
			h.OkAWS(t, "DeleteAlias", apitest.Fields{"AliasName": alias.(map[string]any)["AliasName"]})
		}
		request["Marker"] = r.Text("NextMarker")
		more = r.Body["Truncated"] == true
	}
	if left := h.OK(t, "ListAliases", nil).Number("TotalCount"); left != 0 {
		t.Errorf("%d aliases were never listed", left)
	}
	h.FailsAWS(t, "InvalidMarkerException", "ListAliases", apitest.Fields{"Marker": "3"})
}
