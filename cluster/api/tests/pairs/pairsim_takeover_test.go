package pairs_test

import (
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

// The link between the regions is cut when a key's waiting period for deletion ends. Region a soft-deletes its copy,
// while the copy in region b stays pending deletion. Region b then declares region a lost, and takes over its keys.
// Once they are paired again, the key must be pending deletion in both regions, and both must delete it later.
func TestReturningRegionRepeatsTheSurvivorsPendingDeletion(t *testing.T) {
	s := newPairScene(t, 0)
	s.a.deleteKey(s.key)
	s.settle()
	s.setCut(true)
	s.skipDays()
	s.b.takeOver()
	s.setCut(false)
	s.b.rejoin()
	s.requireReady()
	s.wantCode(protocol.CodeRejectedPendingDeletion, s.a, s.b)
	s.skipDays()
	s.requireReady()
	s.wantCode(protocol.CodeForbiddenKeyNotFound, s.a, s.b)
}

// While the link is cut, region b cancels a key's deletion, but region a destroys its copy. Once the regions are paired
// again, the pair's status must report the destroyed copy. Following the advice in that report makes the pair ready.
func TestKeyThatTheReturningRegionHasDestroyedIsReported(t *testing.T) {
	s := newPairScene(t, 0)
	s.a.deleteKey(s.key)
	s.settle()
	s.setCut(true)
	s.b.takeOver()
	s.b.cancelDeletion(s.key)
	// Region a declares its partner lost too. Otherwise it would not destroy the key while the partner is unreachable.
	s.a.takeOver()
	s.skipDays()
	s.skipDays()
	s.setCut(false)
	s.b.rejoin()
	s.wantProblem(s.a, "has destroyed its copy")
	s.a.followAdvice()
	s.requireReady()
}

// While the link is cut, region b declares region a lost, takes over its keys, and disables one. Region a keeps serving
// until it hears of that. It must then stop serving the users that both regions share, and disable the key too. Region
// b must not accept a key that region a has created meanwhile.
func TestLostRegionObeysTheSurvivorAtFirstContact(t *testing.T) {
	s := newPairScene(t, 1)
	s.setCut(true)
	s.b.takeOver()
	s.b.disableKey(s.key)
	created := s.a.createKey(false)
	s.wantCode("", s.a)
	s.setCut(false)
	s.settle()
	s.wantCode(protocol.CodeServiceUnavailableTemporary, s.a)
	if code := s.a.decide(simCall{nil, s.key}); code != protocol.CodeRejectedDisabled {
		t.Errorf("root gets %q in the lost region, want a disabled key", code)
	}
	if s.b.findKey(created) != nil {
		t.Error("the survivor has accepted a key from a region that it has declared lost")
	}
}

// Region a is lost. Region b takes over its keys and users, rotates a key, imports another, and deletes a user. Region
// a then rejoins the pair in one of three states: with its data intact, restored from an old backup, or empty. In each
// case the user must stay deleted, and both regions must decrypt every ciphertext.
func TestRegionRejoinsWithItsDataFromBackupOrEmpty(t *testing.T) {
	for name, bringBack := range map[string]func(*simRegion, simBackup){
		"data":                func(*simRegion, simBackup) {},
		"backup":              func(r *simRegion, b simBackup) { r.restore(b, true) },
		"backup without list": func(r *simRegion, b simBackup) { r.restore(b, false) },
		"empty":               func(r *simRegion, _ simBackup) { r.reinstall() },
	} {
		t.Run(name, func(t *testing.T) {
			s := newPairScene(t, 0)
			backup := s.a.backUp()
			s.a.write("CreateKeyVersion", params{"KeyId": s.key.id})
			s.a.encrypt(s.key)
			s.setCut(true)
			s.b.takeOver()
			s.succeeds(s.b.write("CreateKeyVersion", params{"KeyId": s.key.id}))
			s.b.encrypt(s.key)
			s.b.encrypt(s.b.createKey(true))
			s.succeeds(s.b.deleteUser(s.user))
			bringBack(s.a, backup)
			s.setCut(false)
			s.b.rejoin()
			s.requireReady()
			s.wantCode(protocol.CodeInvalidAccessKeyIdNotFound, s.a, s.b)
			for _, k := range s.keys {
				s.requireDecrypts(k)
			}
		})
	}
}

// In a split brain, each region declares the other lost, rotates the same key, and creates a key. Region a also creates
// a user, and removes another user's permission. Region b then merges region a back into the pair (a rejoin). Both
// regions must now decrypt every ciphertext. The permission must stay removed, and the new user must be disabled.
func TestRejoinMergesTwoRegionsThatHaveTakenOver(t *testing.T) {
	s := newPairScene(t, 0)
	s.setCut(true)
	for _, r := range s.regions() {
		r.takeOver()
		s.succeeds(r.write("CreateKeyVersion", params{"KeyId": s.key.id}))
		r.encrypt(s.key)
		r.encrypt(r.createKey(false))
	}
	s.a.createUser(s.key)
	s.a.setAllowed(s.user)
	s.setCut(false)
	s.settle()
	if status := s.a.status(); !strings.Contains(status.Mismatch, "both regions have taken over") {
		t.Errorf("status is %+v, want it to say that both regions have taken over", status)
	}
	s.b.rejoin()
	s.requireReady()
	s.wantCode(apitest.Forbidden, s.a, s.b) // The permission that was removed in region a stays removed.
	if code := s.b.decide(simCall{s.accessKeys[1], s.key}); code != protocol.CodeForbiddenAccessKey {
		t.Errorf("the user of the returning region gets %q, want it to be kept but disabled", code)
	}
	for _, k := range s.keys {
		s.requireDecrypts(k)
	}
}

// While the link is cut, both regions change the same user's policy in different ways. When the regions are merged
// again, neither version can be preferred, so the user is disabled until an operator enables it.
func TestRejoinDisablesUserWhosePolicyBothRegionsHaveChanged(t *testing.T) {
	s := newPairScene(t, 0)
	other := s.a.createKey(false)
	s.setCut(true)
	s.b.takeOver()
	s.a.setAllowed(s.user, other)
	s.b.setAllowed(s.user, s.key, other)
	s.setCut(false)
	s.b.rejoin()
	s.requireReady()
	s.wantCode(protocol.CodeForbiddenAccessKey, s.a, s.b)
	s.b.enableUser(s.user)
	s.wantCode("", s.a, s.b)
}

// Region a is restored from a backup, so its state may be outdated. It must send its partner nothing, and must return a
// temporary error to the users that the two regions share. It serves those users again once it has declared its partner
// lost (a takeover).
func TestRestoredRegionSendsNothingAndServesNoPairedUser(t *testing.T) {
	s := newPairScene(t, 0)
	s.a.restore(s.a.backUp(), true)
	s.sent = nil
	s.settle()
	s.wantCode(protocol.CodeServiceUnavailableTemporary, s.a)
	if slices.ContainsFunc(s.sent, func(m simMessage) bool { return m.from == s.a }) {
		t.Error("the restored region has sent a request")
	}
	s.a.takeOver()
	s.wantCode("", s.a)
}

// While the link is cut, region b declares region a lost (a takeover), ends the pairing, and disables a key. Once the
// link is back, region a must still learn of the takeover. It must stop serving the user that both regions share, until
// it ends the pairing too.
func TestSurvivorThatHasUnpairedStillReportsItsTakeover(t *testing.T) {
	s := newPairScene(t, 0)
	s.setCut(true)
	s.b.takeOver()
	s.succeeds(s.b.changePair(protocol.ActionUnpairRegion))
	s.settle()
	s.succeeds(s.b.disableKey(s.key))
	s.setCut(false)
	s.settle()
	if s.a.serves(simCall{s.accessKey, s.key}) {
		s.violate(revokedServes, "the lost region is in the state %s", s.a.pairRecord().State)
	}
	s.succeeds(s.a.changePair(protocol.ActionUnpairRegion))
	s.settle()
	s.wantCode("", s.a)

	// Pair the regions again (a rejoin), and unpair them once more. The rejoin has ended the takeover, so this is an
	// ordinary unpair: region a must end the pairing too, without being treated as lost.
	s.b.rejoin()
	s.requireReady()
	s.succeeds(s.b.changePair(protocol.ActionUnpairRegion))
	if state := s.a.pairRecord().State; state != storepb.Pair_ENDED {
		t.Errorf("after a rejoin and an unpair, the partner is %s, want ENDED", state)
	}
}
