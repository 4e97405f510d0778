package store

import (
	"fmt"
	"testing"

	"meridian/crypto"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// The ids of the regions in the tests of replication and pairing.
const (
	ownRegion   = "eu-test-1"
	peerRegion  = "r1"
	thirdRegion = "r2"
)

// linkedRegion returns a region with all features enabled, which is set up to replicate keys with peerRegion and
// thirdRegion.
func linkedRegion(t testing.TB) *testRegion { return linkedRegionAt(t, FeatureLevel) }

// linkedRegionAt is linkedRegion at the given feature level.
func linkedRegionAt(t testing.TB, level uint32) *testRegion {
	r := newRegion(t)
	r.mustApply(&storepb.RaiseFeatureLevel{Level: level})
	r.mustApplyAll(linkingBodies(peerRegion)...)
	r.mustApplyAll(linkingBodies(thirdRegion)...)
	return r
}

// regionWithReplica returns a region that is linked to peerRegion for replication, and whose key 1 has a replica there.
func regionWithReplica(t testing.TB) *testRegion {
	r := linkedRegion(t)
	r.mustApply(createKey(1))
	r.mustApply(&storepb.AddReplica{KeyId: idOf(1), Region: peerRegion})
	return r
}

// globalChange returns a command that changes the state of key 1 in all its regions.
func globalChange(kind storepb.Order_Kind, days uint32) *storepb.GiveOrder {
	return &storepb.GiveOrder{KeyId: idOf(1), Kind: kind, Days: days}
}

func TestLinkNeedsATransportKeyAndASecret(t *testing.T) {
	r := newRegion(t)
	r.mustApply(trustCommand(peerRegion, 1))
	valid := &storepb.Link{TransportKey: transportPublic(1), Wrapped: []byte("secret")}
	for _, link := range []*storepb.Link{
		nil,
		{TransportKey: valid.TransportKey},
		{TransportKey: make([]byte, crypto.TransportPublicBytes-1), Wrapped: valid.Wrapped},
		{TransportKey: make([]byte, crypto.TransportPublicBytes+1), Wrapped: valid.Wrapped},
	} {
		c := &storepb.LinkRegion{Id: peerRegion, Link: link}
		r.wantRejected(invalidResult("a link without transport key or secret"), c)
	}
	r.mustApply(&storepb.LinkRegion{Id: peerRegion, Link: valid})
}

// A global change enables, disables or deletes a key in all its regions. Only a deletion may have a waiting period, and
// its number of days must be in the allowed range.
func TestGlobalChangeNeedsAKnownKindAndASuitableWaitingPeriod(t *testing.T) {
	r := regionWithReplica(t)
	for _, c := range []*storepb.GiveOrder{
		globalChange(storepb.Order_NONE, 0),
		globalChange(storepb.Order_DELETE+1, 0),
		globalChange(storepb.Order_DISABLE, MinDeletionDays),
		globalChange(storepb.Order_DELETE, 0),
		globalChange(storepb.Order_DELETE, MinDeletionDays-1),
		globalChange(storepb.Order_DELETE, replica.MaxDeletionDays+1),
	} {
		r.wantRejected(invalidResult(fmt.Sprintf("order %d with a window of %d days", c.Kind, c.Days)), c)
	}
	r.mustApply(globalChange(storepb.Order_DISABLE, 0))
	r.mustApply(globalChange(storepb.Order_DELETE, MinDeletionDays))
	r.mustApply(globalChange(storepb.Order_DELETE, replica.MaxDeletionDays))
}

func TestRejectedChangesOfAKeyWithReplicas(t *testing.T) {
	pendingDeletion := &storepb.Result{Code: storepb.Code_KEY_STATE, State: storepb.KeyState_PENDING_DELETION}
	deleteEverywhere := globalChange(storepb.Order_DELETE, 7)
	cancelEverywhere := &storepb.GiveOrder{KeyId: idOf(1), Kind: storepb.Order_ENABLE, CancelDeletion: true}
	addThird := &storepb.AddReplica{KeyId: idOf(1), Region: thirdRegion}
	promote := &storepb.SetPrimaryRegion{KeyId: idOf(2), Region: ownRegion, Revision: baseTimestamp}
	replacePending := func(key int) *storepb.AddKeyVersion {
		c := rotateKey(key, key, 101)
		c.Replaces = versionOf(100)
		return c
	}
	testRejections(t, regionWithReplica, []rejectionCase{{
		name:     "global deletion of a protected key",
		setUp:    []any{&storepb.SetDeletionProtection{KeyId: idOf(1), Enabled: true}},
		rejected: deleteEverywhere,
		want:     &storepb.Result{Code: storepb.Code_DELETION_PROTECTION},
		accepted: []any{&storepb.SetDeletionProtection{KeyId: idOf(1)}, deleteEverywhere},
	}, {
		name:     "global enable of a key that is pending deletion",
		setUp:    []any{deleteEverywhere},
		rejected: globalChange(storepb.Order_ENABLE, 0),
		want:     pendingDeletion,
		accepted: []any{cancelEverywhere},
	}, {
		name:     "global cancellation of a deletion that was never scheduled",
		rejected: cancelEverywhere,
		want:     &storepb.Result{Code: storepb.Code_KEY_STATE, State: storepb.KeyState_ENABLED},
		accepted: []any{deleteEverywhere, cancelEverywhere},
	}, {
		name:     "new replica of a key that is pending deletion",
		setUp:    []any{deleteEverywhere},
		rejected: addThird,
		want:     pendingDeletion,
		accepted: []any{cancelEverywhere, addThird},
	}, {
		name:     "promotion of a replica that is pending deletion here alone",
		setUp:    []any{syncOfKey(peerRegion, 2, baseTimestamp, 2), scheduleDeletion(2, 7)},
		rejected: promote,
		want:     pendingDeletion,
		accepted: []any{&storepb.CancelKeyDeletion{KeyId: idOf(2)}, promote},
	}, {
		name:     "replacement of a pending version that a replica may hold",
		setUp:    []any{rotateKey(1, 1, 100)},
		rejected: replacePending(1),
		want:     &storepb.Result{Code: storepb.Code_PRIMARY_CHANGED},
		accepted: []any{createKey(2), rotateKey(2, 2, 100), replacePending(2)},
	}})
}

// A region must reject a replicated key (a KeyShare) that rotates automatically or is imported, if the key's spec does
// not support that. Imported key pairs also need the region to have reached the feature level importLevel. In the
// cases, an empty spec or origin means the default.
func TestShareMustSuitItsSpec(t *testing.T) {
	const unsuitable = "a key is imported or rotates automatically although its spec cannot"
	importLevel := crypto.AlgorithmECP256.ImportLevel()
	for _, tt := range []struct {
		name, spec, origin string
		intervalMs         int64
		level              uint32
		want               string
	}{
		{"symmetric key that rotates", "", "", dayMs, FeatureLevel, ""},
		{"key pair that rotates", "EC_P256", "", dayMs, FeatureLevel, unsuitable},
		{"imported key pair", "EC_P256", originExternal, 0, importLevel, ""},
		{"imported key pair below its level", "EC_P256", originExternal, 0, importLevel - 1, unsuitable},
		{"generated key pair at that level", "EC_P256", "", 0, importLevel - 1, ""},
	} {
		c := syncOfKey(peerRegion, 1, baseTimestamp, 1)
		c.Keys[0].Spec = tt.spec
		c.Keys[0].Origin = tt.origin
		c.Keys[0].RotationIntervalMs = tt.intervalMs
		wantEqual(t, tt.name, errorText(checkSyncAt(c, tt.level)), tt.want)
	}
}

func TestTagsOfAShareMustBeWellFormed(t *testing.T) {
	const malformed = "the tags of a key are malformed"
	var tooMany []*storepb.Tag
	for i := range maxSharedTags + 1 {
		tooMany = append(tooMany, &storepb.Tag{Key: fmt.Sprint("tag-", i)})
	}
	for _, tt := range []struct {
		name string
		tags []*storepb.Tag
		want string
	}{
		{"at the limit", tooMany[:maxSharedTags], ""},
		{"above the limit", tooMany, malformed},
		{"tag twice", []*storepb.Tag{{Key: "a"}, {Key: "a"}}, malformed},
		{"tag without a key", []*storepb.Tag{{Value: "a"}}, malformed},
	} {
		c := syncOfKey(peerRegion, 1, baseTimestamp, 1)
		c.Keys[0].Initial.Tags = tt.tags
		wantEqual(t, tt.name, errorText(CheckSync(c)), tt.want)
	}
}

// The message that replicates a key (a KeyShare) must leave the key's spec and origin empty if they are the defaults.
// Each key version in it must have an id of the full length, and material that is not empty.
func TestShareWithAMalformedFieldIsRejected(t *testing.T) {
	const (
		badKey     = "a key has an unknown spec or origin"
		badVersion = "key material is empty or belongs to no listed key"
	)
	valid := syncOfKey(peerRegion, 1, baseTimestamp, 1)
	wantEqual(t, "valid share", errorText(CheckSync(valid)), "")
	for _, tt := range []struct {
		name string
		edit func(*storepb.SyncReplicas)
		want string
	}{{
		name: "default spec by name",
		edit: func(c *storepb.SyncReplicas) { c.Keys[0].Spec = defaultSpec },
		want: badKey,
	}, {
		name: "default origin by name",
		edit: func(c *storepb.SyncReplicas) { c.Keys[0].Origin = defaultOrigin },
		want: badKey,
	}, {
		name: "short version id",
		edit: func(c *storepb.SyncReplicas) { c.Versions[0].VersionId = versionOf(1)[1:] },
		want: badVersion,
	}, {
		name: "no material",
		edit: func(c *storepb.SyncReplicas) { c.Versions[0].Material = nil },
		want: badVersion,
	}} {
		wantEqual(t, tt.name, errorText(CheckSync(edited(valid, tt.edit))), tt.want)
	}
}
