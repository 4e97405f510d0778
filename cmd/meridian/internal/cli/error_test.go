package cli

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
)

func TestAPIErrorsHaveAdviceAndAnExitCode(t *testing.T) {
	now := time.Date(2026, 11, 24, 8, 16, 0, 0, time.UTC)
	const id = "7c1e0000-0000-4000-8000-000000000001"
	for _, tc := range []struct {
		name   string
		apiErr client.Error
		exit   int
		text   string
	}{
		{
			"clock ahead",
			client.Error{
				Code: "InvalidTimeStamp.Expired", Status: 400,
				Details:   protocol.ErrorDetails{ServerTime: "2026-11-24T08:00:00Z"},
				RequestID: "r",
				Message:   "Timestamp is more than 15 minutes from the clock of this node (2026-11-24T08:00:00Z).",
			},
			clierr.ExitDenied,
			"Your clock is 16 min ahead of hz-1 (limit 15). The access key is not the problem (request r)",
		},
		{
			"clock behind",
			client.Error{
				Code: "InvalidTimeStamp.Expired", Status: 400,
				Details: protocol.ErrorDetails{ServerTime: "2026-11-24T09:00:00Z"},
				Message: "x-acs-date is more than 15 minutes from the clock of this node (2026-11-24T09:00:00Z).",
			},
			clierr.ExitDenied,
			"Your clock is 44 min behind hz-1 (limit 15). The access key is not the problem",
		},
		{
			"unknown access key",
			client.Error{Code: "InvalidAccessKeyId.NotFound", Status: 404, Endpoint: "https://h:1"},
			clierr.ExitDenied,
			"hz-1 does not know the access key (from the environment). Check the key and the endpoint https://h:1",
		},
		{
			"no permission",
			client.Error{
				Code: "Forbidden.NoPermission", Status: 403,
				Message: "acs:ram::1:user/a may not do kms:Decrypt on x.",
			},
			clierr.ExitDenied,
			"Denied: acs:ram::1:user/a may not do kms:Decrypt on x",
		},
		{
			"no permission in RAM",
			client.Error{
				Code: "NoPermission", Status: 403,
				RequestID: "r",
				Message:   "a may not do ram:GetUser on x.",
				Recommend: "meridian explain r",
			},
			clierr.ExitDenied,
			"Denied: a may not do ram:GetUser on x. A user who can read policies can see why: meridian explain r",
		},
		{"no key", client.Error{Code: "Forbidden.KeyNotFound", Status: 404, Message: "There is no key k in region r."},
			clierr.ExitNotFound, "There is no key k in region r. To list keys: meridian key list"},
		{
			"disabled",
			client.Error{
				Code: "Rejected.Disabled", Status: 409,
				Details:   protocol.ErrorDetails{KeyID: id},
				Message:   "Key " + id + " is Disabled since x by y.",
				RequestID: "r",
			},
			clierr.ExitFailed,
			"Key " + id + " is Disabled since x by y. To enable it: meridian key enable " + id + " (request r)",
		},
		{
			"pending deletion",
			client.Error{
				Code: "Rejected.PendingDeletion", Status: 409,
				Details: protocol.ErrorDetails{KeyID: id},
				Message: "Key " + id + " is waiting to be deleted.",
			},
			clierr.ExitFailed,
			"Key " + id + " is waiting to be deleted. To cancel the deletion: meridian key undelete " + id,
		},
		{
			"pending import",
			client.Error{
				Code: "Rejected.PendingImport", Status: 409,
				Details:   protocol.ErrorDetails{KeyID: id},
				Message:   "Key " + id + " has no key material; import it.",
				Recommend: "x",
			},
			clierr.ExitFailed,
			"Key " + id + " has no key material; import it. Run meridian key import " + id,
		},
		{
			"protected",
			client.Error{
				Code: "Rejected.DeletionProtection", Status: 409,
				Details:   protocol.ErrorDetails{KeyID: id},
				Message:   "Deletion protection of key " + id + " is on.",
				Recommend: "x",
			},
			clierr.ExitFailed,
			"Deletion protection of key " + id + " is on. To remove the protection: meridian key protect " + id + " --off",
		},
		{
			"no version",
			client.Error{
				Code: "Forbidden.KeyVersionNotFound", Status: 404,
				Details: protocol.ErrorDetails{KeyID: id},
				Message: "Key " + id + " has no version v.",
			},
			clierr.ExitNotFound,
			"Key " + id + " has no version v. To list versions: meridian key versions " + id,
		},
		{
			"too low a level",
			client.Error{
				Code: "UnsupportedOperation", Status: 400,
				Details: protocol.ErrorDetails{Reason: protocol.ReasonFeatureLevelTooLow},
				Message: "This needs feature level 4, the region has 3.",
			},
			clierr.ExitFailed,
			"This needs feature level 4, the region has 3. Once all nodes of the region run this build, run meridian cluster upgrade",
		},
		{
			"no export",
			client.Error{
				Code: "Forbidden.ExportNotAllowed", Status: 403,
				Message: "Export to this public key is not allowed: it belongs to no pinned peer region.",
			},
			clierr.ExitDenied,
			"Export to this public key is not allowed: it belongs to no pinned peer region. Run meridian region trust to pin a region's transport key, and again after that key is rotated; other public keys must be allowed by peers or export.allow in the configuration",
		},
		{
			"own material",
			client.Error{
				Code: "Unsupported.Origin", Status: 400,
				Details: protocol.ErrorDetails{KeyOrigin: "Aliyun_KMS"},
				Message: "Key " + id + " has origin Aliyun_KMS; GetParametersForImport is not possible then.",
			},
			clierr.ExitFailed,
			"Key " + id + " has origin Aliyun_KMS; GetParametersForImport is not possible then. To import material, create a key with meridian key create --origin external",
		},
		{
			"imported material",
			client.Error{
				Code: "Unsupported.Origin", Status: 400,
				Details: protocol.ErrorDetails{KeyOrigin: "EXTERNAL"},
				Message: "Key " + id + " has origin EXTERNAL; CreateKeyVersion is not possible then.",
			},
			clierr.ExitFailed,
			"Key " + id + " has origin EXTERNAL; CreateKeyVersion is not possible then. The key's material was imported: create another key, and point the alias at it with meridian alias retarget",
		},
		{
			"no token",
			client.Error{
				Code: "InvalidImportToken", Status: 400,
				Message: "The import token is unknown, used, or of another key.",
			},
			clierr.ExitFailed,
			"The import token is unknown, used, or of another key. A token is valid for one import within 24 hours; to get a new one: meridian key import KEY --parameters-only DIR",
		},
		{
			"old token",
			client.Error{Code: "ExpiredImportToken", Status: 400, Message: "The import token expired at t."},
			clierr.ExitFailed,
			"The import token expired at t. A token is valid for one import within 24 hours; to get a new one: meridian key import KEY --parameters-only DIR",
		},
		{
			"other material",
			client.Error{
				Code: "InvalidKeyMaterial", Status: 400,
				Message:   "The key material is not usable: it is not the material that the key had before.",
				RequestID: "r",
			},
			clierr.ExitVerification,
			"The key material is not usable: it is not the material that the key had before (request r)",
		},
		{
			"policy",
			client.Error{
				Code: "MalformedPolicyDocument", Status: 400,
				Message: "The value of Policy is not allowed: it has no Statement.",
			},
			clierr.ExitUsage,
			"The value of Policy is not allowed: it has no Statement",
		},
		{
			"state",
			client.Error{
				Code: "Rejected.StateModifiedFailed", Status: 409,
				Message: "Key " + id + " is Enabled; CancelKeyDeletion is not possible then.",
			},
			clierr.ExitFailed,
			"Key " + id + " is Enabled; CancelKeyDeletion is not possible then",
		},
		{
			"too soon",
			client.Error{
				Code: "Rejected.UnsupportedOperation", Status: 400,
				Details: protocol.ErrorDetails{Reason: protocol.ReasonVersionTooRecent, KeyID: id},
				Message: "CreateKeyVersion is not possible with this key: the newest version of key " + id + " is younger than 168h0m0s.",
			},
			clierr.ExitFailed,
			"CreateKeyVersion is not possible with this key: the newest version of key " + id + " is younger than 168h0m0s; the region's limits.version_interval sets the minimum age. " +
				"If the key has leaked, root can rotate it at once: meridian key rotate " + id + " --force",
		},
		{
			"other spec",
			client.Error{
				Code: "UnsupportedOperation", Status: 400,
				Message: "Encrypt is not possible here: key " + id + " is of spec EC_P256.",
			},
			clierr.ExitFailed,
			"Encrypt is not possible here: key " + id + " is of spec EC_P256",
		},
		{
			"asymmetric ciphertext",
			client.Error{
				Code: "InvalidParameter", Status: 400,
				Details: protocol.ErrorDetails{Parameter: "CiphertextBlob", Reason: protocol.ReasonInvalidAsymmetricCiphertext},
				Message: "CiphertextBlob does not decrypt: it is damaged, or was made with another key, version or algorithm.",
			},
			clierr.ExitVerification,
			"CiphertextBlob does not decrypt: it is damaged, or was made with another key, version or algorithm",
		},
		{
			"blob",
			client.Error{
				Code: "InvalidParameter", Status: 400,
				Details:   protocol.ErrorDetails{Parameter: "CiphertextBlob", Reason: protocol.ReasonInvalidCiphertext},
				RequestID: "r",
				Message:   "CiphertextBlob does not open: it is damaged, its encryption context is another, or it is not one of ours.",
			},
			clierr.ExitVerification,
			"CiphertextBlob does not open: it is damaged, its encryption context is another, or it is not one of ours (request r)",
		},
		{
			"other region",
			client.Error{
				Code: "InvalidParameter.WrongRegion", Status: 400,
				Details: protocol.ErrorDetails{Parameter: "CiphertextBlob", Region: "a", OwnerRegion: "b"},
				Message: "This blob was sealed in b by key k version v. This region, a, can't open it. Ask that region, or move the ciphertext: meridian reencrypt KEY --to-region a",
			},
			clierr.ExitFailed,
			"The ciphertext belongs to region b, so decrypt it there as a user of that region (--region b), or move it to a " +
				"with meridian migrate run INPUT --out OUTPUT --from b --to a",
		},
		{"other region, without details", client.Error{Code: "InvalidParameter.WrongRegion", Status: 400,
			Details: protocol.ErrorDetails{Parameter: "CiphertextBlob"}, Message: "It is from b."},
			clierr.ExitFailed, "It is from b"},
		{"key ARN of another region", client.Error{Code: "InvalidParameter.WrongRegion", Status: 400,
			Details: protocol.ErrorDetails{Parameter: "KeyId", Region: "a", OwnerRegion: "b"},
			Message: "KeyId belongs to region b; this is a."},
			clierr.ExitFailed, "KeyId belongs to region b; this is a"},
		{
			"parameter",
			client.Error{
				Code: "InvalidParameter", Status: 400,
				Message:   "The value of PendingWindowInDays is not allowed: it is not a number.",
				Recommend: "Take a number.",
			},
			clierr.ExitUsage,
			"The value of PendingWindowInDays is not allowed: it is not a number. Take a number [InvalidParameter]",
		},
		{
			"unavailable",
			client.Error{
				Code: "ServiceUnavailableTemporary", Status: 503,
				Message: "This node cannot answer now: it is sealed.",
			},
			clierr.ExitUnavailable,
			"This node cannot answer now: it is sealed. Try another node, or retry in a moment; meridian status shows what is wrong",
		},
		{
			"throttled",
			client.Error{Code: "Rejected.Throttling", Status: 429, Message: "Too many requests: x.", Recommend: "Wait."},
			clierr.ExitUnavailable,
			"Too many requests: x. Wait [Rejected.Throttling]",
		},
		{
			"unknown action",
			client.Error{
				Code: "InvalidAction.NotFound", Status: 404,
				Message:  "There is no action X.",
				Endpoint: "https://h:1",
			},
			clierr.ExitFailed,
			"There is no action X. If https://h:1 runs a version of Meridian before 0.11.0, " + protocol.UpgradeStep,
		},
		{
			"no API",
			client.Error{Code: "HTTP", Status: 502, Message: "https://h:1 answered with status 502 and no error of the API"},
			clierr.ExitUnavailable,
			"https://h:1 answered with status 502 and no error of the API. Check --endpoint or the regions file: the API is on listen.api, port 9410 by default",
		},
		{
			"another listener",
			client.Error{
				Code: "HTTP", Status: 404,
				Details:  protocol.ErrorDetails{Reason: protocol.ReasonOpsListener},
				Endpoint: "http://h:2",
				Message:  "http://h:2 answered with status 404 and no error of the API: " + protocol.OpsNotFoundText,
			},
			clierr.ExitFailed,
			"http://h:2 answered with status 404 and no error of the API: " + strings.TrimSuffix(protocol.OpsNotFoundText, ".") + ". The API port is 9410 by default; this endpoint is for meridian status --ops http://h:2",
		},
		{"several lines", client.Error{Code: "InternalFailure", Status: 500, Message: "An error\n inside."},
			clierr.ExitFailed, "An error inside [InternalFailure]"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			err := CallError(&tc.apiErr, "hz-1", "the environment", now)
			if err.Error() != tc.text {
				t.Errorf("got the message\n  %s\nwant\n  %s", err, tc.text)
			}
			if got := clierr.ExitCode(err); got != tc.exit {
				t.Errorf("got the exit code %d, want %d", got, tc.exit)
			}
		})
	}
}

