package aws_test

import (
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// A dry run of Verify or VerifyMac must not be audited as a success. Its outcome is DryRunOperationError for a valid
// signature or MAC, and ValidationError for an invalid one.
func TestAWSDryRunOfAVerificationIsNeverAUseOfTheKey(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for _, tc := range []struct{ spec, usage, algorithm, field, producer, verifier, errorType string }{
		{
			"HMAC_256", "GENERATE_VERIFY_MAC", "HMAC_SHA_256", "Mac",
			"GenerateMac", "VerifyMac", "KMSInvalidMacException",
		},
		{
			"ECC_NIST_P256", "SIGN_VERIFY", "ECDSA_SHA_256", "Signature",
			"Sign", "Verify", "KMSInvalidSignatureException",
		},
	} {
		key := h.OkAWS(t, "CreateKey", apitest.Fields{"KeySpec": tc.spec, "KeyUsage": tc.usage}).Text("KeyMetadata.KeyId")
		algorithmField := map[string]string{"Mac": "MacAlgorithm", "Signature": "SigningAlgorithm"}[tc.field]
		request := apitest.Fields{"KeyId": key, "Message": "AA==", algorithmField: tc.algorithm}
		request[tc.field] = h.OkAWS(t, tc.producer, request).Text(tc.field)
		request["DryRun"] = true
		for want, r := range map[string]apitest.Reply{
			protocol.CodeDryRunOperationError: h.FailsAWS(t, "DryRunOperationException", tc.verifier, request),
			protocol.CodeValidationError:      h.FailsAWS(t, tc.errorType, tc.verifier, with(request, "Message", "AQ==")),
		} {
			if record := apitest.AuditRecordsOf(t, h.Server, r)[0]; record.Outcome != want {
				t.Errorf("%s is recorded as %s, want the outcome %s", tc.verifier, record.Raw, want)
			}
		}
	}
}

// The audit record of an AWS request has the options that matter for security: the spec of a generated key pair, and
// whether the lockout check of a key policy was bypassed.
func TestAWSAuditRecordsHaveTheChoicesOfTheCaller(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	bypass := apitest.Fields{"KeyId": key, "Policy": apitest.AWSKeyPolicy(), "BypassPolicyLockoutSafetyCheck": true}
	for _, tc := range []struct {
		operation    string
		input        apitest.Fields
		param, value string
	}{
		{"GenerateDataKeyPair", apitest.Fields{"KeyId": key, "KeyPairSpec": "ECC_NIST_P384"}, "KeyPairSpec",
			"ECC_NIST_P384"},
		{"PutKeyPolicy", bypass, "BypassPolicyLockoutSafetyCheck", "true"},
	} {
		records := apitest.AuditRecordsOf(t, h.Server, h.OkAWS(t, tc.operation, tc.input))
		if last := records[len(records)-1]; last.Params[tc.param] != tc.value {
			t.Errorf("want %s=%s in %s", tc.param, tc.value, last.Raw)
		}
	}
}
