package store

import (
	"testing"

	"meridian/store/pair"
	"meridian/store/storepb"
)

// deleteEverywhere schedules the deletion of key n in its home, and soft-deletes the key there once that is due. The
// partner has received only the scheduling.
func deleteEverywhere(home, partner *testRegion, n int) {
	home.mustApply(scheduleDeletion(n, 7))
	home.deliver(partner)
	home.mustApply(&storepb.ConfirmDeletion{KeyId: idOf(n), Revision: home.key(id(n)).Replication.Revision})
	home.timestamp += 7 * dayMs
	home.mustApply(destroy(n))
}

// importAgain returns a command that imports the material of key n without a token.
func importAgain(n int, expiresMs int64) *storepb.ImportKeyMaterial {
	c := importMaterial(n, 0)
	c.TokenHash = nil
	c.Fingerprint = fingerprintOfKey3
	c.ExpiresMs = expiresMs
	return c
}

// The partner disables a key, but the home deletes the key before it learns of that. The deletion drops the revocation
// from the partner's outbox. When the home undeletes the key, the partner must send the revocation after all.
func TestUndeletedCopySendsTheRevocationThatItsHomeLacks(t *testing.T) {
	home, partner := activePair(t)
	partner.mustApply(&storepb.DisableKey{KeyId: idOf(1)})
	deleteEverywhere(home, partner, 1)
	home.deliver(partner)
	wantNoDiff(t, "outbox after the deletion", partner.outboxSince(1), nil)

	home.mustApplyAll(&storepb.UndeleteKey{KeyId: idOf(1)}, &storepb.EnableKey{KeyId: idOf(1)})
	home.deliver(partner)
	partner.wantQueued("key 1, revocation")
	wantEqual(t, "state of the copy", partner.key(id(1)).State, Disabled)
	partner.deliver(home)
	wantEqual(t, "state in the home", home.key(id(1)).State, Disabled)

	home.mustApply(&storepb.EnableKey{KeyId: idOf(1)})
	home.deliver(partner)
	wantEqual(t, "state of the copy after the home has lifted the revocation", partner.key(id(1)).State, Enabled)
}

// The partner has cancelled the deletion of its copy alone. When the home deletes the key, the copy stays as a local key.
func TestCopyThatWasKeptBecomesLocalWhenItsHomeDeletesTheKey(t *testing.T) {
	home, partner := activePair(t)
	deleteEverywhere(home, partner, 1)
	partner.mustApply(&storepb.CancelKeyDeletion{KeyId: idOf(1), Here: true})
	home.deliver(partner)
	wantNoDiff(t, "pairing", partner.key(id(1)).Pairing, &storepb.Pairing{Local: true})
	wantEqual(t, "state", partner.key(id(1)).State, Disabled)
	countLocal := func(v *View) (uint64, error) { return v.CountLocal(storepb.PairItem_KEY) }
	wantEqual(t, "local keys", from(partner, countLocal), 1)
}

// The home adds, changes and removes the tags and the policy of a key. After each step, the partner must
// authorize with the new attributes although it has cached the earlier ones.
func TestPartnerAuthorizesWithTheLatestAttributesOfAKey(t *testing.T) {
	home, partner := activePair(t)
	grantTo := func(action string) *storepb.SetKeyPolicy {
		return &storepb.SetKeyPolicy{
			KeyId: idOf(1),
			Policy: `{"Version":"1","Statement":[{"Effect":"Allow","Action":"` + action + `","Resource":"*",` +
				`"Principal":{"RAM":"acs:ram::1234567890123456:user/ann"}}]}`,
			Principals: &storepb.Principals{Users: []*storepb.Principal{{Name: "ann", Id: "id-ann"}}},
		}
	}
	attributes := func(v *View) (KeyAttributes, error) { return v.KeyAttributes(id(1)) }
	for _, body := range []any{
		tagCommand([]int{1}, "a=1", "b=2"),
		grantTo("kms:Encrypt"),
		tagCommand([]int{1}, "a=3"),
		grantTo("kms:Decrypt"),
		untagCommand([]int{1}, "a"),
		&storepb.SetKeyPolicy{KeyId: idOf(1)},
		untagCommand([]int{1}),
	} {
		authorizedAt := partner.index
		home.mustApply(body)
		home.deliver(partner)
		ignoring().wantEqual(home, partner)
		wantNoDiff(t, "tags", from(partner, attributes).Tags, from(home, attributes).Tags)
		wantEqual(t, "has a policy", from(partner, attributes).Policy != nil, from(home, attributes).Policy != nil)
		grounds := &storepb.Grounds{
			User: "ann", AccessKeyId: firstAccessKey, Index: authorizedAt, KeyIds: [][]byte{idOf(1)},
		}
		partner.applyExpecting(codeConflict, partner.userWrite(grounds))
	}
}

