package pairs_test

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/crypto"
	"meridian/store"
)

func (w *pairWorld) addThirdRegion() {
	w.third = w.newRegion(apitest.RegionC, apitest.Account)
	w.third.Clock.Advance(w.a.Now().Sub(w.third.Now()))
	w.link()
}

// sendOutsidePair carries a request to or from the third region.
func (r *simRegion) sendOutsidePair(peer string, secret crypto.Secret, request []byte) (replicate.Reply, error) {
	w := r.w
	if w.isThirdCut {
		return replicate.Reply{}, errors.New("connection refused")
	}
	to := map[string]*simRegion{w.a.ID: w.a, w.b.ID: w.b, w.third.ID: w.third}[peer]
	service := to.follower.Server.Parts().Replication
	if known, _, err := service.Secret(w.t.Context(), r.ID); err != nil || !bytes.Equal(known, secret) {
		return replicate.Reply{}, &replicate.RejectedError{Text: to.ID + " does not accept the link"}
	}
	return service.Receive(w.t.Context(), r.ID, secret, request, to.Propose)
}

// listsThird reports whether this region's copy of a key names the third region among the regions that hold the key.
func (r *simRegion) listsThird(k *simKey) bool {
	found := r.findKey(k)
	return found != nil && slices.Contains(found.Replication.GetRegions(), apitest.RegionC)
}

// scopeOf returns the parameters that make a change apply to all copies of a key, as the CLI sends them. Only a key
// with a replica in the third region needs Scope=all.
func (r *simRegion) scopeOf(k *simKey) params {
	if r.listsThird(k) {
		return params{"Scope": "all"}
	}
	return nil
}

func (r *simRegion) addReplica(k *simKey, more ...string) {
	addition := params{"KeyId": k.id, "Region": apitest.RegionC, "KeepAliasConflicts": "true"}
	r.write(protocol.ActionReplicateKey, apitest.With(addition, more...))
	k.hasReplica = k.hasReplica || r.listsThird(k)
}

func (r *simRegion) removeReplica(k *simKey) {
	r.write(protocol.ActionRemoveKeyReplica, params{"KeyId": k.id, "Region": apitest.RegionC})
}

func (r *simRegion) setPrimary(k *simKey, primary *simRegion, more ...string) bool {
	request := apitest.With(params{"KeyId": k.id, "Region": primary.ID}, more...)
	return r.write(protocol.ActionUpdatePrimaryRegion, request).Code == ""
}

// promoteKeysWithThirdRegion makes this region the primary region of the keys that also have a replica in the third
// region. It is called after this region has declared its partner lost, and makes the same calls as "meridian
// takeover". It tolerates failures of the calls that change a key.
func (r *simRegion) promoteKeysWithThirdRegion() {
	third := r.w.third
	lost := []string{"Lost", r.other().ID}
	for _, k := range r.w.keys {
		if !r.listsThird(k) || r.isHomeOfKey(k) || r.w.isThirdCut {
			continue
		}
		compared := r.OK(r.w.t, protocol.ActionDescribeKeyReplicas, params{"KeyId": k.id})
		isAhead := strings.Contains(string(compared.Raw), `"Ahead"`)
		if isAhead && r.setPrimary(k, third) && third.setPrimary(k, third, lost...) {
			third.write(protocol.ActionReplicateKey, params{"KeyId": k.id, "Region": r.ID, "KeepAliasConflicts": "true"})
		}
		third.setPrimary(k, r)
		r.setPrimary(k, r, lost...)
	}
}

// redirectThirdRegion tells the third region, for each key, that the primary region is now whichever of the two paired
// regions owns the key. This is the last step of "meridian rejoin".
func (w *pairWorld) redirectThirdRegion() {
	for _, k := range w.keys {
		if home := w.homeOf(k); home.listsThird(k) {
			w.third.setPrimary(k, home)
		}
	}
}

// requireReplicaCovered checks that the third region's replica has every version of the key, and that a DisableKey with
// Scope=all reaches it (invariant 10 in store/pair/doc.go). Call it only when the two paired regions are in sync. It
// leaves the key disabled.
func (w *pairWorld) requireReplicaCovered(k *simKey) {
	home := w.homeOf(k)
	if !k.hasReplica || !isKept(home.findKey(k)) {
		return
	}
	w.succeeds(home.revokeKey(k, "DisableKey", "Scope", "all"))
	if !home.listsThird(k) || w.third.serves(simCall{nil, k}) {
		w.violate(replicaForgotten, "a disable of %s does not reach %s", k.id, apitest.RegionC)
	}
	for _, c := range k.ciphertexts {
		if !w.third.holds(k, c) {
			w.violate(ciphertextLost, "%s lacks the version %s of %s", apitest.RegionC, c.version, k.id)
		}
	}
}

