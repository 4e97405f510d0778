package pairs_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// While region a is cut off, region b declares it lost, and deletes a key that is still enabled in region a. Merging
// the regions again (a rejoin) would delete the key in region a too. So the rejoin needs --accept-lost-keys, and its
// preview must report a conflict.
//
// The preview's advice depends on region b's copy of the key. After one week that copy is soft-deleted, and can be
// undeleted. After two weeks it is purged, and the data has to be migrated.
func TestRejoinNeedsConsentToDeleteAKeyThatIsNotPendingDeletion(t *testing.T) {
	for weeks, advice := range map[int]string{1: "key undelete", 2: "migrate the data"} {
		s := newPairScene(t, 0)
		s.setCut(true)
		s.b.takeOver()
		s.succeeds(s.b.deleteKey(s.key))
		for range weeks {
			s.skipDays()
		}
		if got := s.b.reviewRejoin(s.key); !s.b.findsLostKeys() || !strings.Contains(got, advice) {
			s.violate(rejoinErases, "the review says %q, want a conflict with %q", got, advice)
		}
		s.rejoinExpectingFinding("conflict: is lost")
		s.wantCode(protocol.CodeForbiddenKeyNotFound, s.a, s.b)
	}
}

// Two separated regions have different expiry times for a key's imported material. When they are merged again (a
// rejoin), region b's expiry replaces that of region a, because region b has declared its partner lost. The rejoin's
// preview must report a conflict if that would shorten the life of material that region a still has.
func TestRejoinNeedsConsentToShortenTheLifeOfMaterial(t *testing.T) {
	const never = 0
	for _, test := range []struct {
		survivor, returning time.Duration // how long the material lasts in region b, and in region a
		elapsed             time.Duration // the time that passes before the rejoin
		isConflict          bool
	}{
		{survivor: simDay, returning: never, isConflict: true},
		{survivor: simDay, returning: simDay + time.Second, isConflict: true},
		{survivor: simDay, returning: 9 * simDay, elapsed: 2 * simDay, isConflict: true},
		{survivor: simDay, returning: simDay},
		{survivor: simDay, returning: 2 * simDay, elapsed: 3 * simDay},
		{survivor: 2 * simDay, returning: simDay},
		{survivor: never, returning: simDay},
	} {
		t.Run(fmt.Sprint(test), func(t *testing.T) {
			s := &pairScene{pairWorld: newPairedWorld(t, 0)}
			s.key = s.a.createKey(true)
			s.a.encrypt(s.key)
			start := s.a.Now()
			renew := func(r *simRegion, life time.Duration) {
				if life == never {
					r.importMaterial(s.key)
					return
				}
				r.importFor(s.key, start.Add(life).Sub(r.Now()))
			}
			// The first expiry reaches both regions. The second is set while they are disconnected, so only region a has it.
			renew(s.a, test.survivor)
			s.setCut(true)
			renew(s.a, test.returning)
			s.b.takeOver()
			s.skip(test.elapsed)
			if got := s.b.findsLostKeys(); got != test.isConflict {
				s.violate(rejoinErases, "the review has a conflict: %t, want %t", got, test.isConflict)
			}
			if test.isConflict { // Resolve the conflict as the preview advises: extend the expiry in region b too.
				renew(s.b, test.returning)
			}
			s.rejoinExpectingFinding("")
			s.requireDecrypts(s.key)
		})
	}
}

// Merging two separated regions again (a rejoin) must not erase the last copy of a key, even if the rejoin's preview
// found no conflict.
//
// A key is soft-deleted in both regions. While the link is cut, region a undeletes it, and region b declares region a
// lost. The preview finds no conflict, because region b can still undelete its copy. But region b purges that copy
// before the operator confirms the rejoin. The rejoin must then stop and report the key.
func TestMergeWaitsAtAKeyThatWasPurgedAfterTheReview(t *testing.T) {
	s := newDeletedScene(t)
	s.setCut(true)
	s.succeeds(s.a.undeleteKey(s.key))
	s.b.takeOver()
	s.setCut(false)
	for i, step := range s.b.rejoinSteps(false) {
		if !step() {
			t.Fatalf("step %d of the rejoin fails", i)
		}
		if i == 0 { // After the preview, the operator waits eight days before confirming.
			s.skipDays()
		}
	}
	s.wantProblem(s.b, "the rejoin would erase")
	s.rejoinExpectingFinding("conflict: is lost")
}

