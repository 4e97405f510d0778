package api

import (
	"slices"
	"strings"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cluster/protocol/policycatalog"
)

const adviceToLink = "meridian region trust --both --replicas"

var (
	replicaActions = []string{"ReplicateKey", "RemoveKeyReplica", "UpdatePrimaryRegion"}
	// orderActions lists the actions that change a key's state in all its regions if they are called with Scope=all.
	// Called in this order, they all succeed on a key that starts out enabled.
	orderActions = []string{"DisableKey", "EnableKey", "ScheduleKeyDeletion", "CancelKeyDeletion"}
)

// everywhere returns the parameters that make an action such as DisableKey apply to the key in all its regions.
func everywhere(key string) params {
	return params{"KeyId": key, "Scope": "all", "PendingWindowInDays": "7"}
}

// wantNoReplica tries to replicate a key from region a to region b. The call and its dry run must be rejected with a
// message that contains the given text, and must change neither region.
func wantNoReplica(t *testing.T, a, b *peer, key, text string) {
	t.Helper()
	unchanged(t, []*peer{a, b}, func() {
		for _, dryRun := range []string{"true", "false"} {
			a.failsSaying(t, rejectedReplication, text, "ReplicateKey",
				params{"KeyId": key, "Region": b.id, "DryRun": dryRun})
		}
	})
}

// A key with replicas is disabled in all its regions. Deleting or enabling it in only one region is then rejected. In
// Alibaba Cloud's API, the error must suggest "(Scope=all)", a text that the CLI replaces with its own flag. The AWS
// API has no parameter Scope, so its error must give other advice.
func TestRejectedRegionalChangeNamesARemedyOfTheCallersAPI(t *testing.T) {
	a := newPeer(t, regionA, Limits{})
	link(t, a, newPeer(t, regionB, Limits{}))
	key := a.newKey(t)
	a.ok(t, "ReplicateKey", params{"KeyId": key, "Region": regionB})
	a.ok(t, "DisableKey", everywhere(key))
	for action, awsText := range map[string]string{
		"ScheduleKeyDeletion": "the key has replicas: it was not deleted. If Terraform",
		"EnableKey":           "undo that in its primary region (meridian key, with --everywhere).",
	} {
		a.failsSaying(t, rejectedReplication, "(Scope=all)", action, params{"KeyId": key, "PendingWindowInDays": "7"})
		r := a.failsAWS(t, "KMSInvalidStateException", action, fields{"KeyId": key})
		if !strings.Contains(r.raw, awsText) || strings.Contains(r.raw, "Scope") {
			t.Errorf("%s: got %s, want %q and no mention of Scope", action, r.raw, awsText)
		}
	}
}

// To replicate keys, two regions must trust each other's public keys (transport keys), and be linked by a shared
// secret.
func TestReplicationNeedsALinkOnBothSides(t *testing.T) {
	a := newPeer(t, regionA, Limits{})
	b := newPeer(t, regionB, Limits{})
	key := a.newKey(t)

	// The regions do not trust each other's public keys yet, so LinkRegion cannot give them a shared secret either.
	wantNoReplica(t, a, b, key, regionA+" is not linked with "+regionB)
	unchanged(t, []*peer{a, b}, func() {
		a.failsSaying(t, rejectedReplication, adviceToLink, "LinkRegion", b.trustParams(t))
		for _, dryRun := range []string{"true", "false"} {
			p := params{"KeyId": key, "Region": regionB, "DryRun": dryRun}
			a.failsSaying(t, rejectedReplication, adviceToLink, "UpdatePrimaryRegion", p)
		}
	})

	// It is not enough that the regions trust each other's public keys. They must also be linked by a shared secret.
	trustPeer(t, a, b)
	wantNoReplica(t, a, b, key, regionA+" is not linked with "+regionB)
	if n := len(b.takeMessages()); n != 0 {
		t.Errorf("a region without a link got %d messages; want 0", n)
	}

	// The regions are linked by a shared secret. Region a then replaces that secret, and region b never gets the new
	// one.
	link(t, a, b)
	a.ok(t, "LinkRegion", b.trustParams(t))
	wantNoReplica(t, a, b, key, regionB+" does not accept the link")

	// Once the regions share a new secret, a dry run of ReplicateKey passes. Replication fails again when region b
	// stops trusting region a.
	link(t, a, b)
	a.fails(t, protocol.CodeDryRunOperationError, "ReplicateKey",
		params{"KeyId": key, "Region": regionB, "DryRun": "true"})
	b.ok(t, "UntrustRegion", params{"Region": regionA})
	wantNoReplica(t, a, b, key, regionB+" does not accept the link")
}

