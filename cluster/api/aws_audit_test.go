package api

import (
	"testing"

	"meridian/cluster/protocol"
)

// A dry run of Verify or VerifyMac must not be audited as a success. Its outcome is DryRunOperationError for a valid
// signature or MAC, and ValidationError for an invalid one.
func TestAWSDryRunOfAVerificationIsNeverAUseOfTheKey(t *testing.T) {
	h := newHarness(t, Limits{})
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
		key := h.okAWS(t, "CreateKey", fields{"KeySpec": tc.spec, "KeyUsage": tc.usage}).text("KeyMetadata.KeyId")
		algorithmField := map[string]string{"Mac": "MacAlgorithm", "Signature": "SigningAlgorithm"}[tc.field]
		request := fields{"KeyId": key, "Message": "AA==", algorithmField: tc.algorithm}
		request[tc.field] = h.okAWS(t, tc.producer, request).text(tc.field)
		request["DryRun"] = true
		for want, r := range map[string]reply{
			protocol.CodeDryRunOperationError: h.failsAWS(t, "DryRunOperationException", tc.verifier, request),
			protocol.CodeValidationError:      h.failsAWS(t, tc.errorType, tc.verifier, request.with("Message", "AQ==")),
		} {
			if record := auditRecordsOf(t, h.server, r)[0]; record.Outcome != want {
				t.Errorf("%s is recorded as %s, want the outcome %s", tc.verifier, record.Raw, want)
			}
		}
	}
}

// The audit record of an AWS request has the options that matter for security: the spec of a generated key pair, and
// whether the lockout check of a key policy was bypassed.
func TestAWSAuditRecordsHaveTheChoicesOfTheCaller(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	bypass := fields{"KeyId": key, "Policy": awsKeyPolicy(), "BypassPolicyLockoutSafetyCheck": true}
	for _, tc := range []struct {
		operation    string
		input        fields
		param, value string
	}{
		{"GenerateDataKeyPair", fields{"KeyId": key, "KeyPairSpec": "ECC_NIST_P384"}, "KeyPairSpec", "ECC_NIST_P384"},
		{"PutKeyPolicy", bypass, "BypassPolicyLockoutSafetyCheck", "true"},
	} {
		records := auditRecordsOf(t, h.server, h.okAWS(t, tc.operation, tc.input))
		if last := records[len(records)-1]; last.Params[tc.param] != tc.value {
			t.Errorf("want %s=%s in %s", tc.param, tc.value, last.Raw)
		}
	}
}