// A key is pending deletion, and region a is being merged into region b after a separation. Region a must reject
// CancelKeyDeletion until the merge ends. Region b may already have merged this key, and would then delete it in spite
// of the cancellation.
func TestReturningRegionRejectsACancellationThatTheMergeCouldMiss(t *testing.T) {
	s := newPairScene(t, 0)
	s.scheduleDeletionAndCut()
	s.b.rejoin()
	s.settle()
	if r := s.a.write("CancelKeyDeletion", params{"KeyId": s.key.id,
		"Scope": "region"}); r.Code != apitest.RejectedReplication {
		s.violate(keptKeyDeleted, "got %s, want a rejection", r.Raw)
	}
}

// While cut off from its partner, region a creates, deletes and undeletes a key. When the regions are merged again, the
// key must be copied to region b, and must not be deleted a second time.
func TestRejoinDoesNotRepeatTheDeletionOfAKeyThatItCopies(t *testing.T) {
	s := &pairScene{pairWorld: newPairedWorld(t, 0)}
	s.setCut(true)
	s.a.takeOver()
	s.key = s.a.createKey(false)
	s.a.encrypt(s.key)
	s.succeeds(s.a.deleteKey(s.key))
	s.skipDays()
	s.succeeds(s.a.undeleteKey(s.key))
	s.rejoinExpectingFinding("kept and copied")
	s.skipDays()
	s.requireDecrypts(s.key)
}

// While they are disconnected, both regions import the same material into a key, and give it different version ids.
// After they are merged again, each region must decrypt the ciphertexts of both.
func TestCiphertextsOfSeparateImportsDecryptAfterARejoin(t *testing.T) {
	s := &pairScene{pairWorld: newPairedWorld(t, 0)}
	created := s.a.write("CreateKey", params{"Origin": "EXTERNAL"})
	s.key = &simKey{id: created.Text("KeyMetadata.KeyId"), isImported: true}
	s.keys = append(s.keys, s.key)
	s.setCut(true)
	s.b.takeOver()
	for _, r := range s.regions() {
		r.importMaterial(s.key)
		r.encrypt(s.key)
	}
	if c := s.key.ciphertexts; len(c) != 2 || c[0].version == c[1].version {
		t.Fatalf("got the ciphertexts %v; want two, with different versions", c)
	}
	s.rejoinExpectingFinding("imported separately")
	s.requireDecrypts(s.key)
}

// While the regions are disconnected, region a points three aliases at a new key. In region b, two of those aliases
// name other keys. When the regions are merged again (a rejoin), region b's aliases win. So the rejoin's preview must
// name the two aliases that the new key loses.
func TestRejoinNamesTheAliasesThatANewKeyLoses(t *testing.T) {
	for _, hasTakenOver := range []bool{false, true} {
		t.Run(fmt.Sprint("after a takeover: ", hasTakenOver), func(t *testing.T) {
			s := newPairScene(t, 0)
			alias := func(name string, k *simKey) params { return params{"AliasName": name, "KeyId": k.id} }
			s.succeeds(s.a.write("CreateAlias", alias("alias/retargeted", s.key)))
			s.requireReady()
			s.setCut(true)
			if hasTakenOver {
				s.b.takeOver()
			}
			returning := s.a.createKey(false)
			surviving := s.b.createKey(false)
			s.succeeds(s.a.write("UpdateAlias", alias("alias/retargeted", returning)))
			s.succeeds(s.a.write("CreateAlias", alias("alias/free", returning)))
			s.succeeds(s.a.write("CreateAlias", alias("alias/both", returning)))
			s.succeeds(s.b.write("CreateAlias", alias("alias/both", surviving)))

			review := s.b.reviewRejoin(returning)
			s.b.takeOver()
			s.setCut(false)
			s.b.rejoin()
			s.requireReady()
			targets := map[string]*simKey{"alias/retargeted": s.key, "alias/both": surviving, "alias/free": returning}
			for name, target := range targets {
				wantReported := target != returning
				if strings.Contains(review, "loses "+name) != wantReported {
					t.Errorf("the review says %q; want it to name the loss of %s: %t", review, name, wantReported)
				}
				for _, r := range s.regions() {
					if got := r.OK(t, "DescribeKey", params{"KeyId": name}).Text("KeyMetadata.KeyId"); got != target.id {
						t.Errorf("%s names %s in %s; want %s", name, got, r.ID, target.id)
					}
				}
			}
		})
	}
}