// Region a creates an invitation for region b, which carries the secret that the two will share. Region c cannot accept
// that invitation, and region b cannot accept it as coming from region c. A malformed invitation is rejected too.
func TestInvitationWorksOnlyBetweenItsTwoRegions(t *testing.T) {
	a := newPeer(t, regionA, Limits{})
	b := newPeer(t, regionB, Limits{})
	c := newPeer(t, regionC, Limits{})
	trustPeer(t, a, b)
	trustPeer(t, a, c)
	trustPeer(t, b, c)
	invitation := a.ok(t, "LinkRegion", b.trustParams(t)).text("Invitation")
	unchanged(t, []*peer{b, c}, func() {
		c.failsSaying(t, rejectedReplication, adviceToLink, "LinkRegion",
			with(a.trustParams(t), "Invitation", invitation))
		b.failsSaying(t, rejectedReplication, adviceToLink, "LinkRegion",
			with(c.trustParams(t), "Invitation", invitation))
		b.failsSaying(t, rejectedReplication, adviceToLink, "LinkRegion",
			with(a.trustParams(t), "Invitation", b64("short")))
	})
}

func TestReplicationFailsIfARegionIsSealedOrUnreachable(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.newKey(t)
	b.sealed = true
	wantNoReplica(t, a, b, key, "sealed")
	b.sealed = false

	b.down.Store(true)
	wantNoReplica(t, a, b, key, "cannot reach "+regionB)
	b.down.Store(false)

	a.sealed = true
	unchanged(t, []*peer{a, b}, func() {
		p := params{"KeyId": key, "Region": regionB}
		a.failsSaying(t, protocol.CodeServiceUnavailableTemporary, "sealed", "ReplicateKey", p)
	})
	a.sealed = false
	a.replicate(t, key, b)
}

// With the setting export.keys off, a region sends neither new replicas nor new key versions. It can still receive
// them, and can still disable a key in all the key's regions.
func TestKeyMaterialIsSentOnlyWithExportKeys(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	b.setExportKeys(false) // A region can receive key material even if it may not export any.
	replicated := a.replicate(t, a.newKey(t), b)
	a.setExportKeys(false)
	wantTexts(t, a.ok(t, "ListTrustedRegions", nil), "ExportKeys", "false")
	wantNoReplica(t, a, b, a.newKey(t), "set export.keys to on")

	a.failsSaying(t, replicationPending, "set export.keys to on", "CreateKeyVersion", params{"KeyId": replicated})
	a.catchUp(t)
	if n := b.key(t, replicated).Versions; n != 1 {
		t.Errorf("the replica has %d versions, want 1", n)
	}
	wantTexts(t, a.ok(t, "DisableKey", everywhere(replicated)), "Regions.Region[].Result", "done", "done")
}

// Neither kms:* nor all the built-in policies together let a user manage replicas, or change a key's state in all
// regions. Such a change needs both the permission to replicate that key and the permission for the action itself.
func TestReplicationNeedsItsOwnPermission(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	replicated := a.replicate(t, a.newKey(t), b)
	local := a.newKey(t)
	u := a.newUser(t, allow("kms:*", "*"), allow(protocol.PermissionReplicateKey, kmsARN+"key/"+absentKey))
	admin := a.newUser(t)
	for _, policy := range policycatalog.SystemPolicies {
		admin.root().ok(t, "AttachPolicyToUser", admin.named("PolicyName", policy.Name, "PolicyType", "System"))
	}
	b.takeMessages()
	unchanged(t, []*peer{a, b}, func() {
		for _, caller := range []*harness{u, admin} {
			for _, key := range []string{replicated, local} {
				for _, action := range slices.Concat(replicaActions, orderActions) {
					p := with(everywhere(key), "Region", regionB)
					caller.failsSaying(t, forbidden, protocol.PermissionReplicateKey, action, p)
				}
			}
		}
		// The permission to replicate is not enough by itself.
		u.may(t, allow(protocol.PermissionReplicateKey, "*"))
		for _, action := range orderActions {
			u.failsSaying(t, forbidden, "kms:"+action, action, everywhere(replicated))
		}
	})
	if n := len(b.takeMessages()); n != 0 {
		t.Errorf("denied requests caused %d messages; want 0", n)
	}

	u.may(t, allow("kms:* "+protocol.PermissionReplicateKey, kmsARN+"key/"+replicated))
	for _, action := range orderActions {
		wantTexts(t, u.ok(t, action, everywhere(replicated)), "Regions.Region[].Result", "done", "done")
	}
	u.ok(t, "CreateKeyVersion", params{"KeyId": replicated})
}

