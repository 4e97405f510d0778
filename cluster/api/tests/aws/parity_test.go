package aws_test

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/internal/aws"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/store/storetest/tier"
)

// parityCase is the same request written twice: as an AWS operation with its JSON body, and as an action of Alibaba
// Cloud's API with its parameters. The placeholders KEY, VERSION, ALIAS, BLOB and SIGNATURE stand for the values of a
// key that newParityKey provides for each call.
type parityCase struct {
	operation, body string
	action, params  string // the parameters are separated by spaces
	key             string // the kind of key: see newParityKey
}

const (
	awsContext    = `"EncryptionContext":{"app":"pay"}`
	nativeContext = ` EncryptionContext={"app":"pay"}`
	awsSigning    = `"KeyId":"KEY","Message":"aGVsbG8=","SigningAlgorithm":"ECDSA_SHA_256"`
	nativeSigning = "KeyId=KEY KeyVersionId=VERSION Algorithm=ECDSA_SHA_256 Digest=" + apitest.Digest
	awsMAC        = `"KeyId":"KEY","Message":"aGVsbG8=","MacAlgorithm":"HMAC_SHA_256"`
	awsOAEP       = `"KeyId":"KEY","EncryptionAlgorithm":"RSAES_OAEP_SHA_256"`
	nativeOAEP    = "KeyId=KEY KeyVersionId=VERSION Algorithm=RSAES_OAEP_SHA_256"
	parityTags    = `[{"TagKey":"a","TagValue":"b"}]`
)

