package pairs_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/store/storepb"
)

func TestGlobalChangesOfStateReachEveryRegion(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.Replicate(t, a.NewKey(t), b)
	blob := a.Encrypt(t, key, "x")
	states := []string{"Disabled", "Enabled", "PendingDeletion", "Enabled"}
	for i, action := range apitest.OrderActions {
		r := a.OK(t, action, apitest.Everywhere(key))
		apitest.WantTexts(t, r, "Regions.Region[].RegionId", apitest.RegionA, apitest.RegionB)
		apitest.WantTexts(t, r, "Regions.Region[].Result", "done", "done")
		apitest.WantTexts(t, r, "Regions.Region[].KeyState", states[i], states[i])
		for _, region := range []*apitest.Peer{a, b} {
			for _, state := range states {
				listed := region.OK(t, "ListKeys", params{"Filters": `[{"Key":"KeyState","Values":["` + state + `"]}]`})
				if slices.Contains(listed.List("Keys", "Key", "KeyId"), key) != (state == states[i]) {
					t.Errorf("after %s, %s lists as %s: %s; want the key only under %s",
						action, region.ID, state, listed.Raw, states[i])
				}
			}
			r := region.Call(t, "Decrypt", params{"CiphertextBlob": blob})
			if (r.Code == "") != (states[i] == "Enabled") {
				t.Errorf("after %s, Decrypt in %s returns %s; want success only for an enabled key", action, region.ID,
					r.Raw)
			}
		}
	}

	// Region b is down while the key is disabled in all regions. It gets that change later, and cannot then enable its
	// own copy.
	b.Down.Store(true)
	apitest.WantTexts(t, a.OK(t, "DisableKey", apitest.Everywhere(key)), "Regions.Region[].Result", "done", "unknown")
	b.Down.Store(false)
	apitest.WantKeyState(t, key, "Enabled", b)
	a.CatchUp(t)
	b.FailsSaying(t, apitest.RejectedReplication, "disabled or deleted everywhere", "EnableKey", params{"KeyId": key})

	// If a key is deleted in all regions, a replica with deletion protection is disabled instead.
	b.OK(t, "SetDeletionProtection", params{"KeyId": key, "EnableDeletionProtection": "true"})
	r := a.OK(t, "ScheduleKeyDeletion", apitest.Everywhere(key))
	apitest.WantTexts(t, r, "Regions.Region[].Result", "done", "refused")
	apitest.WantTexts(t, r, "Regions.Region[].KeyState", "PendingDeletion", "Disabled")
}

// The disk of the replica's region is full, so a rotation stays pending. A DisableKey in all regions reports the result
// "unknown" for that region, with the full disk as the reason. Once the disk has space for small writes, the replica is
// disabled, although the rotation's new key version still does not fit.
func TestReplicaWithAFullDiskIsReportedAsFullAndStillRevokes(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.Replicate(t, a.NewKey(t), b)
	hasSpaceToRevoke := false
	b.SpaceCheck = func(c *storepb.Command) (bool, error) {
		if hasSpaceToRevoke && len(c.GetSyncReplicas().GetVersions()) == 0 {
			return true, nil
		}
		return true, &node.DiskFullError{Leader: "n1", Node: "n1"}
	}
	const reason = apitest.RegionB + " has not confirmed all changes of the key: "
	a.FailsSaying(t, apitest.ReplicationPending, reason, "CreateKeyVersion", params{"KeyId": key})
	r := a.OK(t, "DisableKey", apitest.Everywhere(key))
	apitest.WantTexts(t, r, "Regions.Region[].Result", "done", "unknown")
	if got := r.List("Regions", "Region", "Reason")[1]; !strings.HasPrefix(got, reason) || !strings.Contains(got, "disk") {
		t.Errorf("the reason is %q, want %q and the full disk", got, reason)
	}

	hasSpaceToRevoke = true
	apitest.WantTexts(t, a.OK(t, "DisableKey", apitest.Everywhere(key)), "Regions.Region[].Result", "done", "done")
	apitest.WantKeyState(t, key, "Disabled", b)
}