// Region b has a key with an alias, and a low limit on keys, versions or aliases. A replica with two versions and an
// alias would exceed that limit, so the replica must be rejected with an error that names the setting.
func TestFullRegionTakesNoReplica(t *testing.T) {
	for setting, limits := range map[string]Limits{
		"limits.keys": {Keys: 1}, "limits.key_versions": {KeyVersions: 2}, "limits.aliases": {Aliases: 1},
	} {
		t.Run(setting, func(t *testing.T) {
			a, b := linkedPair(t, limits)
			b.ok(t, "CreateAlias", params{"KeyId": b.newKey(t), "AliasName": "alias/own"})
			key := a.newKey(t)
			a.ok(t, "CreateAlias", params{"KeyId": key, "AliasName": "alias/pay"})
			a.ok(t, "CreateKeyVersion", params{"KeyId": key})
			wantNoReplica(t, a, b, key, "raise "+setting+" there")
		})
	}
}

// One of a key's aliases already names another key in the destination, so ReplicateKey is rejected. With
// KeepAliasConflicts it succeeds, copies the other alias, and reports the conflicting one, which stays unchanged.
func TestAliasConflictIsRejectedUnlessKept(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.newKey(t)
	unrelated := b.newKey(t)
	a.ok(t, "CreateAlias", params{"KeyId": key, "AliasName": "alias/pay"})
	a.ok(t, "CreateAlias", params{"KeyId": key, "AliasName": "alias/free"})
	b.ok(t, "CreateAlias", params{"KeyId": unrelated, "AliasName": "alias/pay"})
	wantNoReplica(t, a, b, key, "in "+regionB+", alias/pay names another key")

	r := a.ok(t, "ReplicateKey", params{"KeyId": key, "Region": regionB, "KeepAliasConflicts": "true"})
	wantTexts(t, r, "AliasConflicts.AliasName[]", "alias/pay")
	wantTexts(t, b.ok(t, "DescribeKey", params{"KeyId": "alias/pay"}), "KeyMetadata.KeyId", unrelated)
	wantTexts(t, b.ok(t, "DescribeKey", params{"KeyId": "alias/free"}), "KeyMetadata.KeyId", key)
	wantTexts(t, a.ok(t, "DescribeKeyReplicas", params{"KeyId": key}), "Replicas.Replica[].Problem", "alias_conflict")
}

func TestSharedPropertiesChangeOnlyInThePrimaryRegion(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.newKey(t)
	a.ok(t, "CreateAlias", params{"KeyId": key, "AliasName": "alias/pay"})
	a.replicate(t, key, b)
	local := a.newKey(t)
	unchanged(t, []*peer{a, b}, func() {
		p := with(everywhere(key), "Region", regionA, "EnableAutomaticRotation", "true", "RotationInterval", "30d")
		changes := []string{"CreateKeyVersion", "UpdateRotationPolicy", "ReplicateKey", "RemoveKeyReplica"}
		for _, action := range slices.Concat(changes, orderActions) {
			b.failsSaying(t, rejectedReplication, "primary region is "+regionA, action, p)
		}

		// The primary region can neither add nor remove itself as a replica. It cannot delete its own copy of the key
		// while leaving the replicas, and cannot point the key's alias at a key that has no replicas.
		a.failsSaying(t, rejectedReplication, "name another region", "ReplicateKey", p)
		a.failsSaying(t, rejectedReplication, "promote another region first", "RemoveKeyReplica", p)
		a.failsSaying(t, rejectedReplication, "the key has replicas", "ScheduleKeyDeletion", with(p, "Scope", "-"))
		a.failsSaying(t, rejectedReplication, "replicate the new key first", "UpdateAlias",
			params{"AliasName": "alias/pay", "KeyId": local})
	})
}

// Only a key's primary region may create a new version. Another region must reject the call before it generates a key
// pair, which is expensive.
func TestReplicaGeneratesNoKeyPairForARejectedVersion(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.replicate(t, a.newKeyOf(t, "EC_P256", usageSign), b)
	b.makesNoPair(t)
	b.failsSaying(t, rejectedReplication, "primary region is "+regionA, "CreateKeyVersion", params{"KeyId": key})
}

func TestDryRunRejectsTheRemovalOfThePrimaryRegion(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	dryRun := params{"KeyId": a.replicate(t, a.newKey(t), b), "DryRun": "true"}
	a.failsBeforeWriting(t, rejectedReplication,
		"Rejected: "+regionA+" is the key's primary region: promote another region first.",
		"RemoveKeyReplica", with(dryRun, "Region", regionA))
	a.fails(t, protocol.CodeDryRunOperationError, "RemoveKeyReplica", with(dryRun, "Region", regionB))
}

func TestUnknownKeyCannotBeDisabledInAllRegions(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.replicate(t, a.newKey(t), b)
	unchanged(t, []*peer{a, b}, func() {
		a.failsSaying(t, protocol.CodeForbiddenKeyNotFound, absentKey, "DisableKey", params{"KeyId": absentKey, "Scope": "all"})
	})
	a.ok(t, "DisableKey", params{"KeyId": key, "Scope": "all"})
}