var parityCases = []parityCase{
	{
		"Encrypt", `"KeyId":"ALIAS","Plaintext":"AA==",` + awsContext,
		"Encrypt", "KeyId=ALIAS Plaintext=AA==" + nativeContext, "",
	},
	{"Encrypt", `"KeyId":"` + apitest.AWSARN(apitest.RegionID, "key/KEY") + `","Plaintext":"AA==","DryRun":true`,
		"Encrypt", "KeyId=" + apitest.KMSARN + "key/KEY Plaintext=AA== DryRun=true", ""},
	{"Encrypt", `"KeyId":"KEY","Plaintext":"AA=="`, "Encrypt", "KeyId=KEY Plaintext=AA==", "Disabled"},
	{"Encrypt", awsOAEP + `,"Plaintext":"AA=="`, "AsymmetricEncrypt", nativeOAEP + " Plaintext=AA==", "RSA"},
	{
		"Decrypt", `"KeyId":"KEY","CiphertextBlob":"BLOB",` + awsContext,
		"Decrypt", "CiphertextBlob=BLOB" + nativeContext, "",
	},
	{"Decrypt", awsOAEP + `,"CiphertextBlob":"BLOB"`, "AsymmetricDecrypt", nativeOAEP + " CiphertextBlob=BLOB", "RSA"},
	{"ReEncrypt", `"CiphertextBlob":"BLOB","DestinationKeyId":"KEY","Source` + awsContext[1:],
		"ReEncrypt", "CiphertextBlob=BLOB DestinationKeyId=KEY Source" + nativeContext[1:], ""},
	{
		"GenerateDataKey", `"KeyId":"KEY","KeySpec":"AES_256",` + awsContext,
		"GenerateDataKey", "KeyId=KEY" + nativeContext, "",
	},
	{"GenerateDataKeyWithoutPlaintext", `"KeyId":"KEY","NumberOfBytes":8,` + awsContext,
		"GenerateDataKeyWithoutPlaintext", "KeyId=KEY NumberOfBytes=8" + nativeContext, ""},
	{"GenerateDataKeyPair", `"KeyId":"KEY","KeyPairSpec":"ECC_NIST_P256",` + awsContext,
		"GenerateDataKeyPair", "KeyId=KEY KeyPairSpec=EC_P256" + nativeContext, ""},
	{"GenerateDataKeyPairWithoutPlaintext", `"KeyId":"KEY","KeyPairSpec":"ECC_NIST_P256",` + awsContext,
		"GenerateDataKeyPairWithoutPlaintext", "KeyId=KEY KeyPairSpec=EC_P256" + nativeContext, ""},
	{"GenerateMac", awsMAC, "GenerateMac", "KeyId=KEY Message=aGVsbG8=", "HMAC"},
	{"VerifyMac", awsMAC + `,"Mac":"SIGNATURE"`, "VerifyMac", "KeyId=KEY Message=aGVsbG8= Mac=SIGNATURE", "HMAC"},
	{"DeriveSharedSecret", `"KeyId":"KEY","KeyAgreementAlgorithm":"ECDH","PublicKey":"BLOB"`,
		"DeriveSharedSecret", "KeyId=KEY KeyVersionId=VERSION PublicKey=BLOB", "ECDH"},
	{"Encapsulate", `"KeyId":"KEY","EncapsulationAlgorithm":"ML_KEM"`, "Encapsulate", "KeyId=KEY KeyVersionId=VERSION", "KEM"},
	{"Decapsulate", `"KeyId":"KEY","EncapsulationAlgorithm":"ML_KEM","SharedSecretCiphertextBlob":"BLOB"`,
		"Decapsulate", "KeyId=KEY KeyVersionId=VERSION CiphertextBlob=BLOB", "KEM"},
	{"GenerateRandom", `"NumberOfBytes":8`, "GenerateRandom", "NumberOfBytes=8", ""},
	{"GetPublicKey", `"KeyId":"KEY"`, "GetPublicKey", "KeyId=KEY KeyVersionId=VERSION", "EC"},
	{"Sign", awsSigning, "AsymmetricSign", nativeSigning, "EC"},
	{"Verify", awsSigning + `,"Signature":"SIGNATURE"`, "AsymmetricVerify", nativeSigning + " Value=SIGNATURE", "EC"},
	{"CreateKey", `"KeySpec":"ECC_NIST_P256","KeyUsage":"SIGN_VERIFY","Tags":` + parityTags,
		"CreateKey", "KeySpec=EC_P256 Tags=" + parityTags, ""},
	{"DescribeKey", `"KeyId":"ALIAS"`, "DescribeKey", "KeyId=ALIAS", ""},
	{"GetKeyLastUsage", `"KeyId":"KEY"`, "DescribeKeyUse", "KeyId=KEY", ""},
	{"EnableKey", `"KeyId":"KEY"`, "EnableKey", "KeyId=KEY", "Disabled"},
	{"DisableKey", `"KeyId":"KEY"`, "DisableKey", "KeyId=KEY", ""},
	{"ScheduleKeyDeletion", `"KeyId":"KEY"`, "ScheduleKeyDeletion", "KeyId=KEY PendingWindowInDays=30", ""},
	{"CancelKeyDeletion", `"KeyId":"KEY"`, "KeepKeyDisabled", "KeyId=KEY", "PendingDeletion"},
	{"UpdateKeyDescription", `"KeyId":"KEY","Description":"a"`, "UpdateKeyDescription", "KeyId=KEY Description=a", ""},
	{"EnableKeyRotation", `"KeyId":"KEY","RotationPeriodInDays":90`,
		"UpdateRotationPolicy", "KeyId=KEY EnableAutomaticRotation=true RotationInterval=90d", ""},
	{"DisableKeyRotation", `"KeyId":"KEY"`, "UpdateRotationPolicy", "KeyId=KEY EnableAutomaticRotation=false", ""},
	{"GetKeyRotationStatus", `"KeyId":"KEY"`, "DescribeKey", "KeyId=KEY", ""},
	{"RotateKeyOnDemand", `"KeyId":"KEY"`, "CreateKeyVersion", "KeyId=KEY", ""},
	{"ListKeyRotations", `"KeyId":"KEY"`, "ListKeyVersions", "KeyId=KEY", ""},
	{"GetParametersForImport", `"KeyId":"KEY","WrappingAlgorithm":"RSAES_OAEP_SHA_256","WrappingKeySpec":"RSA_2048"`,
		"GetParametersForImport", "KeyId=KEY WrappingAlgorithm=RSAES_OAEP_SHA_256 WrappingKeySpec=RSA_2048", "External"},
	{
		"ImportKeyMaterial",
		`"KeyId":"KEY","ImportToken":"SIGNATURE","EncryptedKeyMaterial":"BLOB","ValidTo":253402300799.5`,
		"ImportKeyMaterial", "KeyId=KEY ImportToken=SIGNATURE EncryptedKeyMaterial=BLOB KeyMaterialExpireUnix=253402300799",
		"Token",
	},
	{"DeleteImportedKeyMaterial", `"KeyId":"KEY"`, "DeleteKeyMaterial", "KeyId=KEY", "External"},
	{"TagResource", `"KeyId":"KEY","Tags":` + parityTags, "TagResource", "KeyId=KEY Tags=" + parityTags, ""},
	{"UntagResource", `"KeyId":"KEY","TagKeys":["a"]`, "UntagResource", `KeyId=KEY TagKeys=["a"]`, ""},
	{"ListResourceTags", `"KeyId":"KEY"`, "ListResourceTags", "KeyId=KEY", ""},
	{"GetKeyPolicy", `"KeyId":"KEY"`, "GetKeyPolicy", "KeyId=KEY", ""},
	{"PutKeyPolicy", `"KeyId":"KEY","BypassPolicyLockoutSafetyCheck":true,"Policy":` + awsDefaultPolicyLiteral,
		"SetKeyPolicy", "KeyId=KEY Policy=" + apitest.TranslatedDefaultPolicy, ""},
	{"ListKeyPolicies", `"KeyId":"KEY"`, "DescribeKey", "KeyId=KEY", ""},
	{"ListGrants", `"KeyId":"KEY"`, "DescribeKey", "KeyId=KEY", ""},
	{"CreateAlias", `"TargetKeyId":"KEY","AliasName":"ALIAS-2"`, "CreateAlias", "KeyId=KEY AliasName=ALIAS-2", ""},
	{"UpdateAlias", `"TargetKeyId":"KEY","AliasName":"ALIAS"`, "UpdateAlias", "KeyId=KEY AliasName=ALIAS", ""},
	{"DeleteAlias", `"AliasName":"ALIAS"`, "DeleteAlias", "AliasName=ALIAS", ""},
	{"ListKeys", ``, "ListKeys", "", ""},
	{"ListAliases", ``, "ListAliases", "", ""},
	{"ListAliases", `"KeyId":"KEY"`, "ListAliasesByKeyId", "KeyId=KEY", ""},
}