// When a node rejects a signature, it returns its own string to sign. The CLI compares that with the string that it
// signed itself. If they are equal, the secret is wrong. Otherwise the message shows where they differ, and the likely
// cause.
func TestSignatureMismatchNamesTheLikelyCause(t *testing.T) {
	const prefix = "The signature does not fit the request. Check the secret, then compare: server string to sign is:"
	for _, tc := range []struct{ name, own, theirs, text string }{
		{"same text", "POST&%2F&A%3D1", "POST&%2F&A%3D1",
			"Signature rejected: you and hz-1 signed the same string, so the secret is wrong. Check the secret of the access key (from profile x)"},
		{"time zone",
			"POST&%2F&Action%3DA%26Timestamp%3D2026-11-24T20%253A00%253A00Z%26Version%3D1",
			"POST&%2F&Action%3DA%26Timestamp%3D2026-11-24T20%253A00%253A00%252B08%26Version%3D1",
			`Signature rejected: your string to sign differs from the node's at byte 62 (you: "…0%253A00Z%26Vers…", node: "…0%253A00%252B08%…"). Use UTC with Z`},
		{"changed by a proxy", "POST&%2F&A%3D1", "GET&%2F&A%3D1",
			`Signature rejected: your string to sign differs from the node's at byte 1 (you: "POST&%2F…", node: "GET&%2F&…"). A proxy may have changed the request: connect to the node directly`},
		{"truncated", "POST&%2F&A%3D1", "POST&%2F&A",
			`Signature rejected: your string to sign differs from the node's at byte 11 (you: "…ST&%2F&A%3D1", node: "…ST&%2F&A"). A proxy may have changed the request: connect to the node directly`},
		{"V3", "ACS3-HMAC-SHA256\nabc", "ACS3-HMAC-SHA256\nabd",
			`Signature rejected: your string to sign differs from the node's at byte 20 (you: "…HA256\nabc", node: "…HA256\nabd"). A proxy may have changed Host, a signed header or the body: connect to the node directly`},
	} {
		e := &client.Error{Code: "SignatureDoesNotMatch", Status: 400, Message: prefix + tc.theirs, Signed: tc.own}
		if err := CallError(e, "hz-1", "", time.Now()); strings.Contains(err.Error(), "(from") {
			t.Errorf("%s: the error names a source of the access key, although none is known: %s", tc.name, err)
		}
		err := CallError(e, "hz-1", "profile x", time.Now())
		if err.Error() != tc.text || clierr.ExitCode(err) != clierr.ExitDenied {
			t.Errorf("%s: exit code %d and\n  %s\nwant\n  %s", tc.name, clierr.ExitCode(err), err, tc.text)
		}
	}
}

