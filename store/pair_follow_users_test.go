package store

import (
	"testing"

	"meridian/store/storepb"
	"meridian/store/workload"
)

// A node makes a revocation final on all nodes before it responds to the partner. So the result must say which changes
// have revoked something. None of the changes may return to the home through the outbox.
func TestResultSaysWhichChangesOfThePartnerRevoke(t *testing.T) {
	home, partner := activePair(t)
	want := func(body any, revoked ...string) {
		t.Helper()
		home.mustApply(body)
		wantNoDiff(t, "revoked objects", home.deliver(partner), revoked)
		partner.wantQueued()
	}
	want(describeKey(1))
	want(&storepb.DisableKey{KeyId: idOf(1)}, "key 1")
	want(home.editUser("ann", grant(storepb.Grant_GRANT_OPERATE)))
	want(home.editUser("ann", grant()), "user id-ann")
	want(home.editUser("ann", disableAccessKey), "user id-ann")
	want(home.editUser("ann", disable), "user id-ann")
	want(home.editUser("ann", enable))
	want(home.editUser("ann", nil), "user id-ann")
	issuer := newIssuer("A", "ci")
	want(issuer)
	want(&storepb.SetLockOuts{IssuerId: fullIssuerID, People: []string{"eve"}, Limit: highLimit}, "lock out")
	issuer.Issuer.Revision = home.index
	want(&storepb.SetIssuer{Issuer: workload.Removed(issuer.Issuer)}, "issuer")
}

// The partner has revoked a user and a key, and a change of the home shows that the home lacks both revocations. The
// partner must send them again. Once the home deletes the user, the partner has nothing to send about it.
func TestRevocationsThatTheHomeLacksAreSentAgain(t *testing.T) {
	home, partner := activePair(t)
	partner.changeUser("ann", disable)
	partner.mustApply(&storepb.DisableKey{KeyId: idOf(1)})
	partner.acknowledge(partner.requestFor(home).Request.Through)
	home.changeUser("ann", comment)
	home.mustApply(describeKey(1))
	home.deliver(partner)
	partner.wantQueued("key 1, revocation", "user id-ann (ann), revocation")

	home.changeUser("ann", nil)
	home.deliver(partner)
	wantNoDiff(t, "outbox after the user's deletion", partner.outboxSince(1), []string{"key 1, revocation"})
}

// The home deletes a policy that the partner has attached to a user of its own. That user loses the policy, and is
// disabled if it may thereby lose a Deny. In both cases the home must learn of the user's change.
func TestDeletedPolicyIsDetachedFromThePartnersOwnUser(t *testing.T) {
	for effect, wantEntry := range map[string]string{
		"Allow": "user id-bob (bob)",
		"Deny":  "user id-bob (bob), revocation",
	} {
		t.Run(effect, func(t *testing.T) {
			home, partner := activePair(t)
			home.mustApply(sharedPolicy("q", effect))
			home.deliver(partner)
			partner.mustApply(newUser("bob"))
			partner.changeUser("bob", attach("q"))
			partner.acknowledge(partner.requestFor(home).Request.Through)

			home.mustApply(home.setDefaultVersion("q", 0))
			home.deliver(partner)
			partner.wantQueued(wantEntry)
			wantNoDiff(t, "policies", partner.user("bob").Policies, nil)
			wantEqual(t, "disabled", partner.user("bob").Disabled, effect == "Deny")
			wantNoDiff(t, "the policy", partner.namedPolicy("q"), nil)
		})
	}
}

// The home deletes a Deny policy that a local user of the partner has. That user has no revocations, and must be
// disabled nevertheless.
func TestLocalUserThatLosesADenyIsDisabled(t *testing.T) {
	home, partner := activePair(t)
	home.mustApply(sharedPolicy("q", "Deny"))
	home.deliver(partner)
	bob := newUser("bob")
	bob.User.Pairing = &storepb.Pairing{Local: true}
	attach("q")(bob.User)
	partner.mustApply(bob)
	home.mustApply(home.setDefaultVersion("q", 0))
	home.deliver(partner)
	wantEqual(t, "disabled", partner.user("bob").Disabled, true)
	partner.wantQueued()
}