// After its replica is removed, region b keeps its copy of the key, but gets no later version. The removal is
// idempotent. The field Told in its response says that region b has been notified.
func TestRemovedRegionGetsNoNewVersion(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.Replicate(t, a.NewKey(t), b)
	old := a.Encrypt(t, key, "old")
	mistyped := params{"KeyId": key, "Region": apitest.RegionB + "x"}
	a.FailsSaying(t, apitest.RejectedReplication, "neither a region of the key", "RemoveKeyReplica", mistyped)
	for range 2 {
		apitest.WantTexts(t, a.OK(t, "RemoveKeyReplica", params{"KeyId": key, "Region": apitest.RegionB}), "Told", "true")
	}
	a.OK(t, "CreateKeyVersion", params{"KeyId": key})
	a.CatchUp(t)
	apitest.WantTexts(t, b.OK(t, "ListKeyVersions", params{"KeyId": key}), "TotalCount", "1")
	wantDecrypts(t, old, "old", a, b)
	wantDecrypts(t, b.Encrypt(t, key, "x"), "x", a)
}

// While the primary region a is down, region b can become the key's primary only if the caller declares that region a
// is lost. When region a returns, it gets the newer key versions only after UpdatePrimaryRegion has been called there
// too.
func TestPromotionNeedsEveryRegionThatIsNotLost(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.Replicate(t, a.NewKey(t), b)
	promoteB := params{"KeyId": key, "Region": apitest.RegionB}
	a.Down.Store(true)
	apitest.Unchanged(t, []*apitest.Peer{a, b}, func() {
		b.FailsSaying(t, apitest.RejectedReplication, "pass --lost "+apitest.RegionA, "UpdatePrimaryRegion", promoteB)
		b.Fails(t, protocol.CodeDryRunOperationError, "UpdatePrimaryRegion",
			apitest.With(promoteB, "Lost", apitest.RegionA, "DryRun", "true"))
		a.Fails(t, protocol.CodeInvalidParameter, "UpdatePrimaryRegion", apitest.With(promoteB, "Lost", apitest.RegionA))
	})
	b.OK(t, "UpdatePrimaryRegion", apitest.With(promoteB, "Lost", apitest.RegionA))
	b.OK(t, "CreateKeyVersion", params{"KeyId": key})
	blob := b.Encrypt(t, key, "x")

	a.Down.Store(false)
	wantNoReplica(t, b, a, key, "--take-over")
	a.OK(t, "UpdatePrimaryRegion", promoteB)
	b.Replicate(t, key, a)
	wantDecrypts(t, blob, "x", a)
}

func TestUserWithThePermissionManagesReplicas(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.NewKey(t)
	blob := a.Encrypt(t, key, "x")
	userIn := func(p *apitest.Peer) *apitest.Harness {
		permissions := protocol.PermissionReplicateKey + " kms:" + strings.Join(apitest.OrderActions, " kms:")
		return p.NewUser(t, apitest.Allow(permissions, "acs:kms:"+p.ID+":"+apitest.Account+":key/"+key))
	}
	inA := userIn(a)
	inB := userIn(b)
	changeStateEverywhere := func(user *apitest.Harness) {
		t.Helper()
		for i, state := range []string{"Disabled", "Enabled", "PendingDeletion", "Enabled"} {
			apitest.WantTexts(t, user.OK(t, apitest.OrderActions[i], apitest.Everywhere(key)),
				"Regions.Region[].Result", "done", "done")
			apitest.WantKeyState(t, key, state, a, b)
		}
	}

	// The user in region a replicates the key, and changes its state in both regions.
	regionOfB := params{"KeyId": key, "Region": apitest.RegionB}
	inA.OK(t, "ReplicateKey", regionOfB)
	wantDecrypts(t, blob, "x", b)
	changeStateEverywhere(inA)

	// UpdatePrimaryRegion is called in both regions to make region b the primary. The user in region b can then change
	// the key's state, and remove the replica in region a.
	inA.OK(t, "UpdatePrimaryRegion", regionOfB)
	inB.OK(t, "UpdatePrimaryRegion", regionOfB)
	changeStateEverywhere(inB)

	apitest.WantTexts(t, inB.OK(t, "RemoveKeyReplica", params{"KeyId": key, "Region": apitest.RegionA}), "Told", "true")
	described := b.OK(t, "DescribeKey", params{"KeyId": key})
	apitest.WantTexts(t, described, "KeyMetadata.MultiRegion.Regions.RegionId[]", apitest.RegionB)
}