func TestErrorsWithoutAResponseHaveAdviceAndAnExitCode(t *testing.T) {
	refused := &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	for _, tc := range []struct {
		name string
		err  error
		exit int
		text string
	}{
		{"connection refused", fmt.Errorf("https://h:1: %w", refused), clierr.ExitUnavailable,
			"no node responded: https://h:1: dial tcp: connection refused. Check"},
		{"unknown outcome", fmt.Errorf("https://h:1: %w: reset", client.ErrOutcomeUnknown),
			clierr.ExitUnavailable, "the outcome is unknown"},
		{"untrusted CA", fmt.Errorf("x: %w", x509.UnknownAuthorityError{}), clierr.ExitFailed,
			"--ca FILE, MERIDIAN_CA_FILE, or ca_file in a regions file"},
		{"plain HTTP", errors.New("http: server gave HTTP response to HTTPS client"), clierr.ExitFailed, "does not use TLS"},
		{"interrupted", context.Canceled, clierr.ExitInterrupted, "interrupted"},
		{"no port", &client.TransportError{Endpoint: "https://h", Err: refused}, clierr.ExitUnavailable,
			"the endpoint has no port, and a node listens on https://h:9410 by default"},
		{"timeout", context.DeadlineExceeded, clierr.ExitUnavailable, "no node responded"},
		{"usage", clierr.UsageError("x"), clierr.ExitUsage, "x"},
	} {
		err := CallError(tc.err, "", "", time.Now())
		if !strings.Contains(err.Error(), tc.text) || clierr.ExitCode(err) != tc.exit {
			t.Errorf("%s: exit code %d and %q, want %d and %q", tc.name, clierr.ExitCode(err), err, tc.exit, tc.text)
		}
	}
	if CallError(nil, "", "", time.Now()) != nil {
		t.Error("CallError(nil) returned an error, want nil")
	}
}

// ReportError prints one line. It prints nothing for a bare exit code, as when a child process has reported the error.
func TestReportError(t *testing.T) {
	for _, tc := range []struct {
		err  error
		code int
		text string
	}{
		{nil, 0, ""},
		{errors.New("x"), 1, "meridian: x\n"},
		{clierr.UsageError("x %d", 1), 2, "meridian: x 1\n"},
		{fmt.Errorf("a: %w", clierr.Fail(clierr.ExitNotFound, errors.New("b"))), 3, "meridian: a: b\n"},
		{clierr.Fail(7, nil), 7, ""},
		{errors.Join(errors.New("a"), errors.New("b")), 1, "meridian: a; b\n"},
	} {
		var b strings.Builder
		if code := ReportError(&b, tc.err); code != tc.code || b.String() != tc.text {
			t.Errorf("%v: exit code %d, %q; want %d, %q", tc.err, code, b.String(), tc.code, tc.text)
		}
	}
}
