package api

import (
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
)

// wantProblem checks that ExplainRefusal gives a problem with this text for a request, and that the audit record does
// not. Neither may quote misplacedSecret.
func (h *harness) wantProblem(t *testing.T, r reply, part string) {
	t.Helper()
	explained := h.explain(t, r)
	if got := explained.text("Problem"); !strings.Contains(got, part) {
		t.Errorf("%s is explained as %q, want a problem with %q", r.raw, got, part)
	}
	explained.omits(t, misplacedSecret)
	if got := auditRecordsOf(t, h.server, r)[0].Problem; strings.Contains(got, part) {
		t.Errorf("the audit record has the problem %q, want none with %q", got, part)
	}
}

func TestExplainRefusalNamesTheUnusableKey(t *testing.T) {
	h := newHarness(t, Limits{})
	disabled, pending := h.newKey(t), h.newKey(t)
	h.ok(t, "DisableKey", params{"KeyId": disabled})
	h.ok(t, "ScheduleKeyDeletion", params{"KeyId": pending, "PendingWindowInDays": "7"})
	for key, want := range map[string]string{
		disabled:     disabled + " is Disabled since",
		pending:      pending + " has been pending deletion since",
		absentKey:    absentKey + " was deleted",
		"alias/gone": "alias/gone was deleted",
	} {
		h.wantProblem(t, h.call(t, "Encrypt", params{"KeyId": key, "Plaintext": "AA=="}), want)
		h.wantProblem(t, h.callAWS(t, "Encrypt", fields{"KeyId": key, "Plaintext": "AA=="}), want)
	}
}

// The destination is no valid name. The explanation must neither quote it, nor blame the source key, which exists.
func TestExplainRefusalNamesNoKeyForAnInvalidName(t *testing.T) {
	h := newHarness(t, Limits{})
	blob := h.encrypt(t, h.newKey(t), "hello")
	for _, name := range []string{misplacedSecret, "alias/" + misplacedSecret + "!"} {
		r := h.call(t, "ReEncrypt", params{"CiphertextBlob": blob, "DestinationKeyId": name})
		if got := h.explain(t, r).text("Problem"); strings.Contains(got, misplacedSecret) || strings.Contains(got, "deleted") {
			t.Errorf("%s is explained as %q, want no name of a key", r.raw, got)
		}
	}
}

func TestExplainRefusalNamesTheRegionOfACiphertext(t *testing.T) {
	h := newHarness(t, Limits{})
	raw, err := base64.StdEncoding.DecodeString(h.encrypt(t, h.newKey(t), "hello"))
	if err != nil {
		t.Fatal(err)
	}
	const regionOffset = 4
	copy(raw[regionOffset:], "other")
	blob := b64(string(raw))
	const want = "belongs to region other"
	h.wantProblem(t, h.call(t, "Decrypt", params{"CiphertextBlob": blob}), want)
	h.wantProblem(t, h.call(t, "Decrypt", params{"CiphertextBlob": blob, "DryRun": "true"}), want)
	h.wantProblem(t, h.callAWS(t, "Decrypt", fields{"CiphertextBlob": blob}), want)
}

func TestExplainRefusalSaysWhetherAnAccessKeyIsExpiredOrDisabled(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t)
	created := h.ok(t, "CreateAccessKey", u.named("DurationSeconds", "60"))
	temporary := *u
	temporary.accessKey = created.text("AccessKey.AccessKeyId")
	temporary.secret = created.text("AccessKey.AccessKeySecret")
	h.ok(t, "UpdateAccessKey", u.named("Status", "Inactive"))
	h.clock.advance(61 * time.Second) // the lifetime counts from the next second
	for caller, want := range map[*harness]string{
		u:          "is disabled",
		&temporary: "expired at " + h.clock.now().Format(wire.TimeLayout),
	} {
		h.wantProblem(t, caller.fails(t, protocol.CodeForbiddenAccessKey, "ListKeys", nil), want)
		h.wantProblem(t, caller.callAWS(t, "ListKeys", fields{}), want)
	}
}

func TestExplainRefusalNamesTheSearchForADeletedAccessKey(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t)
	h.ok(t, "DeleteAccessKey", u.named())
	id := u.fails(t, protocol.CodeInvalidAccessKeyIdNotFound, "ListKeys", nil).text("RequestId")
	says(t, h.call(t, "ExplainRefusal", params{"Request": id}), "meridian audit search --request "+id)
	if found := h.searches(t, params{"Request": id}); len(found) != 1 {
		t.Errorf("the search finds %v, want %s", found, id)
	}
}