// The deletion of a policy arrives before the change of the user that had it. The user is not served in between.
func TestUserWaitsForItsOwnChangeAfterItsPolicyIsDeleted(t *testing.T) {
	home, partner := activePair(t)
	home.changeUser("ann", detachAll)
	home.mustApply(home.setDefaultVersion("p", 0))
	c := home.requestFor(partner)
	partner.mustApply(edited(c, func(c *storepb.SyncPair) { c.Request.Changes = c.Request.Changes[1:] }))
	wantEqual(t, "unusable", partner.user("ann").Pairing.Unusable, true)
	partner.wantProblems("user id-ann: POLICY_MISSING p")
	partner.mustApply(c)
	wantEqual(t, "unusable after its own change", partner.user("ann").Pairing.Unusable, false)
	partner.wantProblems()
}

// The home renames a user and gives its name to a new one, whose change arrives first. The former holder gives the name
// up, and is not served until its own change arrives.
func TestUserGivesUpItsNameUntilItsRenamingArrives(t *testing.T) {
	home, partner := activePair(t)
	home.changeUser("ann", rename("anna"))
	successor := newUser("ann")
	successor.User.Id = "successor"
	home.mustApply(successor)
	c := home.requestFor(partner)
	partner.mustApply(edited(c, func(c *storepb.SyncPair) { c.Request.Changes = c.Request.Changes[1:] }))
	wantEqual(t, "id of ann", partner.user("ann").GetId(), "successor")
	wantEqual(t, "the former holder is unusable", partner.user("id-ann").GetPairing().GetUnusable(), true)
	partner.wantProblems("user id-ann: NAME_TAKEN")
	partner.mustApply(c)
	partner.wantOwners("anna", firstAccessKey)
	partner.wantProblems()
}

// The home renames a user to a name that a user of the partner has. The copy keeps its old name and is not served, and
// the other user stays as it is. The problem keeps the time at which it arose.
func TestRenamingOntoATakenNameOverwritesNoUser(t *testing.T) {
	home, partner := activePair(t)
	partner.mustApply(newUser("bob"))
	bob := partner.user("bob")
	home.changeUser("ann", rename("bob"))
	home.deliver(partner)
	since := partner.timestamp
	home.changeUser("bob", comment)
	home.deliver(partner)

	wantNoDiff(t, "the partner's own user", partner.user("bob"), bob)
	wantEqual(t, "the copy is unusable", partner.user("ann").GetPairing().GetUnusable(), true)
	item := userItem(home.user("bob"))
	got := from(partner, func(v *View) (*storepb.PairProblem, error) { return v.PairProblem(item) })
	want := &storepb.PairProblem{Item: item, Kind: storepb.PairProblem_NAME_TAKEN, UserName: "bob", SinceMs: since}
	wantNoDiff(t, "problem", got, want)
}

// The home gives a user an access key that the partner cannot store. The partner must say why.
func TestAccessKeyThatThePartnerCannotStoreIsAProblem(t *testing.T) {
	home, partner := activePair(t)
	home.mustApply(newUser("bob", secondAccessKey))
	home.deliver(partner, func(c *storepb.SyncPair) { c.Request.Changes[0].AccessKeys[0].Wrapped = nil })
	partner.wantProblems("user id-bob: LACKS_MATERIAL " + secondAccessKey)

	partner.mustApply(newUser("eve", secondAccessKey))
	home.changeUser("bob", comment)
	home.deliver(partner)
	partner.wantProblems("user id-bob: ACCESS_KEY_TAKEN " + secondAccessKey)
	partner.wantOwners("eve", secondAccessKey)
}