// newParityKey creates a key with an alias. It returns the placeholders of parityCase, each followed by its value, as
// strings.NewReplacer takes them. The parameter kind selects the key:
//   - RSA, EC, ECDH, KEM or HMAC: a key of that type
//   - External: a key with imported material
//   - Token: a key that is pending import, with its token as SIGNATURE and wrapped material as BLOB
//   - a key state, such as Disabled: a symmetric key in that state
//   - empty: an enabled symmetric key
func newParityKey(t *testing.T, h *apitest.Harness, kind string) []string {
	var key, blob, signature string
	switch kind {
	case "RSA":
		p := h.Pair(t, "RSA_2048", apitest.UsageEncrypt, "RSAES_OAEP_SHA_256")
		key = p["KeyId"]
		blob = h.OK(t, "AsymmetricEncrypt", apitest.With(p, "Plaintext", "AA==")).Text("CiphertextBlob")
	case "EC":
		p := h.Pair(t, "EC_P256", apitest.UsageSign, "ECDSA_SHA_256")
		key = p["KeyId"]
		signature = h.OK(t, "AsymmetricSign", apitest.With(p, "Digest", apitest.Digest)).Text("Value")
	case "ECDH":
		p := apitest.MoreFixtures["DeriveSharedSecret"](t, h)
		key = p["KeyId"]
		blob = p["PublicKey"]
	case "KEM":
		p := apitest.DecapsulationFixture(t, h)
		key = p["KeyId"]
		blob = p["CiphertextBlob"]
	case "HMAC":
		key = h.NewKeyOf(t, "HMAC_256", "")
		signature = h.OK(t, "GenerateMac", params{"KeyId": key, "Message": "aGVsbG8="}).Text("Mac")
	case "External":
		key = h.ImportedKey(t)
	case "Token":
		key = h.KeyIn(t, "PendingImport")
		p := h.ImportParams(t, key, "RSAES_OAEP_SHA_256", apitest.Material)
		blob = p["EncryptedKeyMaterial"]
		signature = p["ImportToken"]
	default:
		key = h.NewKey(t)
		blob = h.Encrypt(t, key, "hello", "EncryptionContext", `{"app":"pay"}`)
	}
	alias := apitest.FreshAlias()
	h.OK(t, "CreateAlias", params{"KeyId": key, "AliasName": alias})
	h.MoveTo(t, key, kind)
	var version string
	if kind != "Token" {
		version = h.NewestVersion(t, key)
	}
	return []string{"KEY", key, "ALIAS", alias, "VERSION", version, "BLOB", blob, "SIGNATURE", signature}
}

