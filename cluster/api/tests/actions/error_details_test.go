package actions_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/api"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/store"
)

// errorCase is a request that fails, with the error that it must produce.
type errorCase struct {
	action string
	params params
	code   string
	// The field details is the error's expected Details object, keyed by its JSON field names. If it is nil, the error
	// must have no Details.
	details params
	// These phrases must occur in the message, in this order. Released clients ignore Details and match the phrases, so
	// any rewording of the message must keep them. A leading ^ anchors a phrase at the start of the message.
	phrases []string
	// clockOffset is how far the server's clock moves between signing and sending the request.
	clockOffset time.Duration
}

// errorCases maps a name to a function that prepares the region and returns the failing request.
var errorCases = map[string]func(t *testing.T, h *apitest.Harness) errorCase{
	"no details": func(*testing.T, *apitest.Harness) errorCase {
		return errorCase{
			action: "DescribeKey", params: params{"KeyId": "alias/none"}, code: protocol.CodeForbiddenAliasNotFound,
		}
	},
	"missing parameter": func(*testing.T, *apitest.Harness) errorCase {
		return errorCase{action: "DescribeKey", code: protocol.CodeMissingParameter, details: params{"Parameter": "KeyId"}}
	},
	"invalid parameter": func(t *testing.T, h *apitest.Harness) errorCase {
		return errorCase{
			action: "Encrypt",
			params: params{"KeyId": h.NewKey(t), "Plaintext": apitest.B64(strings.Repeat("a",
				protocol.MaxPlaintextBytes+1))},
			code:    protocol.CodeInvalidParameter,
			details: params{"Parameter": "Plaintext"},
			phrases: []string{"Plaintext"},
		}
	},
	"missing parameter in a dry run": func(*testing.T, *apitest.Harness) errorCase {
		return errorCase{
			action:  "Encrypt",
			params:  params{"Plaintext": apitest.B64("a"), "DryRun": "true"},
			code:    protocol.CodeValidationError,
			details: params{"Parameter": "KeyId"},
		}
	},
	"disabled key":         keyStateCase("Disabled", protocol.CodeRejectedDisabled),
	"key pending deletion": keyStateCase("PendingDeletion", protocol.CodeRejectedPendingDeletion),
	"key pending import":   keyStateCase("PendingImport", protocol.CodeRejectedPendingImport),
	"deletion protection": func(t *testing.T, h *apitest.Harness) errorCase {
		key := h.NewKey(t)
		h.OK(t, "SetDeletionProtection", params{"KeyId": key, "EnableDeletionProtection": "true"})
		return errorCase{
			action:  "ScheduleKeyDeletion",
			params:  params{"KeyId": key, "PendingWindowInDays": "7"},
			code:    protocol.CodeRejectedDeletionProtection,
			details: params{"KeyId": key},
			phrases: []string{asWord(key)},
		}
	},
	"unknown key version": func(t *testing.T, h *apitest.Harness) errorCase {
		key := h.NewKey(t)
		return errorCase{
			action:  "DescribeKeyVersion",
			params:  params{"KeyId": key, "KeyVersionId": h.NewestVersion(t, h.NewKey(t))},
			code:    protocol.CodeForbiddenKeyVersionNotFound,
			details: params{"KeyId": key},
			phrases: []string{asWord(key)},
		}
	},
	"imported origin": func(t *testing.T, h *apitest.Harness) errorCase {
		key := h.ImportedKey(t)
		return errorCase{
			action:  "UpdateRotationPolicy",
			params:  params{"KeyId": key, "EnableAutomaticRotation": "true", "RotationInterval": "30d"},
			code:    protocol.CodeUnsupportedOrigin,
			details: params{"KeyId": key, "KeyOrigin": "EXTERNAL"},
			phrases: []string{"origin EXTERNAL"},
		}
	},
	"generated origin": func(t *testing.T, h *apitest.Harness) errorCase {
		key := h.NewKey(t)
		return errorCase{
			action:  "DeleteKeyMaterial",
			params:  params{"KeyId": key},
			code:    protocol.CodeUnsupportedOrigin,
			details: params{"KeyId": key, "KeyOrigin": "Aliyun_KMS"},
		}
	},
	"key of another region": func(*testing.T, *apitest.Harness) errorCase {
		return errorCase{
			action:  "DescribeKey",
			params:  params{"KeyId": "acs:kms:cn-other-1:" + apitest.Account + ":alias/a"},
			code:    protocol.CodeInvalidParameterWrongRegion,
			details: params{"Parameter": "KeyId", "Region": apitest.RegionID, "OwnerRegion": "cn-other-1"},
		}
	},
	"ciphertext of another region": func(t *testing.T, _ *apitest.Harness) errorCase {
		other := apitest.NewHarnessOf(t, api.Limits{}, "cn-other-1", apitest.Account)
		return errorCase{
			action:  "Decrypt",
			params:  params{"CiphertextBlob": other.Encrypt(t, other.NewKey(t), "a")},
			code:    protocol.CodeInvalidParameterWrongRegion,
			details: params{"Parameter": "CiphertextBlob", "Region": apitest.RegionID, "OwnerRegion": "cn-other-1"},
			phrases: []string{" sealed in cn-other-1 by key ", "This region, " + apitest.RegionID + ", can't open it"},
		}
	},
	"expired timestamp": func(_ *testing.T, h *apitest.Harness) errorCase {
		serverTime := h.Clock.Now().Add(time.Hour).Format(wire.TimeLayout)
		return errorCase{
			action:      "ListKeys",
			clockOffset: time.Hour,
			code:        protocol.CodeInvalidTimeStampExpired,
			details:     params{"ServerTime": serverTime},
			phrases:     []string{"(" + serverTime + ")"},
		}
	},
	"wrong encryption context": func(t *testing.T, h *apitest.Harness) errorCase {
		return errorCase{
			action:  "Decrypt",
			params:  params{"CiphertextBlob": h.Encrypt(t, h.NewKey(t), "a"), "EncryptionContext": `{"a":"b"}`},
			code:    protocol.CodeInvalidParameter,
			details: params{"Reason": "InvalidCiphertext", "Parameter": "CiphertextBlob"},
			phrases: []string{"^CiphertextBlob does not open"},
		}
	},
	"ciphertext that is not Base64": func(*testing.T, *apitest.Harness) errorCase {
		return errorCase{
			action:  "Decrypt",
			params:  params{"CiphertextBlob": "!"},
			code:    protocol.CodeInvalidParameter,
			details: params{"Parameter": "CiphertextBlob"},
			phrases: []string{"of CiphertextBlob is not allowed"},
		}
	},
	"invalid asymmetric ciphertext": func(t *testing.T, h *apitest.Harness) errorCase {
		pair := h.Pair(t, "RSA_2048", "ENCRYPT/DECRYPT", "RSAES_OAEP_SHA_256")
		return errorCase{
			action:  "AsymmetricDecrypt",
			params:  apitest.With(pair, "CiphertextBlob", apitest.B64(strings.Repeat("\x01", 256))),
			code:    protocol.CodeInvalidParameter,
			details: params{"Reason": "InvalidAsymmetricCiphertext", "Parameter": "CiphertextBlob"},
			phrases: []string{"^CiphertextBlob does not decrypt"},
		}
	},
	"feature level too low": func(_ *testing.T, h *apitest.Harness) errorCase {
		h.ProposeErr = &node.LevelError{Needed: store.FloorLevel + 1, Levels: node.Levels{Region: store.FloorLevel}}
		return errorCase{
			action: "TrustRegion",
			params: params{
				"Region":      "cn-other-1",
				"Fingerprint": "sha256:" + strings.Repeat("0", 64),
				"Endpoints":   "https://other.test:443",
			},
			code:    protocol.CodeUnsupportedOperation,
			details: params{"Reason": "FeatureLevelTooLow"},
			phrases: []string{"needs feature level"},
		}
	},
	"version too recent": func(t *testing.T, h *apitest.Harness) errorCase {
		h.Server, h.Identity = h.NewServer(t, api.Limits{VersionInterval: time.Hour})
		key := h.NewKey(t)
		return errorCase{
			action:  "CreateKeyVersion",
			params:  params{"KeyId": key},
			code:    protocol.CodeRejectedUnsupportedOperation,
			details: params{"Reason": "VersionTooRecent", "KeyId": key},
			phrases: []string{"is younger than"},
		}
	},
	"sealed node": func(t *testing.T, h *apitest.Harness) errorCase {
		key := h.NewKey(t)
		h.Sealed = true
		return errorCase{
			action:  "Encrypt",
			params:  params{"KeyId": key, "Plaintext": apitest.B64("a")},
			code:    protocol.CodeServiceUnavailableTemporary,
			details: params{"Reason": "Sealed"},
		}
	},
	"no transport key": func(*testing.T, *apitest.Harness) errorCase {
		return errorCase{
			action:  "GetTransportKey",
			code:    protocol.CodeServiceUnavailableTemporary,
			details: params{"Reason": "NoTransportKey"},
		}
	},
	"unavailable without a reason": func(_ *testing.T, h *apitest.Harness) errorCase {
		h.ReadErr = node.ErrUnavailable
		return errorCase{action: "ListKeys", code: protocol.CodeServiceUnavailableTemporary}
	},
}