// Region a adds a replica of a key in a third region while its partner, region b, is unreachable. If region a were lost
// now, region b would not know of that replica. So the third region must not get the key yet. Each case is an event
// after which the third region must get it.
func TestThirdRegionGetsAKeyOnceThePartnerKnows(t *testing.T) {
	for name, proceed := range map[string]func(*pairScene){
		"the partner returns":          func(s *pairScene) { s.setCut(false) },
		"the partner is declared lost": func(s *pairScene) { s.a.takeOver() },
		"the risk is accepted":         func(s *pairScene) { s.a.addReplica(s.key, "WithoutPartner", "true") },
		"the partner takes over, and the home rejoins": func(s *pairScene) {
			s.b.takeOver()
			s.setCut(false)
			s.settle()
			if s.third.findKey(s.key) != nil {
				s.violate(replicaForgotten, "the lost region has sent %s to %s", s.key.id, apitest.RegionC)
			}
			s.rejoinExpectingFinding("keeps its replica in " + apitest.RegionC)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newPairScene(t, 0)
			s.addThirdRegion()
			s.setCut(true)
			s.a.addReplica(s.key)
			s.settle()
			if s.third.findKey(s.key) != nil {
				t.Fatal("the third region has a copy that the partner does not know of")
			}
			proceed(s)
			s.settle()
			if !s.third.serves(simCall{nil, s.key}) {
				t.Error("the third region does not serve the key")
			}
		})
	}
}

// A key's replica is removed from the third region, the key is rotated, and the replica is added again. The third
// region must not get the new version until the partner region has learned that the replica is back.
func TestRemovedRegionGetsNewVersionsOnceThePartnerKnows(t *testing.T) {
	s := newPairScene(t, 0)
	s.addThirdRegion()
	s.a.addReplica(s.key)
	s.a.removeReplica(s.key)
	s.succeeds(s.a.rotate(s.key))
	for i, isCut := range []bool{true, false} {
		s.setCut(isCut)
		s.a.addReplica(s.key)
		s.settle()
		if got := s.third.findKey(s.key).Versions; got != i+1 {
			t.Errorf("cut = %t: the third region has %d versions, want %d", isCut, got, i+1)
		}
	}
}

// Region a adds a replica of a key in a third region. The clock of region a is two days ahead, so its partner region
// rejects that change. The third region must then not get the key, because the partner does not know of the replica.
func TestThirdRegionGetsNoKeyWhileThePartnerRejectsTheChange(t *testing.T) {
	s := newPairScene(t, 0)
	s.addThirdRegion()
	s.a.Clock.Advance(48 * time.Hour)
	s.third.Clock.Advance(48 * time.Hour)
	s.a.addReplica(s.key)
	s.settle()
	if !s.a.listsThird(s.key) || s.b.listsThird(s.key) {
		t.Fatal("the partner has not rejected a change from the future")
	}
	if s.third.findKey(s.key) != nil {
		t.Error("the third region has a copy that the partner does not know of")
	}
}

// Region b has destroyed its copy of a key, so it never learns of a later replica, and can never take that key over.
// The third region must get the key regardless. Otherwise it would never confirm a deletion, and the key would stay.
func TestThirdRegionGetsAKeyThatThePartnerHasDestroyed(t *testing.T) {
	s := newPairScene(t, 0)
	s.addThirdRegion()
	s.succeeds(s.b.deleteCopy(s.key))
	s.skipDays()
	s.skipDays()
	s.a.addReplica(s.key)
	s.settle()
	s.wantProblem(s.b, "has destroyed its copy")
	if s.third.findKey(s.key) == nil {
		t.Error("the third region has not got the key")
	}
}