// Region a is restored from a backup that predates the pairing. An operator then revokes a user's access in region a,
// while the user still has access in region b. Merging the regions again (a rejoin) must not undo that revocation. The
// case "nothing" is a control: its change takes no access away.
//
// Each case restores with and without the revocation list, a file of the disables and deletions since the backup.
func TestRejoinKeepsRevocationsMadeAfterARestoreFromBeforeThePairing(t *testing.T) {
	for name, revoke := range map[string]func(*pairScene) apitest.Reply{
		"user":       func(s *pairScene) apitest.Reply { return s.a.deleteUser(s.user) },
		"access key": func(s *pairScene) apitest.Reply { return s.a.deleteAccessKey(s.accessKey) },
		"attachment": func(s *pairScene) apitest.Reply { return s.a.attachAllow(s.user, false) },
		"policy":     func(s *pairScene) apitest.Reply { return s.a.setAllowed(s.user) },
		"key policy": func(s *pairScene) apitest.Reply { return s.a.setKeyPolicy(s.key, s.user) },
		"nothing":    func(s *pairScene) apitest.Reply { return s.a.attachDeny(s.user, false) },
	} {
		for _, usesList := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/list=", usesList), func(t *testing.T) {
				s := &pairScene{pairWorld: newPairWorld(t, 1, 0)}
				s.key = s.a.createKey(false)
				s.user = s.a.createUser(s.key)
				backup := s.a.backUp()
				s.accessKey = s.accessKeys[0]
				s.pair()
				s.requireReady()
				s.a.restore(backup, usesList)
				s.succeeds(revoke(s))
				review := fmt.Sprintf("%#v", s.b.rejoinFindings())
				if name == "nothing" && strings.Contains(review, "deleted") {
					t.Errorf("the review says %s, want no deletion", review)
				}
				s.rejoinExpectingFinding("")
				if name == "nothing" {
					s.wantCode("", s.a, s.b)
				} else if s.a.serves(simCall{s.accessKey, s.key}) {
					s.violate(revokedServes, "the rejoin has undone the revocation")
				}
			})
		}
	}
}

// While cut off from region b, region a rotates a key and then soft-deletes it. Merging the regions again brings the
// key back from region b, but without the new version. The pair's status must report that only the deleted copy in
// region a has that version. After the operator has followed the advice in the status, both regions must decrypt with
// the new version.
func TestVersionsOfACopyThatWasDeletedDuringTheRejoinAreReported(t *testing.T) {
	s := newPairScene(t, 0)
	s.setCut(true)
	s.a.takeOver()
	s.succeeds(s.a.rotate(s.key))
	s.succeeds(s.a.deleteKey(s.key))
	s.skipDays()
	s.setCut(false)
	s.b.rejoin()
	s.wantProblem(s.a, "has versions that "+s.b.ID+" lacks")
	s.a.followAdvice()
	s.wantKeptButDisabled()
}

