package api

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/store/storepb"
)

func TestGlobalChangesOfStateReachEveryRegion(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.replicate(t, a.newKey(t), b)
	blob := a.encrypt(t, key, "x")
	states := []string{"Disabled", "Enabled", "PendingDeletion", "Enabled"}
	for i, action := range orderActions {
		r := a.ok(t, action, everywhere(key))
		wantTexts(t, r, "Regions.Region[].RegionId", regionA, regionB)
		wantTexts(t, r, "Regions.Region[].Result", "done", "done")
		wantTexts(t, r, "Regions.Region[].KeyState", states[i], states[i])
		for _, region := range []*peer{a, b} {
			for _, state := range states {
				listed := region.ok(t, "ListKeys", params{"Filters": `[{"Key":"KeyState","Values":["` + state + `"]}]`})
				if slices.Contains(listed.list("Keys", "Key", "KeyId"), key) != (state == states[i]) {
					t.Errorf("after %s, %s lists as %s: %s; want the key only under %s",
						action, region.id, state, listed.raw, states[i])
				}
			}
			r := region.call(t, "Decrypt", params{"CiphertextBlob": blob})
			if (r.code == "") != (states[i] == "Enabled") {
				t.Errorf("after %s, Decrypt in %s returns %s; want success only for an enabled key", action, region.id, r.raw)
			}
		}
	}

	// Region b is down while the key is disabled in all regions. It gets that change later, and cannot then enable its
	// own copy.
	b.down.Store(true)
	wantTexts(t, a.ok(t, "DisableKey", everywhere(key)), "Regions.Region[].Result", "done", "unknown")
	b.down.Store(false)
	wantKeyState(t, key, "Enabled", b)
	a.catchUp(t)
	b.failsSaying(t, rejectedReplication, "disabled or deleted everywhere", "EnableKey", params{"KeyId": key})

	// If a key is deleted in all regions, a replica with deletion protection is disabled instead.
	b.ok(t, "SetDeletionProtection", params{"KeyId": key, "EnableDeletionProtection": "true"})
	r := a.ok(t, "ScheduleKeyDeletion", everywhere(key))
	wantTexts(t, r, "Regions.Region[].Result", "done", "refused")
	wantTexts(t, r, "Regions.Region[].KeyState", "PendingDeletion", "Disabled")
}

// The disk of the replica's region is full, so a rotation stays pending. A DisableKey in all regions reports the result
// "unknown" for that region, with the full disk as the reason. Once the disk has space for small writes, the replica is
// disabled, although the rotation's new key version still does not fit.
func TestReplicaWithAFullDiskIsReportedAsFullAndStillRevokes(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.replicate(t, a.newKey(t), b)
	hasSpaceToRevoke := false
	b.checkSpace = func(c *storepb.Command) (bool, error) {
		if hasSpaceToRevoke && len(c.GetSyncReplicas().GetVersions()) == 0 {
			return true, nil
		}
		return true, &node.DiskFullError{Leader: "n1", Node: "n1"}
	}
	const reason = regionB + " has not confirmed all changes of the key: "
	a.failsSaying(t, replicationPending, reason, "CreateKeyVersion", params{"KeyId": key})
	r := a.ok(t, "DisableKey", everywhere(key))
	wantTexts(t, r, "Regions.Region[].Result", "done", "unknown")
	if got := r.list("Regions", "Region", "Reason")[1]; !strings.HasPrefix(got, reason) || !strings.Contains(got, "disk") {
		t.Errorf("the reason is %q, want %q and the full disk", got, reason)
	}

	hasSpaceToRevoke = true
	wantTexts(t, a.ok(t, "DisableKey", everywhere(key)), "Regions.Region[].Result", "done", "done")
	wantKeyState(t, key, "Disabled", b)
}

