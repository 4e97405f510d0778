package aws_test

import (
	"encoding/json"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/audit/usage"
)

type lastUsage struct {
	KeyId                              string
	KeyCreationDate, TrackingStartDate int64
	KeyLastUsage                       struct{ Timestamp int64 }
}

func wantLastUsage(t *testing.T, h *apitest.Harness, want lastUsage) {
	t.Helper()
	r := h.OkAWS(t, "GetKeyLastUsage", apitest.Fields{"KeyId": want.KeyId})
	var got lastUsage
	if err := json.Unmarshal([]byte(r.Raw), &got); err != nil || got != want {
		t.Errorf("got %s, %v; want %+v", r.Raw, err, want)
	}
}

// newUnusedKey creates a key after the region has started to count, and returns its usage.
func newUnusedKey(t *testing.T, h *apitest.Harness) lastUsage {
	h.Clock.Advance(time.Minute)
	now := h.Clock.Now().Unix()
	return lastUsage{KeyId: h.NewKey(t), KeyCreationDate: now, TrackingStartDate: now}
}

func TestLastUsageIsNeverEmptyOrOldWhileANodeIsSilent(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	used := newUnusedKey(t, h)
	unused := newUnusedKey(t, h)
	h.Encrypt(t, used.KeyId, "AA==")
	used.KeyLastUsage.Timestamp = h.Clock.Now().Unix()
	wantLastUsage(t, h, used)
	wantLastUsage(t, h, unused)
	h.FailsAWS(t, "InvalidArnException", "GetKeyLastUsage", apitest.Fields{"KeyId": "alias/any"})

	h.AddIncompletePeers(usage.Topic, "Keys")
	wantLastUsage(t, h, used)
	r := h.FailsAWS(t, "KMSInternalException", "GetKeyLastUsage", apitest.Fields{"KeyId": unused.KeyId})
	apitest.Says(t, r, "has not responded")

	h.Clock.Advance(59 * time.Minute)
	wantLastUsage(t, h, used)
	h.Clock.Advance(2 * time.Minute)
	h.FailsAWS(t, "KMSInternalException", "GetKeyLastUsage", apitest.Fields{"KeyId": used.KeyId})
}

func TestLastUsageMayBeOldIfAllNodesRespond(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	want := newUnusedKey(t, h)
	h.Encrypt(t, want.KeyId, "AA==")
	want.KeyLastUsage.Timestamp = h.Clock.Now().Unix()
	h.Clock.Advance(24 * time.Hour)
	wantLastUsage(t, h, want)
}

// A node that has lost its counts may have used the key. Only a TrackingStartDate after the key's creation says so.
func TestLastUsageStartsAfterLostCounts(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	want := newUnusedKey(t, h)
	h.Clock.Advance(time.Millisecond)
	h.OnNewNode(t)
	want.TrackingStartDate++
	wantLastUsage(t, h, want)

	h.Clock.Advance(time.Hour)
	h.OnNewNode(t)
	want.TrackingStartDate = h.Clock.Now().Unix()
	wantLastUsage(t, h, want)
}
