package pairs_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/store"
	"meridian/store/policy"
)

// rejoinFindings returns the findings that "meridian rejoin" shows for review when it runs in this region.
func (r *simRegion) rejoinFindings() (all []protocol.PairFinding) {
	request := replicate.ContentsRequest{Partner: policy.Naming{Region: r.ID, Account: r.Account}, Rejoin: true}
	for {
		contents := read(r.other(), func(v *store.View) (replicate.Contents, error) {
			return r.other().Server.Parts().Replication.ListContents(v, request)
		})
		review := read(r, func(v *store.View) (protocol.PairReview, error) {
			return r.Server.Parts().Replication.ReviewContents(v, contents.Page)
		})
		all = append(all, review.Findings...)
		if contents.Next == nil {
			return all
		}
		request.From = contents.Next
	}
}

// findsLostKeys reports whether "meridian rejoin" in this region needs --accept-lost-keys.
func (r *simRegion) findsLostKeys() bool {
	isConflict := func(f protocol.PairFinding) bool { return f.Finding == protocol.FindingConflict }
	return slices.ContainsFunc(r.rejoinFindings(), isConflict)
}

// reviewRejoin returns what the preview of "meridian rejoin" in this region says about a key, one finding per line.
func (r *simRegion) reviewRejoin(k *simKey) (texts string) {
	for _, f := range r.rejoinFindings() {
		if f.Name == k.id {
			texts += string(f.Finding) + ": " + f.Text + "\n"
		}
	}
	return texts
}

// rejoinExpectingFinding reconnects the regions, makes region a rejoin region b, and requires that the pair is ready.
// Before that, the preview that "meridian rejoin" shows for s.key must contain the given text, which may be empty. If
// the text begins with "conflict", the rejoin runs with --accept-lost-keys.
func (s *pairScene) rejoinExpectingFinding(want string) {
	s.t.Helper()
	s.setCut(false)
	if got := s.b.reviewRejoin(s.key); !strings.Contains(got, want) {
		s.t.Errorf("the review says %q, want %q", got, want)
	}
	s.b.rejoinAccepting(strings.HasPrefix(want, "conflict"))
	s.requireReady()
}

func (s *pairScene) wantProtection(want bool) {
	s.t.Helper()
	for _, r := range s.regions() {
		if got := r.findKey(s.key).DeletionProtection; got != want {
			s.t.Errorf("the deletion protection in %s is %t, want %t", r.ID, got, want)
		}
	}
}

// scheduleDeletionAndCut schedules the deletion of s.key, lets both regions learn of it, and cuts the link between
// them.
func (s *pairScene) scheduleDeletionAndCut() {
	s.succeeds(s.a.deleteKey(s.key))
	s.requireReady()
	s.setCut(true)
}

// wantKeptButDisabled lets 16 days pass, which is enough to delete and purge a key. The key s.key must then still
// exist, disabled, in both regions. The function then enables the key, and checks that its ciphertexts decrypt.
func (s *pairScene) wantKeptButDisabled() {
	s.t.Helper()
	s.skipDays()
	s.skipDays()
	s.requireReady()
	s.wantCode(protocol.CodeRejectedDisabled, s.a, s.b)
	s.requireDecrypts(s.key)
}

// waysToKeepAKey has three ways in which region a can undo the deletion of s.key while it is cut off from region b.
var waysToKeepAKey = map[string]func(*pairScene){
	"cancel": func(s *pairScene) { s.succeeds(s.a.cancelDeletion(s.key)) },
	// The backup predates the cancellation. The restore learns of it from the revocation list beside the backups.
	"restore": func(s *pairScene) {
		backup := s.a.backUp()
		s.succeeds(s.a.cancelDeletion(s.key))
		s.a.restore(backup, true)
	},
	"undelete": func(s *pairScene) {
		s.skipDays()
		s.succeeds(s.a.undeleteKey(s.key))
	},
}

// A key is pending deletion in two paired regions. While their link is cut, region a undoes the deletion in one of
// three ways. When region a rejoins the pair, the key must be disabled instead of deleted, even if region b has already
// soft-deleted its copy. In the case "cancel", region a also turns on deletion protection, which must survive too.
func TestRejoinCancelsDeletionThatTheReturningRegionHasCancelled(t *testing.T) {
	for _, way := range slices.Sorted(maps.Keys(waysToKeepAKey)) {
		for _, state := range []string{"before the takeover", "pending", "soft-deleted"} {
			t.Run(way+"/"+state, func(t *testing.T) {
				s := newPairScene(t, 0)
				s.scheduleDeletionAndCut()
				waysToKeepAKey[way](s)
				if way == "cancel" {
					s.succeeds(s.a.protectKey(s.key, true))
				}
				if state != "before the takeover" {
					s.b.takeOver()
				}
				if state == "soft-deleted" {
					s.skipDays()
					s.wantCode(protocol.CodeForbiddenKeyNotFound, s.b)
				}
				s.rejoinExpectingFinding("change: is disabled instead of deleted")
				s.wantProtection(way == "cancel")
				s.wantKeptButDisabled()
			})
		}
	}
}