// After its replica is removed, region b keeps its copy of the key, but gets no later version. The removal is
// idempotent. The field Told in its response says that region b has been notified.
func TestRemovedRegionGetsNoNewVersion(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.replicate(t, a.newKey(t), b)
	old := a.encrypt(t, key, "old")
	mistyped := params{"KeyId": key, "Region": regionB + "x"}
	a.failsSaying(t, rejectedReplication, "neither a region of the key", "RemoveKeyReplica", mistyped)
	for range 2 {
		wantTexts(t, a.ok(t, "RemoveKeyReplica", params{"KeyId": key, "Region": regionB}), "Told", "true")
	}
	a.ok(t, "CreateKeyVersion", params{"KeyId": key})
	a.catchUp(t)
	wantTexts(t, b.ok(t, "ListKeyVersions", params{"KeyId": key}), "TotalCount", "1")
	wantDecrypts(t, old, "old", a, b)
	wantDecrypts(t, b.encrypt(t, key, "x"), "x", a)
}

// While the primary region a is down, region b can become the key's primary only if the caller declares that region a
// is lost. When region a returns, it gets the newer key versions only after UpdatePrimaryRegion has been called there
// too.
func TestPromotionNeedsEveryRegionThatIsNotLost(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.replicate(t, a.newKey(t), b)
	promoteB := params{"KeyId": key, "Region": regionB}
	a.down.Store(true)
	unchanged(t, []*peer{a, b}, func() {
		b.failsSaying(t, rejectedReplication, "pass --lost "+regionA, "UpdatePrimaryRegion", promoteB)
		b.fails(t, protocol.CodeDryRunOperationError, "UpdatePrimaryRegion",
			with(promoteB, "Lost", regionA, "DryRun", "true"))
		a.fails(t, protocol.CodeInvalidParameter, "UpdatePrimaryRegion", with(promoteB, "Lost", regionA))
	})
	b.ok(t, "UpdatePrimaryRegion", with(promoteB, "Lost", regionA))
	b.ok(t, "CreateKeyVersion", params{"KeyId": key})
	blob := b.encrypt(t, key, "x")

	a.down.Store(false)
	wantNoReplica(t, b, a, key, "--take-over")
	a.ok(t, "UpdatePrimaryRegion", promoteB)
	b.replicate(t, key, a)
	wantDecrypts(t, blob, "x", a)
}

func TestUserWithThePermissionManagesReplicas(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.newKey(t)
	blob := a.encrypt(t, key, "x")
	userIn := func(p *peer) *harness {
		permissions := protocol.PermissionReplicateKey + " kms:" + strings.Join(orderActions, " kms:")
		return p.newUser(t, allow(permissions, "acs:kms:"+p.id+":"+testAccount+":key/"+key))
	}
	inA := userIn(a)
	inB := userIn(b)
	changeStateEverywhere := func(user *harness) {
		t.Helper()
		for i, state := range []string{"Disabled", "Enabled", "PendingDeletion", "Enabled"} {
			wantTexts(t, user.ok(t, orderActions[i], everywhere(key)), "Regions.Region[].Result", "done", "done")
			wantKeyState(t, key, state, a, b)
		}
	}

	// The user in region a replicates the key, and changes its state in both regions.
	regionOfB := params{"KeyId": key, "Region": regionB}
	inA.ok(t, "ReplicateKey", regionOfB)
	wantDecrypts(t, blob, "x", b)
	changeStateEverywhere(inA)

	// UpdatePrimaryRegion is called in both regions to make region b the primary. The user in region b can then change
	// the key's state, and remove the replica in region a.
	inA.ok(t, "UpdatePrimaryRegion", regionOfB)
	inB.ok(t, "UpdatePrimaryRegion", regionOfB)
	changeStateEverywhere(inB)

	wantTexts(t, inB.ok(t, "RemoveKeyReplica", params{"KeyId": key, "Region": regionA}), "Told", "true")
	described := b.ok(t, "DescribeKey", params{"KeyId": key})
	wantTexts(t, described, "KeyMetadata.MultiRegion.Regions.RegionId[]", regionB)
}