// Key policies are not replicated. Without its policy the replica could allow more than the original, so it stays
// disabled until it is enabled in its own region.
func TestReplicaOfAKeyWithAPolicyStartsDisabled(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.NewKey(t)
	a.SetKeyPolicy(t, key, apitest.Deny("kms:Decrypt", "*", apitest.Whom("user/"+a.NewUser(t).User)))
	apitest.WantTexts(t, a.OK(t, "ReplicateKey", params{"KeyId": key, "Region": apitest.RegionB}), "KeyState", "Disabled")
	apitest.WantTexts(t, a.OK(t, "EnableKey", apitest.Everywhere(key)), "Regions.Region[].KeyState", "Enabled", "Disabled")
	b.OK(t, "EnableKey", params{"KeyId": key})
	wantDecrypts(t, a.Encrypt(t, key, "x"), "x", b)
}

// Region a already trusts region b's transport key, the public key for sending key material there. The two also share a
// secret for replication (they are linked). Repeating TrustRegion with the same key changes nothing, and with a new key
// it is rejected. UntrustRegion also removes the link, so rotations then stay pending until the regions are linked
// again.
func TestTrustingAgainKeepsTheLink(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	apitest.Unchanged(t, []*apitest.Peer{a, b}, func() { apitest.TrustPeer(t, a, b) })
	apitest.WantTexts(t, a.OK(t, "ListTrustedRegions", nil), "Regions.Region[].Linked", "true")
	key := a.Replicate(t, a.NewKey(t), b)

	b.OK(t, "RotateTransportKey", nil)
	apitest.Unchanged(t, []*apitest.Peer{a}, func() {
		for _, dryRun := range []string{"true", "false"} {
			a.FailsSaying(t, apitest.RejectedReplication, "--replicas", "TrustRegion",
				apitest.With(b.TrustParams(t), "DryRun", dryRun))
		}
	})
	// Region a still has the previous transport key of region b, and replication must still work with it.
	a.OK(t, "CreateKeyVersion", params{"KeyId": key})

	a.OK(t, "UntrustRegion", params{"Region": apitest.RegionB})
	apitest.TrustPeer(t, a, b)
	apitest.WantTexts(t, a.OK(t, "ListTrustedRegions", nil), "Regions.Region[].Linked", "false")
	a.FailsSaying(t, apitest.ReplicationPending, adviceToLink, "CreateKeyVersion", params{"KeyId": key})
	apitest.Link(t, a, b)
	a.OK(t, "CreateKeyVersion", params{"KeyId": key})
	wantDecrypts(t, a.Encrypt(t, key, "x"), "x", b)
}

// ListReplicatedKeys omits a key without replicas, and returns at most replicate.MaxKeysPerRequest keys on a page. With
// the parameter Live, it also reports each replica's state. A user sees only the keys that it may describe.
func TestListReplicatedKeysPagesAndHidesKeys(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	a.NewKey(t)
	var keys []string
	for range replicate.MaxKeysPerRequest + 1 {
		keys = append(keys, a.Replicate(t, a.NewKey(t), b))
	}
	first := a.OK(t, "ListReplicatedKeys", nil)
	apitest.WantTexts(t, first, "Keys.Key[].KeyId", keys[:replicate.MaxKeysPerRequest]...)
	last := a.OK(t, "ListReplicatedKeys", params{"Marker": first.Text("Marker"), "Live": "true"})
	apitest.WantTexts(t, last, "Keys.Key[].KeyId", keys[replicate.MaxKeysPerRequest])
	apitest.WantTexts(t, last, "Keys.Key[].Replicas.Replica[].KeyState", "Enabled")
	apitest.WantTexts(t, last, "Marker", "")
	a.Fails(t, protocol.CodeInvalidParameter, "ListReplicatedKeys", params{"Marker": "1/x"})

	u := a.NewUser(t, apitest.Allow("kms:ListKeys", "*"), apitest.Allow("kms:DescribeKey", apitest.KMSARN+"key/"+keys[3]))
	apitest.WantTexts(t, u.OK(t, "ListReplicatedKeys", nil), "Keys.Key[].KeyId", keys[3])
}