// keyStateCase returns the case of encrypting under a key in the given state.
func keyStateCase(state, code string) func(*testing.T, *apitest.Harness) errorCase {
	return func(t *testing.T, h *apitest.Harness) errorCase {
		key := h.KeyIn(t, state)
		return errorCase{
			action:  "Encrypt",
			params:  params{"KeyId": key, "Plaintext": apitest.B64("a")},
			code:    code,
			details: params{"KeyId": key},
			phrases: []string{asWord(key)},
		}
	}
}

// asWord surrounds a key ID with spaces. Released clients find the ID by splitting the message at white space.
func asWord(id string) string { return " " + id + " " }

// Each request of errorCases must fail with its code, its Details object and its phrases, both in JSON and in XML.
func TestErrorDetails(t *testing.T) {
	for name, prepare := range errorCases {
		t.Run(name, func(t *testing.T) {
			h := apitest.NewHarness(t, api.Limits{})
			tc := prepare(t, h)
			for _, style := range []apitest.RequestStyle{{Method: http.MethodPost}, {Method: http.MethodPost, XML: true}} {
				t.Run(style.String(), func(t *testing.T) {
					request := h.Request(style, tc.action, tc.params)
					h.Clock.Advance(tc.clockOffset)
					defer h.Clock.Advance(-tc.clockOffset)
					r := h.Serve(t, h.Server, style, request)
					if r.Code != tc.code {
						t.Fatalf("got %s, want code %s", r.Raw, tc.code)
					}
					checkErrorDetails(t, r, tc.details)
					checkPhrases(t, r.Message(), tc.phrases)
				})
			}
		})
	}
}