// Region a adds a replica of a key in a third region while it is cut off from its partner, region b. Region b then
// declares region a lost, and rotates the key. After region a has rejoined the pair, region b must know of the replica.
// Once the third region has accepted region b as the key's primary region, the replica must get the new version, and
// obey a DisableKey with Scope=all.
func TestRejoinKeepsReplicaThatTheSurvivorNeverKnew(t *testing.T) {
	s := newPairScene(t, 0)
	s.addThirdRegion()
	s.setCut(true)
	s.a.addReplica(s.key, "WithoutPartner", "true")
	s.b.takeOver()
	s.succeeds(s.b.rotate(s.key))
	s.rejoinExpectingFinding("keeps its replica in " + apitest.RegionC)
	compared := s.b.OK(t, protocol.ActionDescribeKeyReplicas, params{"KeyId": s.key.id})
	s.redirectThirdRegion()
	s.requireReplicaCovered(s.key)
	reasons := compared.List("Replicas", "Replica", "Reason")
	if !strings.Contains(strings.Join(reasons, ""), "--take-over") {
		t.Errorf("before the third region follows the survivor, the problems are %q; want advice with --take-over", reasons)
	}
}

// A key's replica in a third region is removed, but region a still lists it, because region a was cut off or was
// restored from an older backup. When region a rejoins its partner, region b, the replica must not be added again.
func TestRejoinAddsNoReplicaThatWasRemoved(t *testing.T) {
	for name, remove := range map[string]func(*pairScene){
		"by the survivor": func(s *pairScene) {
			s.setCut(true)
			// While the regions are cut off from each other, change the key in region a, where it still lists the replica.
			s.a.rotate(s.key)
			s.b.takeOver()
			s.b.removeReplica(s.key)
		},
		"before the survivor was rebuilt": func(s *pairScene) {
			backup := s.a.backUp()
			s.a.removeReplica(s.key)
			s.b.reinstall()
			s.a.rejoin()
			s.requireReady()
			s.a.restore(backup, false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newPairScene(t, 0)
			s.addThirdRegion()
			s.a.addReplica(s.key)
			s.requireReady()
			remove(s)
			s.rejoinExpectingFinding("no longer lists " + apitest.RegionC)
			if s.b.listsThird(s.key) {
				s.violate(removedReturns, "%s lists %s again", s.key.id, apitest.RegionC)
			}
		})
	}
}

// The paired regions a and b are cut off from each other, and each declares the other lost (a takeover). Region a
// rotates a key, and only the third region receives the new version. Region b must fetch that version from the third
// region.
func TestSurvivorGetsTheVersionsOfAThirdRegionThatIsAhead(t *testing.T) {
	s := newPairScene(t, 0)
	s.addThirdRegion()
	s.a.addReplica(s.key)
	if s.b.setPrimary(s.key, s.third) {
		t.Fatal("a paired key follows a third region without a takeover")
	}
	s.setCut(true)
	s.a.takeOver()
	s.succeeds(s.a.rotate(s.key))
	s.b.takeOver()
	if !s.b.isHomeOfKey(s.key) {
		s.violate(isStuck, "the takeover does not finish %s", s.key.id)
	}
	s.a.reinstall()
	s.rejoinExpectingFinding("")
	if got := s.b.findKey(s.key).Versions; got != 2 {
		t.Errorf("the survivor has %d versions, want 2", got)
	}
	s.requireDecrypts(s.key)
}

// Region a rotates a key while it is cut off from its partner, region b. The third region receives the new version.
// When the two partners merge their data again (a rejoin), they must keep that version and get in sync, although the
// third region is unreachable by then.
func TestRejoinKeepsARotationWithoutWaitingForAThirdRegionThatHasIt(t *testing.T) {
	s := newPairScene(t, 0)
	s.addThirdRegion()
	s.a.addReplica(s.key)
	s.setCut(true)
	s.a.takeOver()
	s.succeeds(s.a.rotate(s.key))
	s.isThirdCut = true
	s.rejoinExpectingFinding("encrypts with the version " + s.a.primaryVersion(s.key))
}

// A key with a replica in a third region is deleted, but can still be undeleted. Region b declares its partner, region
// a, lost and undeletes the key. After region a has rejoined the pair, both must have the key, in the state Disabled.
func TestSurvivorUndeletesAKeyWithAThirdRegion(t *testing.T) {
	s := newPairScene(t, 0)
	s.addThirdRegion()
	s.a.addReplica(s.key)
	s.succeeds(s.a.deleteKey(s.key))
	s.settle()
	s.skipDays()
	s.requireReady()
	s.b.takeOver()
	s.succeeds(s.b.undeleteKey(s.key))
	s.rejoinExpectingFinding("")
	s.wantKeptButDisabled()
}