// Key policies are not replicated. Without its policy the replica could allow more than the original, so it stays
// disabled until it is enabled in its own region.
func TestReplicaOfAKeyWithAPolicyStartsDisabled(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.newKey(t)
	a.setKeyPolicy(t, key, deny("kms:Decrypt", "*", whom("user/"+a.newUser(t).user)))
	wantTexts(t, a.ok(t, "ReplicateKey", params{"KeyId": key, "Region": regionB}), "KeyState", "Disabled")
	wantTexts(t, a.ok(t, "EnableKey", everywhere(key)), "Regions.Region[].KeyState", "Enabled", "Disabled")
	b.ok(t, "EnableKey", params{"KeyId": key})
	wantDecrypts(t, a.encrypt(t, key, "x"), "x", b)
}

// Region a already trusts region b's transport key, the public key for sending key material there. The two also share a
// secret for replication (they are linked). Repeating TrustRegion with the same key changes nothing, and with a new key
// it is rejected. UntrustRegion also removes the link, so rotations then stay pending until the regions are linked
// again.
func TestTrustingAgainKeepsTheLink(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	unchanged(t, []*peer{a, b}, func() { trustPeer(t, a, b) })
	wantTexts(t, a.ok(t, "ListTrustedRegions", nil), "Regions.Region[].Linked", "true")
	key := a.replicate(t, a.newKey(t), b)

	b.ok(t, "RotateTransportKey", nil)
	unchanged(t, []*peer{a}, func() {
		for _, dryRun := range []string{"true", "false"} {
			a.failsSaying(t, rejectedReplication, "--replicas", "TrustRegion", with(b.trustParams(t), "DryRun", dryRun))
		}
	})
	// Region a still has the previous transport key of region b, and replication must still work with it.
	a.ok(t, "CreateKeyVersion", params{"KeyId": key})

	a.ok(t, "UntrustRegion", params{"Region": regionB})
	trustPeer(t, a, b)
	wantTexts(t, a.ok(t, "ListTrustedRegions", nil), "Regions.Region[].Linked", "false")
	a.failsSaying(t, replicationPending, adviceToLink, "CreateKeyVersion", params{"KeyId": key})
	link(t, a, b)
	a.ok(t, "CreateKeyVersion", params{"KeyId": key})
	wantDecrypts(t, a.encrypt(t, key, "x"), "x", b)
}

// ListReplicatedKeys omits a key without replicas, and returns at most replicate.MaxKeysPerRequest keys on a page. With
// the parameter Live, it also reports each replica's state. A user sees only the keys that it may describe.
func TestListReplicatedKeysPagesAndHidesKeys(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	a.newKey(t)
	var keys []string
	for range replicate.MaxKeysPerRequest + 1 {
		keys = append(keys, a.replicate(t, a.newKey(t), b))
	}
	first := a.ok(t, "ListReplicatedKeys", nil)
	wantTexts(t, first, "Keys.Key[].KeyId", keys[:replicate.MaxKeysPerRequest]...)
	last := a.ok(t, "ListReplicatedKeys", params{"Marker": first.text("Marker"), "Live": "true"})
	wantTexts(t, last, "Keys.Key[].KeyId", keys[replicate.MaxKeysPerRequest])
	wantTexts(t, last, "Keys.Key[].Replicas.Replica[].KeyState", "Enabled")
	wantTexts(t, last, "Marker", "")
	a.fails(t, protocol.CodeInvalidParameter, "ListReplicatedKeys", params{"Marker": "1/x"})

	u := a.newUser(t, allow("kms:ListKeys", "*"), allow("kms:DescribeKey", kmsARN+"key/"+keys[3]))
	wantTexts(t, u.ok(t, "ListReplicatedKeys", nil), "Keys.Key[].KeyId", keys[3])
}