// The home imports material, changes its expiry time, deletes it and imports it again. The copy follows each step.
func TestCopyFollowsTheImportedMaterialOfItsHome(t *testing.T) {
	home, partner := activePair(t)
	for _, body := range []any{
		importKey(3),
		importAgain(3, baseTimestamp+dayMs),
		importAgain(3, baseTimestamp+2*dayMs),
		&storepb.DeleteKeyMaterial{KeyId: idOf(3)},
		importAgain(3, 0),
	} {
		home.mustApply(body)
		home.deliver(partner)
		ignoring().wantEqual(home, partner)
		wantEqual(t, "state", partner.key(id(3)).State, home.key(id(3)).State)
		partner.wantProblems()
	}
}

// The first import and a deletion of the key reach the partner in one request, but the material arrives only later.
// The partner reports that it lacks the material. Once the deletion is cancelled, the copy must be enabled.
func TestMaterialThatArrivesDuringADeletionIsUsableAfterItsCancellation(t *testing.T) {
	home, partner := activePair(t)
	home.mustApply(importKey(3))
	home.deliver(partner)
	home.mustApplyAll(importAgain(3, 0), scheduleDeletion(3, 7))
	c := home.requestFor(partner)
	partner.mustApply(edited(c, func(c *storepb.SyncPair) { c.Replicas.Versions = nil }))
	partner.wantProblems("key 3: LACKS_MATERIAL")
	partner.mustApply(c)
	partner.wantProblems()
	home.mustApply(&storepb.CancelKeyDeletion{KeyId: idOf(3)})
	home.deliver(partner)
	wantEqual(t, "state", partner.key(id(3)).State, Enabled)
}

// The partner knows which key alias/default names in the home, and forgets it when the alias is deleted.
func TestPartnerTracksTheDefaultKeyOfTheHome(t *testing.T) {
	home, partner := activePair(t)
	home.mustApply(&storepb.CreateAlias{Name: pair.RegionalAlias, KeyId: idOf(1)})
	home.deliver(partner)
	wantEqual(t, "default key", partner.pair().PartnerDefaultKey, idOf(1))
	home.mustApply(&storepb.DeleteAlias{Name: pair.RegionalAlias})
	home.deliver(partner)
	wantEqual(t, "default key after the alias is deleted", partner.pair().PartnerDefaultKey, nil)
}

// A key's description is too large to be sent, and its policy may have changed. The copy must not serve until a whole
// description arrives.
func TestCopyOfAKeyThatIsTooLargeToSendIsDisabled(t *testing.T) {
	home, partner := activePair(t)
	home.mustApply(describeKey(1))
	revoked := home.deliver(partner, func(c *storepb.SyncPair) {
		c.Request.Changes[0] = &storepb.PairChange{Item: KeyItem(id(1)), Problem: storepb.PairProblem_TOO_LARGE}
	})
	wantNoDiff(t, "revoked objects", revoked, []string{"key 1"})
	wantEqual(t, "state", partner.key(id(1)).State, Disabled)
	partner.wantProblems("key 1: TOO_LARGE")
	home.mustApply(tagCommand([]int{1}, "a=1"))
	home.deliver(partner)
	wantEqual(t, "state after a whole description", partner.key(id(1)).State, Enabled)
	partner.wantProblems()
}