// While the link between the paired regions is cut, each undoes the same key deletion. The key must still exist after
// region a has rejoined region b.
func TestRejoinDoesNotRepeatDeletionThatTheSurvivorHasUndone(t *testing.T) {
	s := newPairScene(t, 0)
	s.scheduleDeletionAndCut()
	s.b.takeOver()
	s.succeeds(s.a.cancelDeletion(s.key))
	s.skipDays()
	s.succeeds(s.b.undeleteKey(s.key))
	s.rejoinExpectingFinding("")
	s.wantKeptButDisabled()
}

// Region b takes over from region a, and cancels a key's deletion. It is then restored from a backup that was made
// before the deletion was scheduled. In region a, the key is still pending deletion. After region a has rejoined the
// pair, EnableKey must make the key usable in both regions.
func TestKeyThatARejoinDisablesCanBeEnabled(t *testing.T) {
	s := newPairScene(t, 0)
	backup := s.b.backUp()
	s.scheduleDeletionAndCut()
	s.b.takeOver()
	s.succeeds(s.b.cancelDeletion(s.key))
	s.setCut(false)
	s.settle() // Region a learns of the cancellation, but its copy stays pending deletion.
	s.b.restore(backup, true)
	s.rejoinExpectingFinding("")
	s.succeeds(s.b.enableKey(s.key))
	s.wantCode("", s.a, s.b)
}

// While the link is cut, region a undoes a key's deletion. Region b takes over, and deletes and purges its copy. When
// region a rejoins the pair, the preview must report the key as lost. With --accept-lost-keys, the rejoin then deletes
// the key in region a too.
func TestRejoinReportsKeptKeyThatTheSurvivorHasDestroyed(t *testing.T) {
	for way, keep := range waysToKeepAKey {
		t.Run(way, func(t *testing.T) {
			s := newPairScene(t, 0)
			s.scheduleDeletionAndCut()
			keep(s)
			s.b.takeOver()
			s.skipDays()
			s.skipDays()
			s.rejoinExpectingFinding("conflict: is lost")
			s.wantCode(protocol.CodeForbiddenKeyNotFound, s.a, s.b)
		})
	}
}

// While the link between two paired regions is cut, region a turns on a key's deletion protection. Region b then
// declares region a lost, and takes over. After region a has rejoined, the key must be protected in both regions. If
// region b has meanwhile scheduled the key's deletion, the key must end up disabled, and not deleted.
func TestRejoinKeepsDeletionProtectionThatTheSurvivorNeverReceived(t *testing.T) {
	newScene := func(t *testing.T) *pairScene {
		s := newPairScene(t, 0)
		s.setCut(true)
		s.succeeds(s.a.protectKey(s.key, true))
		s.b.takeOver()
		return s
	}
	t.Run("the survivor still uses the key", func(t *testing.T) {
		s := newScene(t)
		s.rejoinExpectingFinding("gets the deletion protection")
		s.wantProtection(true)
		s.wantCode("", s.a, s.b)
	})
	t.Run("the survivor has scheduled its deletion", func(t *testing.T) {
		s := newScene(t)
		s.succeeds(s.b.deleteKey(s.key))
		s.rejoinExpectingFinding("is disabled instead of deleted")
		s.wantProtection(true)
		s.wantKeptButDisabled()
	})
}

// A key is scheduled for deletion, and region b takes over from region a. After 0, 1 or 2 weeks, the copy in region b
// is pending deletion, soft-deleted or purged, respectively. Region a is then restored from a backup in which the key
// either has deletion protection, or is pending deletion. When region a rejoins the pair, that older state must not
// count as cancelling the deletion. The key must end up deleted in both regions.
func TestOlderBackupCancelsNoDeletion(t *testing.T) {
	for _, when := range []string{"protected", "pending"} {
		for _, weeks := range []int{0, 1, 2} {
			s := newPairScene(t, 0)
			s.succeeds(s.a.protectKey(s.key, true))
			s.requireReady()
			backups := map[string]simBackup{"protected": s.a.backUp()}
			s.succeeds(s.a.protectKey(s.key, false))
			s.scheduleDeletionAndCut()
			backups["pending"] = s.a.backUp()
			s.b.takeOver()
			for range weeks {
				s.skipDays()
			}
			// A restore can also apply the revocation list, which has the disables and deletions since the backup. Use
			// it only if no week has passed. Later, the list alone would delete the key in region a, before the rejoin.
			s.a.restore(backups[when], weeks == 0)
			switch {
			case weeks == 0:
				s.rejoinExpectingFinding("change: is pending deletion")
			case when == "pending":
				s.rejoinExpectingFinding("change: is deleted")
			default:
				s.rejoinExpectingFinding("conflict: is lost")
			}
			s.skipDays()
			s.requireReady()
			s.wantCode(protocol.CodeForbiddenKeyNotFound, s.a, s.b)
		}
	}
}

