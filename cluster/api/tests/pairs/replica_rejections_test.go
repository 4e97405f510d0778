package pairs_test

import (
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/policycatalog"
)

const adviceToLink = "meridian region trust --both --replicas"

// wantNoReplica tries to replicate a key from region a to region b. The call and its dry run must be rejected with a
// message that contains the given text, and must change neither region.
func wantNoReplica(t *testing.T, a, b *apitest.Peer, key, text string) {
	t.Helper()
	apitest.Unchanged(t, []*apitest.Peer{a, b}, func() {
		for _, dryRun := range []string{"true", "false"} {
			a.FailsSaying(t, apitest.RejectedReplication, text, "ReplicateKey",
				params{"KeyId": key, "Region": b.ID, "DryRun": dryRun})
		}
	})
}

// A key with replicas is disabled in all its regions. Deleting or enabling it in only one region is then rejected. In
// Alibaba Cloud's API, the error must suggest "(Scope=all)", a text that the CLI replaces with its own flag. The AWS
// API has no parameter Scope, so its error must give other advice.
func TestRejectedRegionalChangeNamesARemedyOfTheCallersAPI(t *testing.T) {
	a := apitest.NewPeer(t, apitest.RegionA, api.Limits{})
	apitest.Link(t, a, apitest.NewPeer(t, apitest.RegionB, api.Limits{}))
	key := a.NewKey(t)
	a.OK(t, "ReplicateKey", params{"KeyId": key, "Region": apitest.RegionB})
	a.OK(t, "DisableKey", apitest.Everywhere(key))
	for action, awsText := range map[string]string{
		"ScheduleKeyDeletion": "the key has replicas: it was not deleted. If Terraform",
		"EnableKey":           "undo that in its primary region (meridian key, with --everywhere).",
	} {
		a.FailsSaying(t, apitest.RejectedReplication, "(Scope=all)", action,
			params{"KeyId": key, "PendingWindowInDays": "7"})
		r := a.FailsAWS(t, "KMSInvalidStateException", action, apitest.Fields{"KeyId": key})
		if !strings.Contains(r.Raw, awsText) || strings.Contains(r.Raw, "Scope") {
			t.Errorf("%s: got %s, want %q and no mention of Scope", action, r.Raw, awsText)
		}
	}
}

// To replicate keys, two regions must trust each other's public keys (transport keys), and be linked by a shared
// secret.
func TestReplicationNeedsALinkOnBothSides(t *testing.T) {
	a := apitest.NewPeer(t, apitest.RegionA, api.Limits{})
	b := apitest.NewPeer(t, apitest.RegionB, api.Limits{})
	key := a.NewKey(t)

	// The regions do not trust each other's public keys yet, so LinkRegion cannot give them a shared secret either.
	wantNoReplica(t, a, b, key, apitest.RegionA+" is not linked with "+apitest.RegionB)
	apitest.Unchanged(t, []*apitest.Peer{a, b}, func() {
		a.FailsSaying(t, apitest.RejectedReplication, adviceToLink, "LinkRegion", b.TrustParams(t))
		for _, dryRun := range []string{"true", "false"} {
			p := params{"KeyId": key, "Region": apitest.RegionB, "DryRun": dryRun}
			a.FailsSaying(t, apitest.RejectedReplication, adviceToLink, "UpdatePrimaryRegion", p)
		}
	})

	// It is not enough that the regions trust each other's public keys. They must also be linked by a shared secret.
	apitest.TrustPeer(t, a, b)
	wantNoReplica(t, a, b, key, apitest.RegionA+" is not linked with "+apitest.RegionB)
	if n := len(b.TakeMessages()); n != 0 {
		t.Errorf("a region without a link got %d messages; want 0", n)
	}

	// The regions are linked by a shared secret. Region a then replaces that secret, and region b never gets the new
	// one.
	apitest.Link(t, a, b)
	a.OK(t, "LinkRegion", b.TrustParams(t))
	wantNoReplica(t, a, b, key, apitest.RegionB+" does not accept the link")

	// Once the regions share a new secret, a dry run of ReplicateKey passes. Replication fails again when region b
	// stops trusting region a.
	apitest.Link(t, a, b)
	a.Fails(t, protocol.CodeDryRunOperationError, "ReplicateKey",
		params{"KeyId": key, "Region": apitest.RegionB, "DryRun": "true"})
	b.OK(t, "UntrustRegion", params{"Region": apitest.RegionA})
	wantNoReplica(t, a, b, key, apitest.RegionB+" does not accept the link")
}