// The partner has deleted an imported copy of an access key. When the home sends that access key, it must be revoked
// in both regions.
func TestAccessKeyThatThePartnerHasDeletedArrivesRevoked(t *testing.T) {
	home, partner := activePair(t)
	imported := newUser("eve", secondAccessKey)
	imported.User.Pairing = &storepb.Pairing{Local: true}
	imported.User.AccessKeys[0].ImportedFrom = ownRegion
	partner.mustApply(imported)
	partner.changeUser("eve", nil)

	home.mustApply(newUser("bob", secondAccessKey))
	home.deliver(partner)
	partner.wantQueued("user id-bob (bob), revocation")
	wantEqual(t, "inactive in the partner", partner.user("bob").AccessKeys[0].Inactive, true)
	partner.deliver(home)
	wantEqual(t, "inactive in the home", home.user("bob").AccessKeys[0].Inactive, true)
}

// The partner restricts and revokes a trust while the home gives it another secret, and so another id. The new record
// must keep the partner's restriction and revocation, and the home must get both.
func TestTrustKeepsItsRevocationsWhenItGetsAnotherSecret(t *testing.T) {
	home, partner := activePair(t)
	home.mustApply(newIssuer("A", "ci"))
	bob := newUser("bob", secondAccessKey)
	bob.User.AccessKeys[0].Trust = &storepb.Trust{IssuerId: fullIssuerID, Subject: "job:*", MaxSessionSeconds: 900}
	home.mustApply(bob)
	home.deliver(partner)
	denied := []string{"job:bad"}
	partner.changeUser("bob", disableAccessKey, func(u *storepb.User) { u.AccessKeys[0].Trust.DeniedSubjects = denied })
	home.changeUser("bob", func(u *storepb.User) { u.AccessKeys[0].Id = fullAccessKeyID })
	home.deliver(partner)
	partner.deliver(home)
	for name, r := range map[string]*testRegion{"home": home, "partner": partner} {
		k := r.user("bob").AccessKey(fullAccessKeyID)
		wantEqual(t, name+": inactive", k.GetInactive(), true)
		wantEqual(t, name+": denied subjects", k.GetTrust().GetDeniedSubjects(), denied)
	}
}

// A change that may widen a user's access arrives in an incomplete transfer. The user is held until the transfer ends,
// and a later transfer does not hold it again.
func TestUserIsHeldOnlyDuringTheTransferThatChangesItsAccess(t *testing.T) {
	for name, change := range map[string]func(*testRegion){
		"enabled":         func(r *testRegion) { r.changeUser("ann", enable) },
		"policy detached": func(r *testRegion) { r.changeUser("ann", detachAll) },
		"policy edited":   func(r *testRegion) { r.mustApply(r.setDefaultVersion("p", 2)) },
	} {
		t.Run(name, func(t *testing.T) {
			home, partner := activePair(t)
			home.changeUser("ann", disable)
			home.deliver(partner)
			change(home)
			home.deliver(partner, incomplete)
			wantNoDiff(t, "held users", from(partner, (*View).HeldUsers), []string{"ann"})
			home.deliver(partner)
			wantNoDiff(t, "held users after the transfer", from(partner, (*View).HeldUsers), nil)
			home.changeUser("ann", comment)
			home.deliver(partner, incomplete)
			wantNoDiff(t, "held users in the next transfer", from(partner, (*View).HeldUsers), nil)
		})
	}
}

// A region takes over while a user is held. The rest of the transfer will never arrive, so the user is disabled.
func TestTakeoverDisablesAHeldUser(t *testing.T) {
	home, partner := activePair(t)
	home.mustApply(home.setDefaultVersion("p", 2))
	home.deliver(partner, incomplete)
	partner.enter(storepb.Pair_SURVIVOR, 0)
	wantEqual(t, "disabled", partner.user("ann").Disabled, true)
	wantEqual(t, "catching up", partner.pair().CatchingUp, false)
}