// A key's imported material expires, and region b is then restored from a backup without that key. The expiry stays
// recorded in region b's revocation list, a file that is kept apart from the backup. Region a imports the material
// again. Merging the regions would now apply the recorded expiry and delete that material, so the preview of the merge
// must report a conflict.
func TestRejoinNeedsConsentForMaterialThatHadExpiredInARestoredSurvivor(t *testing.T) {
	s := &pairScene{pairWorld: newPairedWorld(t, 0)}
	backup := s.b.backUp()
	s.key = s.a.createKey(true)
	s.a.importFor(s.key, simDay)
	s.skipDays()
	s.b.restore(backup, true)
	s.a.importMaterial(s.key)
	s.rejoinExpectingFinding("conflict: loses its imported material")
}

// While cut off from region b, region a disables a key that region b has created. Region a is then restored from a
// backup without that key, and ends the pairing. The disable is now recorded only in region a's revocation list, a file
// that is kept apart from the backup. When the regions are paired again, the key must still become disabled in
// region b.
func TestRevocationOfAKeyThatARestoreHasLostOutlastsAnUnpair(t *testing.T) {
	s := &pairScene{pairWorld: newPairedWorld(t, 0)}
	backup := s.a.backUp()
	s.key = s.b.createKey(false)
	s.setCut(true)
	s.succeeds(s.a.disableKey(s.key))
	s.a.restore(backup, true)
	s.succeeds(s.a.changePair(protocol.ActionUnpairRegion))
	s.settle()
	s.rejoinExpectingFinding("")
	if s.b.serves(simCall{nil, s.key}) {
		t.Error("the home still serves the key")
	}
}

// Region b declares region a lost, and ends the pairing. Region b schedules a key's deletion right away, before its
// background job has marked that key as no longer replicated. After the regions are paired again, the key must be
// pending deletion in both.
func TestDeletionDuringTheEndOfAPairReachesTheReturningRegion(t *testing.T) {
	s := newPairScene(t, 0)
	s.setCut(true)
	s.b.takeOver()
	s.succeeds(s.b.changePair(protocol.ActionUnpairRegion))
	s.succeeds(s.b.deleteKey(s.key))
	s.rejoinExpectingFinding("is going to be deleted")
	s.wantCode(protocol.CodeRejectedPendingDeletion, s.a, s.b)
}

// Region b has declared region a lost, and has scheduled a key's deletion. The regions then begin to merge again.
// Region b must not delete the key before region a has learned of the deletion, even if the waiting period ends. The
// test lets that period end after 0, 1, 2, ... replication steps, until the steps are enough to deliver the deletion.
func TestSurvivorPostponesADeletionAtEachStepOfARejoin(t *testing.T) {
	for steps := 0; ; steps++ {
		s := newPairScene(t, 1)
		s.setCut(true)
		s.b.takeOver()
		s.settle()
		s.succeeds(s.b.deleteKey(s.key))
		s.b.rejoin()
		s.setCut(false)
		for i := range steps {
			s.advance(time.Second)
			s.regions()[i%2].stepPair()
		}
		isDelivered := !isKept(s.a.findKey(s.key))
		s.skipDays()
		if !isDelivered && s.b.findKey(s.key) == nil {
			s.violate(rejoinErases, "the key is deleted after %d steps", steps)
		}
		s.requireReady()
		s.skipDays()
		if s.b.findKey(s.key) != nil {
			s.violate(isStuck, "the key is never deleted after %d steps", steps)
		}
		if isDelivered {
			return
		}
	}
}

// Region b ends the pairing, and disables a key. It is then restored from an older backup, together with the file that
// lists later disables (the revocation list). After the regions are paired again, the key must be disabled in both.
func TestDisableAfterAnUnpairOutlastsARestoreAndARejoin(t *testing.T) {
	s := newPairScene(t, 0)
	backup := s.b.backUp()
	s.succeeds(s.b.changePair(protocol.ActionUnpairRegion))
	s.settle()
	s.succeeds(s.b.disableKey(s.key))
	s.b.restore(backup, true)
	s.rejoinExpectingFinding("")
	s.wantCode(protocol.CodeRejectedDisabled, s.a, s.b)
}