func checkErrorDetails(t *testing.T, r apitest.Reply, want params) {
	t.Helper()
	details, present := r.Body["Details"]
	if want == nil {
		if present {
			t.Errorf("want no Details in %s", r.Raw)
		}
		return
	}
	wantObject := map[string]any{}
	for name, value := range want {
		wantObject[name] = value
	}
	if diff := cmp.Diff(any(wantObject), details); diff != "" {
		t.Errorf("Details in %s (-want +got):\n%s", r.Raw, diff)
	}
}

func checkPhrases(t *testing.T, message string, phrases []string) {
	t.Helper()
	rest := "^" + message
	for _, phrase := range phrases {
		_, after, found := strings.Cut(rest, phrase)
		if !found {
			t.Errorf("released clients look for %q in the message %q", phrase, message)
			return
		}
		rest = after
	}
}

// A plaintext is too long. The error must name the node's configured limit of 4096 bytes, even if the plaintext also
// exceeds the protocol's maximum of 6144 bytes.
func TestEncryptNamesTheConfiguredPlaintextLimit(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for _, size := range []int{4097, 6144, 6145, 20_000} {
		p := params{"KeyId": "alias/a", "Plaintext": apitest.B64(strings.Repeat("x", size))}
		if r := h.Fails(t, protocol.CodeInvalidParameter, "Encrypt", p); !strings.Contains(r.Message(), " 4096 bytes") {
			t.Errorf(`%d bytes: Encrypt failed with %q; want it to contain " 4096 bytes"`, size, r.Message())
		}
	}
}