// changesOf searches the region's audit log for calls of an action that changed a key. It returns the records of the
// finished calls.
func changesOf(t *testing.T, p *apitest.Peer, key, action string) (records []apitest.AuditRecord) {
	t.Helper()
	search := params{"KeyId": key, "ActionName": action, "File": string(auditlog.Changes)}
	search["Since"] = p.Clock.Now().Add(-time.Hour).Format(time.RFC3339)
	for _, request := range p.Searches(t, search) {
		record := p.LastAuditRecord(t, apitest.Reply{Header: http.Header{"X-Acs-Request-Id": {request}}})
		if record.Outcome != auditsearch.OutcomeOK {
			t.Errorf("the audit log has the failed change %s, want only successes", record.Raw)
		}
		records = append(records, record)
	}
	return records
}

// A key with two versions is replicated, rotated, and disabled in all regions. The audit logs of both the sender and
// the receiver must record each version that was transferred, and the disable.
func TestBothRegionsAuditTransfers(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.NewKey(t)
	versions := []string{a.NewestVersion(t, key)}
	rotate := func() {
		versions = append(versions, a.OK(t, "CreateKeyVersion", params{"KeyId": key}).Text("KeyVersion.KeyVersionId"))
	}
	rotate()
	a.Replicate(t, key, b)
	rotate()
	a.OK(t, "DisableKey", apitest.Everywhere(key))

	sent := changesOf(t, a, key, protocol.EventSendKeyMaterial)
	received := changesOf(t, b, key, "SyncKeys")
	names := func(param, region, version string) func(apitest.AuditRecord) bool {
		return func(r apitest.AuditRecord) bool { return r.Params[param] == region && strings.Contains(r.Raw, version) }
	}
	for _, version := range versions {
		if !slices.ContainsFunc(sent, names("To", apitest.RegionB, version)) {
			t.Errorf("the sender has no record of version %s: %+v", version, sent)
		}
		if !slices.ContainsFunc(received, names("From", apitest.RegionA, version)) {
			t.Errorf("the receiver has no record of version %s: %+v", version, received)
		}
	}
	if added := changesOf(t, a, key, "ReplicateKey"); len(added) != 1 || added[0].Params["Region"] != apitest.RegionB {
		t.Errorf("ReplicateKey is recorded as %+v, want one record with the region %s", added, apitest.RegionB)
	}
	if ordered := changesOf(t, a, key, "DisableKey"); len(ordered) != 1 || ordered[0].Params["Scope"] != "all" {
		t.Errorf("DisableKey is recorded as %+v, want one record with Scope=all", ordered)
	}
	isOrder := func(r apitest.AuditRecord) bool {
		return strings.Contains(r.Params["Orders"], key+":DisableKey") && strings.Contains(r.Who, apitest.RegionA)
	}
	if !slices.ContainsFunc(received, isOrder) {
		t.Errorf("the receiver has no record of the global change: %+v", received)
	}
}

// Two regions have equal copies of a key. Each compares its copy with the other's, once in the background and once for
// DescribeKeyReplicas. The other region must neither write a Raft command nor log a change in its audit log.
func TestComparisonOfEqualCopiesWritesNothing(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.Replicate(t, a.NewKey(t), b)
	a.OK(t, "DisableKey", apitest.Everywhere(key))
	for _, pair := range [][2]*apitest.Peer{{a, b}, {b, a}} {
		sender, receiver := pair[0], pair[1]
		changes := params{"File": string(auditlog.Changes), "ActionName": "SyncKeys", "Since": "2026-01-01T00:00:00Z"}
		records := len(receiver.Searches(t, changes))
		index := receiver.Applied()
		receiver.TakeMessages()
		sender.CatchUp(t)
		sender.OK(t, "DescribeKeyReplicas", params{"KeyId": key})
		if n := len(receiver.TakeMessages()); n < 2 {
			t.Fatalf("%s got %d messages, want two comparisons", receiver.ID, n)
		}
		if got := len(receiver.Searches(t, changes)); got != records || receiver.Applied() != index {
			t.Errorf("%s has %d new changes in its audit log, and %d new commands; want none",
				receiver.ID, got-records, receiver.Applied()-index)
		}
	}
}
