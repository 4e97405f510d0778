package users_test

import (
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// wantProblem checks that ExplainRefusal gives a problem with this text for a request, and that the audit record does
// not. Neither may quote MisplacedSecret.
func wantProblem(t *testing.T, h *apitest.Harness, r apitest.Reply, part string) {
	t.Helper()
	explained := h.Explain(t, r)
	if got := explained.Text("Problem"); !strings.Contains(got, part) {
		t.Errorf("%s is explained as %q, want a problem with %q", r.Raw, got, part)
	}
	explained.Omits(t, apitest.MisplacedSecret)
	if got := apitest.AuditRecordsOf(t, h.Server, r)[0].Problem; strings.Contains(got, part) {
		t.Errorf("the audit record has the problem %q, want none with %q", got, part)
	}
}

func TestExplainRefusalNamesTheUnusableKey(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	disabled, pending := h.NewKey(t), h.NewKey(t)
	h.OK(t, "DisableKey", params{"KeyId": disabled})
	h.OK(t, "ScheduleKeyDeletion", params{"KeyId": pending, "PendingWindowInDays": "7"})
	for key, want := range map[string]string{
		disabled:          disabled + " is Disabled since",
		pending:           pending + " has been pending deletion since",
		apitest.AbsentKey: apitest.AbsentKey + " was deleted",
		"alias/gone":      "alias/gone was deleted",
	} {
		wantProblem(t, h, h.Call(t, "Encrypt", params{"KeyId": key, "Plaintext": "AA=="}), want)
		wantProblem(t, h, h.CallAWS(t, "Encrypt", apitest.Fields{"KeyId": key, "Plaintext": "AA=="}), want)
	}
}

// The destination is no valid name. The explanation must neither quote it, nor blame the source key, which exists.
func TestExplainRefusalNamesNoKeyForAnInvalidName(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	blob := h.Encrypt(t, h.NewKey(t), "hello")
	for _, name := range []string{apitest.MisplacedSecret, "alias/" + apitest.MisplacedSecret + "!"} {
		r := h.Call(t, "ReEncrypt", params{"CiphertextBlob": blob, "DestinationKeyId": name})
		if got := h.Explain(t, r).Text("Problem"); strings.Contains(got, apitest.MisplacedSecret) ||
			strings.Contains(got, "deleted") {
			t.Errorf("%s is explained as %q, want no name of a key", r.Raw, got)
		}
	}
}

func TestExplainRefusalNamesTheRegionOfACiphertext(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	raw, err := base64.StdEncoding.DecodeString(h.Encrypt(t, h.NewKey(t), "hello"))
	if err != nil {
		t.Fatal(err)
	}
	const regionOffset = 4
	copy(raw[regionOffset:], "other")
	blob := apitest.B64(string(raw))
	const want = "belongs to region other"
	wantProblem(t, h, h.Call(t, "Decrypt", params{"CiphertextBlob": blob}), want)
	wantProblem(t, h, h.Call(t, "Decrypt", params{"CiphertextBlob": blob, "DryRun": "true"}), want)
	wantProblem(t, h, h.CallAWS(t, "Decrypt", apitest.Fields{"CiphertextBlob": blob}), want)
}

func TestExplainRefusalSaysWhetherAnAccessKeyIsExpiredOrDisabled(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t)
	created := h.OK(t, "CreateAccessKey", u.Named("DurationSeconds", "60"))
	temporary := *u
	temporary.AccessKey = created.Text("AccessKey.AccessKeyId")
	temporary.Secret = created.Text("AccessKey.AccessKeySecret")
	h.OK(t, "UpdateAccessKey", u.Named("Status", "Inactive"))
	h.Clock.Advance(61 * time.Second) // the lifetime counts from the next second
	for caller, want := range map[*apitest.Harness]string{
		u:          "is disabled",
		&temporary: "expired at " + h.Clock.Now().Format(wire.TimeLayout),
	} {
		wantProblem(t, h, caller.Fails(t, protocol.CodeForbiddenAccessKey, "ListKeys", nil), want)
		wantProblem(t, h, caller.CallAWS(t, "ListKeys", apitest.Fields{}), want)
	}
}

func TestExplainRefusalNamesTheSearchForADeletedAccessKey(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t)
	h.OK(t, "DeleteAccessKey", u.Named())
	id := u.Fails(t, protocol.CodeInvalidAccessKeyIdNotFound, "ListKeys", nil).Text("RequestId")
	apitest.Says(t, h.Call(t, "ExplainRefusal", params{"Request": id}), "meridian audit search --request "+id)
	if found := h.Searches(t, params{"Request": id}); len(found) != 1 {
		t.Errorf("the search finds %v, want %s", found, id)
	}
}