// For a key with a replica, DescribeKey and the changes with Scope=all return additional fields. Those must match
// testdata/actions.json too. The general test of response fields uses no replicas, so it never sees them.
func TestShapeOfMultiRegionFields(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.replicate(t, a.newKey(t), b)
	for _, doc := range readDocuments(t).Actions {
		if doc.Name == "DescribeKey" || slices.Contains(orderActions, doc.Name) {
			checkShape(t, doc, a.ok(t, doc.Name, everywhere(key)), false)
		}
	}
}

// changesOf searches the region's audit log for calls of an action that changed a key. It returns the records of the
// finished calls.
func (p *peer) changesOf(t *testing.T, key, action string) (records []auditRecord) {
	t.Helper()
	search := params{"KeyId": key, "ActionName": action, "File": string(auditlog.Changes)}
	search["Since"] = p.clock.now().Add(-time.Hour).Format(time.RFC3339)
	for _, request := range p.searches(t, search) {
		record := p.lastAuditRecord(t, reply{header: http.Header{"X-Acs-Request-Id": {request}}})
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
	a, b := linkedPair(t, Limits{})
	key := a.newKey(t)
	versions := []string{a.newestVersion(t, key)}
	rotate := func() {
		versions = append(versions, a.ok(t, "CreateKeyVersion", params{"KeyId": key}).text("KeyVersion.KeyVersionId"))
	}
	rotate()
	a.replicate(t, key, b)
	rotate()
	a.ok(t, "DisableKey", everywhere(key))

	sent := a.changesOf(t, key, protocol.EventSendKeyMaterial)
	received := b.changesOf(t, key, "SyncKeys")
	names := func(param, region, version string) func(auditRecord) bool {
		return func(r auditRecord) bool { return r.Params[param] == region && strings.Contains(r.Raw, version) }
	}
	for _, version := range versions {
		if !slices.ContainsFunc(sent, names("To", regionB, version)) {
			t.Errorf("the sender has no record of version %s: %+v", version, sent)
		}
		if !slices.ContainsFunc(received, names("From", regionA, version)) {
			t.Errorf("the receiver has no record of version %s: %+v", version, received)
		}
	}
	if added := a.changesOf(t, key, "ReplicateKey"); len(added) != 1 || added[0].Params["Region"] != regionB {
		t.Errorf("ReplicateKey is recorded as %+v, want one record with the region %s", added, regionB)
	}
	if ordered := a.changesOf(t, key, "DisableKey"); len(ordered) != 1 || ordered[0].Params["Scope"] != "all" {
		t.Errorf("DisableKey is recorded as %+v, want one record with Scope=all", ordered)
	}
	isOrder := func(r auditRecord) bool {
		return strings.Contains(r.Params["Orders"], key+":DisableKey") && strings.Contains(r.Who, regionA)
	}
	if !slices.ContainsFunc(received, isOrder) {
		t.Errorf("the receiver has no record of the global change: %+v", received)
	}
}

// Two regions have equal copies of a key. Each compares its copy with the other's, once in the background and once for
// DescribeKeyReplicas. The other region must neither write a Raft command nor log a change in its audit log.
func TestComparisonOfEqualCopiesWritesNothing(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.replicate(t, a.newKey(t), b)
	a.ok(t, "DisableKey", everywhere(key))
	for _, pair := range [][2]*peer{{a, b}, {b, a}} {
		sender, receiver := pair[0], pair[1]
		changes := params{"File": string(auditlog.Changes), "ActionName": "SyncKeys", "Since": "2026-01-01T00:00:00Z"}
		records := len(receiver.searches(t, changes))
		index := receiver.Applied()
		receiver.takeMessages()
		sender.catchUp(t)
		sender.ok(t, "DescribeKeyReplicas", params{"KeyId": key})
		if n := len(receiver.takeMessages()); n < 2 {
			t.Fatalf("%s got %d messages, want two comparisons", receiver.id, n)
		}
		if got := len(receiver.searches(t, changes)); got != records || receiver.Applied() != index {
			t.Errorf("%s has %d new changes in its audit log, and %d new commands; want none",
				receiver.id, got-records, receiver.Applied()-index)
		}
	}
}