func TestReplicaOutlastsAnUnpairAndARejoin(t *testing.T) {
	s := newPairScene(t, 0)
	s.addThirdRegion()
	s.a.addReplica(s.key)
	s.succeeds(s.b.changePair(protocol.ActionUnpairRegion))
	s.settle()
	s.rejoinExpectingFinding("keeps its replica")
	s.redirectThirdRegion()
	s.requireReplicaCovered(s.key)
}

// Region b can reach neither its partner, region a, nor the third region. It declares region a lost, schedules the
// deletion of its own copy of a key, and then makes itself the key's primary region. After region a has rejoined the
// pair, the key must be pending deletion in both partners.
func TestDeletionOfAPromotedCopyReachesTheReturningRegion(t *testing.T) {
	s := newPairScene(t, 0)
	s.addThirdRegion()
	s.a.addReplica(s.key)
	s.settle()
	s.setCut(true)
	s.isThirdCut = true
	s.b.takeOver()
	s.succeeds(s.b.deleteCopy(s.key))
	if !s.b.setPrimary(s.key, s.b, "Lost", s.a.ID+","+apitest.RegionC) {
		t.Fatal("the survivor cannot promote its copy")
	}
	s.rejoinExpectingFinding("is going to be deleted")
	s.wantCode(protocol.CodeRejectedPendingDeletion, s.a, s.b)
}

// Region a cancels a key's deletion while it is cut off from region b, and then loses all its data. So only the replica
// in a third region knows of the cancellation. Region b deletes the key when the waiting period ends, but must keep it
// recoverable, and advise the operator to undelete it.
func TestDeletionWaitsIfOnlyAThirdRegionHasItsCancellation(t *testing.T) {
	s := newPairScene(t, 0)
	s.addThirdRegion()
	s.a.addReplica(s.key)
	s.scheduleDeletionAndCut()
	s.succeeds(s.a.cancelDeletion(s.key))
	s.a.reinstall()
	s.isThirdCut = true
	s.rejoinExpectingFinding("")
	s.isThirdCut = false
	s.redirectThirdRegion()
	s.settle()
	s.skipDays()
	compared := s.b.OK(t, protocol.ActionDescribeKeyReplicas, params{"KeyId": s.key.id})
	reasons := compared.List("Replicas", "Replica", "Reason")
	if !strings.Contains(strings.Join(reasons, ""), "undelete") {
		t.Errorf("the problems are %q, want the advice to undelete the key", reasons)
	}
	s.requireDecrypts(s.key)
}

// The status flag HasReplicas must count only replicas in a third region, and not a key's copy in the partner region.
// The reason is that the CLI warns if the flag is set while the setting export.keys is off. Replicas in a third region
// need that setting, but a pair does not.
func TestCopyInThePartnerDoesNotSetHasReplicas(t *testing.T) {
	s := newPairScene(t, 0)
	s.addThirdRegion()
	// With the partner unreachable, the rotation cannot be replicated, so the status counts the key in PendingKeys.
	s.setCut(true)
	s.a.rotate(s.key)
	for _, want := range []bool{false, true} {
		s.settle()
		if status := s.a.keySyncer.Status(); status.PendingKeys != 1 || status.HasReplicas != want {
			t.Errorf("the status is %+v, want a pending key and HasReplicas = %t", status, want)
		}
		s.a.addReplica(s.key)
	}
}

// Region b declares its partner lost. One key has a replica in a third region, which is unreachable, so region b cannot
// become that key's primary region. As a result, no region rotates the key. CountDueUnfinished must count the key from
// the time its rotation is due until region b has become its primary region.
func TestKeyOfAnUnfinishedTakeoverBecomesOverdue(t *testing.T) {
	s := newPairScene(t, 0)
	s.addThirdRegion()
	s.a.addReplica(s.key)
	s.succeeds(s.a.write(protocol.ActionUpdateRotationPolicy,
		params{"KeyId": s.key.id, "EnableAutomaticRotation": "true", "RotationInterval": "7d"}))
	due := s.a.findKey(s.key).NextRotation
	check := func(at time.Time, want int) {
		t.Helper()
		got := read(s.b, func(v *store.View) (int, error) { return v.CountDueUnfinished(at) })
		if got != want {
			t.Errorf("got %d keys; want %d", got, want)
		}
	}
	check(due, 0)
	s.setCut(true)
	s.isThirdCut = true
	s.b.takeOver()
	check(due.Add(-time.Millisecond), 0)
	check(due, 1)
	s.isThirdCut = false
	s.b.promoteKeysWithThirdRegion()
	check(due, 0)
}