// Restoring an old backup must not bring back a disable that has since been undone. A key, a user and an access key are
// disabled and then enabled, twice. The first time, the regions are paired between the disable and the enable. The
// second time, region b takes over from region a at that point.
//
// Region a is backed up before and after each disable. It is restored from one of those four backups, with or without
// its revocation list (the disables since the backup). After it has rejoined the pair, the user must be able to
// encrypt.
func TestOlderBackupBringsBackNoRevocationThatTheSurvivorHasLifted(t *testing.T) {
	for _, when := range []string{"enabled before the pairing", "disabled before the pairing", "enabled", "disabled"} {
		for _, list := range []string{"list", "no list"} {
			t.Run(when+"/"+list, func(t *testing.T) {
				s := &pairScene{pairWorld: newPairWorld(t, 1, 0)}
				s.key = s.a.createKey(false)
				s.user = s.a.createUser(s.key)
				s.accessKey = s.accessKeys[0]
				backups := map[string]simBackup{}
				disableAndEnable := func(suffix string, enabler *simRegion) {
					backups["enabled"+suffix] = s.a.backUp()
					s.succeeds(s.a.disableKey(s.key))
					s.succeeds(s.a.disableUser(s.user))
					s.succeeds(s.a.disableAccessKey(s.accessKey))
					backups["disabled"+suffix] = s.a.backUp()
					s.advance(time.Minute)
					if enabler == s.b {
						s.setCut(true)
						s.b.takeOver()
					} else {
						s.pair()
						s.requireReady()
					}
					s.succeeds(enabler.enableKey(s.key))
					s.succeeds(enabler.enableUser(s.user))
					s.succeeds(enabler.enableAccessKey(s.accessKey))
				}
				disableAndEnable(" before the pairing", s.a)
				disableAndEnable("", s.b)
				s.a.restore(backups[when], list == "list")
				s.rejoinExpectingFinding("")
				// A backup from before the pairing does not record when most disables happened. The rejoin cannot tell
				// whether they were undone later, so it keeps them. The operator has to enable the key, the user and
				// the access key again.
				if strings.HasSuffix(when, "pairing") {
					if when == "enabled before the pairing" {
						s.b.enableKey(s.key)
					}
					s.b.enableUser(s.user)
					s.b.enableAccessKey(s.accessKey)
				}
				s.wantCode("", s.a, s.b)
			})
		}
	}
}

// A user is disabled in region a, which is then backed up. The user is enabled again, and the partner region learns of
// that. With the link between the regions cut, the user is disabled a second time. Region a is then restored from the
// backup twice, and rejoins its partner. The second disable must survive, so that the user is disabled in both regions.
func TestRestoreKeepsTheLaterOfTwoRevocationsOfAUser(t *testing.T) {
	s := newPairScene(t, 0)
	s.succeeds(s.a.disableUser(s.user))
	backup := s.a.backUp()
	s.succeeds(s.a.enableUser(s.user))
	s.requireReady()
	s.setCut(true)
	s.succeeds(s.a.disableUser(s.user))
	// The first restore does not use the revocation list (the disables since the backup). The restored region then
	// writes a list of its own, which has only the first disable. The second restore does use the revocation list.
	s.a.restore(backup, false)
	s.a.restore(backup, true)
	s.rejoinExpectingFinding("")
	s.wantCode(protocol.CodeForbiddenAccessKey, s.a, s.b)
}

// primaryVersion returns the version with which the region encrypts.
func (r *simRegion) primaryVersion(k *simKey) string {
	return r.findKey(k).PrimaryVersion.String()
}

// While the link is cut, each of the paired regions takes over from the other, and either may rotate the key. Region a
// then rejoins region b. Both must now encrypt with region b's newest version, unless only region a has rotated, in
// which case its version wins. Restoring region a from an older backup must not make an older version the primary one
// again.
func TestRejoinDoesNotEncryptWithAReplacedVersion(t *testing.T) {
	for name, test := range map[string]struct{ returningRotates, survivorRotates, isRestored bool }{
		"the returning region has rotated":     {returningRotates: true},
		"both have rotated":                    {returningRotates: true, survivorRotates: true},
		"the survivor has rotated":             {survivorRotates: true},
		"a backup has the version before that": {isRestored: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newPairScene(t, 1)
			backup := s.a.backUp()
			s.succeeds(s.a.rotate(s.key))
			s.requireReady()
			s.setCut(true)
			s.a.takeOver()
			s.b.takeOver()
			winner := s.b // the region whose primary version both must use in the end
			finding := ""
			if test.returningRotates {
				s.succeeds(s.a.rotate(s.key))
			}
			if test.survivorRotates {
				s.succeeds(s.b.rotate(s.key))
			} else if test.returningRotates {
				winner = s.a
				finding = "encrypts with the version " + s.a.primaryVersion(s.key)
			}
			if test.isRestored {
				s.a.restore(backup, true)
			}
			want := winner.primaryVersion(s.key)
			s.rejoinExpectingFinding(finding)
			for _, r := range s.regions() {
				if got := r.primaryVersion(s.key); got != want {
					t.Errorf("%s encrypts with %s, want %s", r.ID, got, want)
				}
			}
			s.requireDecrypts(s.key)
		})
	}
}