// Region a creates an invitation for region b, which carries the secret that the two will share. Region c cannot accept
// that invitation, and region b cannot accept it as coming from region c. A malformed invitation is rejected too.
func TestInvitationWorksOnlyBetweenItsTwoRegions(t *testing.T) {
	a := apitest.NewPeer(t, apitest.RegionA, api.Limits{})
	b := apitest.NewPeer(t, apitest.RegionB, api.Limits{})
	c := apitest.NewPeer(t, apitest.RegionC, api.Limits{})
	apitest.TrustPeer(t, a, b)
	apitest.TrustPeer(t, a, c)
	apitest.TrustPeer(t, b, c)
	invitation := a.OK(t, "LinkRegion", b.TrustParams(t)).Text("Invitation")
	apitest.Unchanged(t, []*apitest.Peer{b, c}, func() {
		c.FailsSaying(t, apitest.RejectedReplication, adviceToLink, "LinkRegion",
			apitest.With(a.TrustParams(t), "Invitation", invitation))
		b.FailsSaying(t, apitest.RejectedReplication, adviceToLink, "LinkRegion",
			apitest.With(c.TrustParams(t), "Invitation", invitation))
		b.FailsSaying(t, apitest.RejectedReplication, adviceToLink, "LinkRegion",
			apitest.With(a.TrustParams(t), "Invitation", apitest.B64("short")))
	})
}

func TestReplicationFailsIfARegionIsSealedOrUnreachable(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.NewKey(t)
	b.Sealed = true
	wantNoReplica(t, a, b, key, "sealed")
	b.Sealed = false

	b.Down.Store(true)
	wantNoReplica(t, a, b, key, "cannot reach "+apitest.RegionB)
	b.Down.Store(false)

	a.Sealed = true
	apitest.Unchanged(t, []*apitest.Peer{a, b}, func() {
		p := params{"KeyId": key, "Region": apitest.RegionB}
		a.FailsSaying(t, protocol.CodeServiceUnavailableTemporary, "sealed", "ReplicateKey", p)
	})
	a.Sealed = false
	a.Replicate(t, key, b)
}

// With the setting export.keys off, a region sends neither new replicas nor new key versions. It can still receive
// them, and can still disable a key in all the key's regions.
func TestKeyMaterialIsSentOnlyWithExportKeys(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	b.SetExportKeys(false) // A region can receive key material even if it may not export any.
	replicated := a.Replicate(t, a.NewKey(t), b)
	a.SetExportKeys(false)
	apitest.WantTexts(t, a.OK(t, "ListTrustedRegions", nil), "ExportKeys", "false")
	wantNoReplica(t, a, b, a.NewKey(t), "set export.keys to on")

	a.FailsSaying(t, apitest.ReplicationPending, "set export.keys to on", "CreateKeyVersion", params{"KeyId": replicated})
	a.CatchUp(t)
	if n := b.Key(t, replicated).Versions; n != 1 {
		t.Errorf("the replica has %d versions, want 1", n)
	}
	apitest.WantTexts(t, a.OK(t, "DisableKey", apitest.Everywhere(replicated)), "Regions.Region[].Result", "done", "done")
}

// Neither kms:* nor all the built-in policies together let a user manage replicas, or change a key's state in all
// regions. Such a change needs both the permission to replicate that key and the permission for the action itself.
func TestReplicationNeedsItsOwnPermission(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	replicated := a.Replicate(t, a.NewKey(t), b)
	local := a.NewKey(t)
	u := a.NewUser(t, apitest.Allow("kms:*", "*"),
		apitest.Allow(protocol.PermissionReplicateKey, apitest.KMSARN+"key/"+apitest.AbsentKey))
	admin := a.NewUser(t)
	for _, policy := range policycatalog.SystemPolicies {
		admin.Root().OK(t, "AttachPolicyToUser", admin.Named("PolicyName", policy.Name, "PolicyType", "System"))
	}
	b.TakeMessages()
	apitest.Unchanged(t, []*apitest.Peer{a, b}, func() {
		for _, caller := range []*apitest.Harness{u, admin} {
			for _, key := range []string{replicated, local} {
				for _, action := range slices.Concat(apitest.ReplicaActions, apitest.OrderActions) {
					p := apitest.With(apitest.Everywhere(key), "Region", apitest.RegionB)
					caller.FailsSaying(t, apitest.Forbidden, protocol.PermissionReplicateKey, action, p)
				}
			}
		}
		// The permission to replicate is not enough by itself.
		u.May(t, apitest.Allow(protocol.PermissionReplicateKey, "*"))
		for _, action := range apitest.OrderActions {
			u.FailsSaying(t, apitest.Forbidden, "kms:"+action, action, apitest.Everywhere(replicated))
		}
	})
	if n := len(b.TakeMessages()); n != 0 {
		t.Errorf("denied requests caused %d messages; want 0", n)
	}

	u.May(t, apitest.Allow("kms:* "+protocol.PermissionReplicateKey, apitest.KMSARN+"key/"+replicated))
	for _, action := range apitest.OrderActions {
		apitest.WantTexts(t, u.OK(t, action, apitest.Everywhere(replicated)), "Regions.Region[].Result", "done", "done")
	}
	u.OK(t, "CreateKeyVersion", params{"KeyId": replicated})
}