var variableParts = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|alias/conformance-\d+`)

// comparableRecords returns the audit records of a request, without the parts that differ between any two requests.
func comparableRecords(t *testing.T, h *apitest.Harness, r apitest.Reply, key string) string {
	var records []apitest.AuditRecord
	for _, record := range apitest.AuditRecordsOf(t, h.Server, r) {
		record.Raw = ""
		record.Command = ""
		delete(record.Params, "BypassPolicyLockoutSafetyCheck") // only the AWS API has it
		records = append(records, record)
	}
	text, err := json.Marshal(records)
	if err != nil || len(records) == 0 {
		t.Fatalf("got %d audit records for %s, and the error %v; want at least one and no error", len(records), r.Raw, err)
	}
	return variableParts.ReplaceAllString(strings.ReplaceAll(string(text), key, "KEY"), "*")
}

// A user sends each AWS operation, and the equivalent action of Alibaba Cloud's API, under five different policies.
// Both APIs must make the same decision, and write the same audit records.
func TestBothAPIsAuthorizeAndAuditAlike(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t, apitest.Deny("kms:*", "*"))
	untested := aws.Operations()
	for _, tc := range parityCases {
		untested = slices.DeleteFunc(untested, func(name string) bool { return name == tc.operation })
		t.Run(tc.operation+" as "+tc.action, func(t *testing.T) {
			var permissions []string
			for _, permission := range apitest.Entry(tc.action).Permissions {
				permissions = append(permissions, permission.Action)
			}
			needed := strings.Join(permissions, " ")
			all := apitest.Allow("kms:*", "*")
			u.May(t, all)
			if tc.compare(t, h, u) {
				t.Error("the call is denied although everything is allowed")
			}
			u.May(t, all, apitest.Deny(needed, "*"))
			if !tc.compare(t, h, u) {
				t.Errorf("the call is allowed despite a Deny of %s", needed)
			}
			for _, policy := range [][]string{
				{apitest.Allow(needed, "*")},
				{all, apitest.Deny("kms:*", apitest.KMSARN+"key/*")},
				{all, apitest.Deny("kms:*", "*", apitest.When("StringEquals", "kms:EncryptionContext:app", "pay"))},
			} {
				u.May(t, policy...)
				tc.compare(t, h, u)
			}
		})
	}
	if len(untested) > 0 {
		t.Errorf("no case for %v", untested)
	}
}

// compare sends the request as the given user through both the AWS API and the Alibaba Cloud API. It requires the same
// decision and the same audit records from both, and reports whether the request was denied.
func (tc parityCase) compare(t *testing.T, root, u *apitest.Harness) (denied bool) {
	t.Helper()
	values := newParityKey(t, root, tc.key)
	p := params{}
	for pair := range strings.FieldsSeq(strings.NewReplacer(values...).Replace(tc.params)) {
		name, value, _ := strings.Cut(pair, "=")
		p[name] = value
	}
	native := u.Call(t, tc.action, p)
	want := comparableRecords(t, root, native, values[1])

	values = newParityKey(t, root, tc.key)
	body := strings.NewReplacer(values...).Replace(fmt.Sprintf("{%s}", tc.body))
	translated := u.SendAWS(t, u.SignedAWSRequest(tc.operation, body))
	if got := comparableRecords(t, root, translated, values[1]); got != want {
		t.Errorf("audit records through the AWS API:\n%s\nwant:\n%s", got, want)
	}
	denied = native.Code == protocol.CodeForbiddenNoPermission || native.Code == protocol.CodeAccessDeniedError
	if denied != (translated.Code == "AccessDeniedException") || (native.Code == "") != (translated.Code == "") {
		t.Errorf("the AWS API responds with %s, and the other with %s", translated.Raw, native.Raw)
	}
	return denied
}