// Region b has a key with an alias, and a low limit on keys, versions or aliases. A replica with two versions and an
// alias would exceed that limit, so the replica must be rejected with an error that names the setting.
func TestFullRegionTakesNoReplica(t *testing.T) {
	for setting, limits := range map[string]api.Limits{
		"limits.keys": {Keys: 1}, "limits.key_versions": {KeyVersions: 2}, "limits.aliases": {Aliases: 1},
	} {
		t.Run(setting, func(t *testing.T) {
			a, b := apitest.LinkedPair(t, limits)
			b.OK(t, "CreateAlias", params{"KeyId": b.NewKey(t), "AliasName": "alias/own"})
			key := a.NewKey(t)
			a.OK(t, "CreateAlias", params{"KeyId": key, "AliasName": "alias/pay"})
			a.OK(t, "CreateKeyVersion", params{"KeyId": key})
			wantNoReplica(t, a, b, key, "raise "+setting+" there")
		})
	}
}

// One of a key's aliases already names another key in the destination, so ReplicateKey is rejected. With
// KeepAliasConflicts it succeeds, copies the other alias, and reports the conflicting one, which stays unchanged.
func TestAliasConflictIsRejectedUnlessKept(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.NewKey(t)
	unrelated := b.NewKey(t)
	a.OK(t, "CreateAlias", params{"KeyId": key, "AliasName": "alias/pay"})
	a.OK(t, "CreateAlias", params{"KeyId": key, "AliasName": "alias/free"})
	b.OK(t, "CreateAlias", params{"KeyId": unrelated, "AliasName": "alias/pay"})
	wantNoReplica(t, a, b, key, "in "+apitest.RegionB+", alias/pay names another key")

	r := a.OK(t, "ReplicateKey", params{"KeyId": key, "Region": apitest.RegionB, "KeepAliasConflicts": "true"})
	apitest.WantTexts(t, r, "AliasConflicts.AliasName[]", "alias/pay")
	apitest.WantTexts(t, b.OK(t, "DescribeKey", params{"KeyId": "alias/pay"}), "KeyMetadata.KeyId", unrelated)
	apitest.WantTexts(t, b.OK(t, "DescribeKey", params{"KeyId": "alias/free"}), "KeyMetadata.KeyId", key)
	apitest.WantTexts(t, a.OK(t, "DescribeKeyReplicas", params{"KeyId": key}), "Replicas.Replica[].Problem",
		"alias_conflict")
}

func TestSharedPropertiesChangeOnlyInThePrimaryRegion(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.NewKey(t)
	a.OK(t, "CreateAlias", params{"KeyId": key, "AliasName": "alias/pay"})
	a.Replicate(t, key, b)
	local := a.NewKey(t)
	apitest.Unchanged(t, []*apitest.Peer{a, b}, func() {
		p := apitest.With(apitest.Everywhere(key), "Region", apitest.RegionA, "EnableAutomaticRotation", "true",
			"RotationInterval", "30d")
		changes := []string{"CreateKeyVersion", "UpdateRotationPolicy", "ReplicateKey", "RemoveKeyReplica"}
		for _, action := range slices.Concat(changes, apitest.OrderActions) {
			b.FailsSaying(t, apitest.RejectedReplication, "primary region is "+apitest.RegionA, action, p)
		}

		// The primary region can neither add nor remove itself as a replica. It cannot delete its own copy of the key
		// while leaving the replicas, and cannot point the key's alias at a key that has no replicas.
		a.FailsSaying(t, apitest.RejectedReplication, "name another region", "ReplicateKey", p)
		a.FailsSaying(t, apitest.RejectedReplication, "promote another region first", "RemoveKeyReplica", p)
		a.FailsSaying(t, apitest.RejectedReplication, "the key has replicas", "ScheduleKeyDeletion",
			apitest.With(p, "Scope", "-"))
		a.FailsSaying(t, apitest.RejectedReplication, "replicate the new key first", "UpdateAlias",
			params{"AliasName": "alias/pay", "KeyId": local})
	})
}

// Only a key's primary region may create a new version. Another region must reject the call before it generates a key
// pair, which is expensive.
func TestReplicaGeneratesNoKeyPairForARejectedVersion(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.Replicate(t, a.NewKeyOf(t, "EC_P256", apitest.UsageSign), b)
	b.MakesNoPair(t)
	b.FailsSaying(t, apitest.RejectedReplication, "primary region is "+apitest.RegionA, "CreateKeyVersion",
		params{"KeyId": key})
}

func TestDryRunRejectsTheRemovalOfThePrimaryRegion(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	dryRun := params{"KeyId": a.Replicate(t, a.NewKey(t), b), "DryRun": "true"}
	a.FailsBeforeWriting(t, apitest.RejectedReplication,
		"Rejected: "+apitest.RegionA+" is the key's primary region: promote another region first.",
		"RemoveKeyReplica", apitest.With(dryRun, "Region", apitest.RegionA))
	a.Fails(t, protocol.CodeDryRunOperationError, "RemoveKeyReplica", apitest.With(dryRun, "Region", apitest.RegionB))
}

func TestUnknownKeyCannotBeDisabledInAllRegions(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.Replicate(t, a.NewKey(t), b)
	apitest.Unchanged(t, []*apitest.Peer{a, b}, func() {
		a.FailsSaying(t, protocol.CodeForbiddenKeyNotFound, apitest.AbsentKey, "DisableKey",
			params{"KeyId": apitest.AbsentKey, "Scope": "all"})
	})
	a.OK(t, "DisableKey", params{"KeyId": key, "Scope": "all"})
}
