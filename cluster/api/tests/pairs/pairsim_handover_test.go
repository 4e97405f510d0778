package pairs_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
)

// Region a hands control of the pair's keys and users over to region b, which then hands it back. Throughout, each
// region must serve the users of both, and a disable must reach the other region immediately. After each handover, the
// receiving region must control all objects, and accept changes to them.
func TestBothRegionsServeAtEveryStepOfAHandover(t *testing.T) {
	// Each replication request carries only one change, so that a handover takes many steps.
	s := newPairScene(t, 1)
	spareKey := s.a.createKey(false)
	theirUser := s.b.createUser(s.key)
	theirCall := simCall{s.accessKeys[1], s.key}
	s.succeeds(s.b.borrowPolicy(theirUser, s.user))
	// These become s.accessKeys[2] and [3]. Like spareKey, they exist only to be disabled.
	s.b.createAccessKey(theirUser)
	s.a.createAccessKey(s.user)
	for _, giver := range s.regions() {
		s.requireReady()
		giver.startHandover()
		for steps := 0; s.isHandingOver() && steps < 50; steps++ {
			for _, r := range s.regions() {
				wantPending(t, r.disableKey(spareKey), "")
				wantPending(t, r.disableAccessKey(s.accessKeys[2]), "")
				wantPending(t, r.disableAccessKey(s.accessKeys[3]), "")
				if !r.other().serves(theirCall) || !r.other().serves(simCall{s.accessKey, s.key}) {
					s.violate(callFails, "%s rejects a user", r.other().ID)
				}
				s.advance(time.Second)
				// Each step of the handover runs under a newly elected leader.
				r.elect()
				r.stepPair()
			}
		}
		taker := giver.other()
		if s.isHandingOver() {
			s.violate(isStuck, "elections and disables hold up the handover")
		}
		taker.requireHomeOfAll()
		s.succeeds(taker.rotate(s.key))
		s.succeeds(taker.enableKey(spareKey))
		s.succeeds(taker.setAllowed(s.user, s.key, spareKey))
		want := protocol.PairHomes{Here: protocol.PairCounts{Keys: 2, Users: 2, Policies: 4}}
		if got := taker.status().Homes; got == nil || *got != want {
			t.Errorf("status reports the homes %+v, want %+v", got, want)
		}
	}
}

// Region a hands control of the pair's keys and users over to region b. The test runs once for each step of that
// handover and for each region, and cuts that region off after that step. The other region must be able to take
// control, rotate a key and serve its user. It must still control everything after the cut-off region has rejoined the
// pair.
func TestEitherRegionCanBeLostInEachPhaseOfAHandover(t *testing.T) {
	steps := []func(*pairScene){
		func(s *pairScene) { s.succeeds(s.b.callHandover(s.b, 1)) },
		func(s *pairScene) { s.succeeds(s.a.callHandover(s.b, 1)) },
		func(s *pairScene) { s.a.stepPair() },
		func(s *pairScene) { s.a.stepUntil(storepb.Handover_GIVEN) },
		func(s *pairScene) { s.b.stepUntil(storepb.Handover_TAKING) },
		func(s *pairScene) { s.b.stepPair() },
		func(s *pairScene) { s.b.stepUntil(storepb.Handover_DONE) },
	}
	for last := range steps {
		for i, name := range []string{"giver", "taker"} {
			t.Run(fmt.Sprint(name, " survives step ", last), func(t *testing.T) {
				s := newPairScene(t, 1)
				for _, step := range steps[:last+1] {
					step(s)
				}
				survivor := s.regions()[i]
				s.setCut(true)
				survivor.takeOver()
				if got := survivor.rotate(s.key); got.Code != "" {
					s.violate(isStuck, "the survivor responds %s", got.Raw)
				}
				s.wantCode("", survivor)
				s.setCut(false)
				survivor.rejoin()
				survivor.requireHomeOfAll()
				s.wantCode("", s.a, s.b)
			})
		}
	}
}

// While region a hands control of the pair's keys and users over to region b, changing or creating such objects gets a
// temporary error. Only two writes still work: disabling a key, and creating a local key, which is not replicated.
// Region b rejects the creation of objects only once it has begun to take control (the phase TAKING).
func TestHandoverPausesOtherChanges(t *testing.T) {
	s := newPairScene(t, 1)
	check := func(r *simRegion) {
		t.Helper()
		s.wantPaused(writeLost,
			r.setDescription(s.key, "text"), r.rotate(s.key), r.deleteKey(s.key), r.setAllowed(s.user),
			r.attachDeny(s.user, false), r.write("CreateKey", nil), r.write("CreateUser", params{"UserName": "new"}),
			r.write("CreatePolicy", params{"PolicyName": "new", "PolicyDocument": r.policyOn(apitest.Allow, nil)}),
			r.write("CreateAlias", params{"KeyId": s.key.id, "AliasName": "alias/one"}),
			r.write("EnableKey", params{"KeyId": s.key.id, "Scope": "all"}))
		s.succeeds(r.write("CreateKey", params{"Local": "true"}))
	}
	s.a.startHandover()
	s.wantPaused(writeLost, s.b.setDescription(s.key, "text"), s.b.rotate(s.key), s.b.deleteCopy(s.key))
	check(s.a)
	s.b.stepUntil(storepb.Handover_TAKING)
	check(s.a)
	check(s.b)
	for _, r := range s.regions() {
		got := r.revokeKey(s.key, "DisableKey", "Scope", "all")
		if got.Code != "" || fmt.Sprint(got.List("Regions", "Region", "Result")) != "[done done]" {
			s.violate(callFails, "%s", got.Raw)
		}
	}
	s.b.requireHomeOfAll()
}

// Region a makes changes, including a rotation, while it is cut off from region b. Once the link is back, it hands
// control of the pair's keys and users over to region b. Region b must still receive all those changes, and must finish
// the rotation.
func TestHandoverDeliversTheLastChangesFirst(t *testing.T) {
	s := newPairScene(t, 1)
	s.setCut(true)
	for range 3 {
		s.a.createUser(s.key)
	}
	s.succeeds(s.a.setAllowed(s.user))
	s.succeeds(s.a.setDescription(s.key, "last"))
	s.a.rotate(s.key) // The new version is not used yet, because region b lacks it.
	pending := s.a.findKey(s.key).NextVersion
	s.setCut(false)
	s.a.startHandover()
	s.b.stepUntil(storepb.Handover_TAKING)
	s.b.stepKeys()
	s.b.requireHomeOfAll()
	if s.a.findKey(s.key).PrimaryVersion != pending {
		s.violate(isStuck, "the taker has not finished the rotation")
	}
}

// In a handover, region a passes control of its keys to region b in batches. Here region a disables a key while the
// link is cut, so region b does not learn of it. The test then proposes the command that hands over the next batch.
// Region a must keep control of the disabled key, or the undelivered disable would be lost.
func TestBatchWaitsForAChangeThatWasMadeAfterTheDelivery(t *testing.T) {
	s := newPairScene(t, 0)
	s.a.startHandover()
	delivered := s.b.pairRecord().Received
	s.setCut(true)
	s.a.disableKey(s.key)
	move := &storepb.ChangeHandover{
		Step:       storepb.ChangeHandover_MOVE,
		Generation: s.a.pairRecord().Generation,
		Id:         1,
		To:         s.b.ID,
		Delivered:  delivered,
	}
	s.a.MustPropose(t, &storepb.Command{Body: &storepb.Command_ChangeHandover{ChangeHandover: move}})
	if !s.a.isHomeOfKey(s.key) {
		s.violate(writeLost, "the giver has given up a key with an undelivered change")
	}
	s.setCut(false)
	s.b.requireHomeOfAll()
}

// Region a hands control of the pair's keys and users over to region b. The handover's id is 1. Region b may take
// control only after a replication request that has both of these fields: Complete, which says that all objects have
// been sent, and Given, which holds the handover's id. The test forges one request without Complete, and one with the
// wrong id.
func TestTakerWaitsForTheEndOfATransfer(t *testing.T) {
	s := newPairScene(t, 1)
	s.a.startHandover()
	s.a.stepUntil(storepb.Handover_GIVEN)
	theirs := s.b.pairRecord()
	for _, r := range []*storepb.PairRequest{{Given: 1}, {Given: 2, Complete: true}} {
		r.State = storepb.Pair_ACTIVE
		r.Generation = theirs.Generation
		r.AsOf = theirs.ReceivedAsOf
		s.must(s.a.forge(r))
		if s.b.handover().Phase != storepb.Handover_EXPECTING {
			s.violate(twoHomes, "the taker starts after the request %v", r)
		}
	}
	s.b.requireHomeOfAll()
}

func TestHandoverNeedsAReadyPairAndBothRegions(t *testing.T) {
	s := newPairScene(t, 0)
	wantRejected := func(r apitest.Reply, text string) {
		t.Helper()
		if !strings.Contains(r.Message(), text) || s.isHandingOver() {
			s.violate(isStuck, "got %s, want a rejection with %q", r.Raw, text)
		}
	}

	// Region a cannot start to hand control over to region b until region b has been told to expect that.
	wantRejected(s.a.callHandover(s.b, 1), "does not expect")

	// A handover's id is a time in milliseconds, and may not be in the future. The region that is to receive control
	// must be one of the two paired regions.
	wantRejected(s.b.callHandover(s.b, s.b.Now().Add(time.Hour).UnixMilli()), "HandoverId")
	wantRejected(s.b.callHandover(s.b, 1, "To", apitest.RegionC), "this region or its partner")

	// Control cannot be handed over while a key is disabled in only one of the two regions, or while the link between
	// them is cut.
	s.b.disableCopy(s.key)
	wantRejected(s.b.callHandover(s.b, 1), "has a problem")
	s.b.enableCopy(s.key)
	s.setCut(true)
	wantRejected(s.b.callHandover(s.b, 1), "do not exchange changes")
}

// While region a hands control of the pair's keys and users over to region b, a key is disabled only in region b. The
// pair's status reports that as a problem. If region a has not yet handed over any object, the handover waits and can
// be cancelled. Otherwise it finishes despite the problem.
func TestProblemStopsAHandoverOnlyWhileItCanBeCancelled(t *testing.T) {
	s := newPairScene(t, 1)
	// The problem appears before the first batch of objects has moved.
	s.a.startHandover()
	s.b.disableCopy(s.key)
	s.settle()
	if !s.a.status().Handover.IsStuck() || s.a.cancelHandover().Code != "" {
		s.violate(writeLost, "the giver has begun despite the taker's problem")
	}
	s.b.enableCopy(s.key)
	s.a.requireHomeOfAll()

	// Once region a has handed over its first batch of objects, the same problem no longer stops the handover.
	s.a.startHandover()
	s.a.stepPair()
	s.b.disableCopy(s.key)
	s.requireHandoverEnds()
	s.wantCode(protocol.CodeRejectedDisabled, s.b)
}

// In a handover, region a passes control of the pair's keys and users to region b, in batches. Only region a can cancel
// the handover, and only until it has passed on the first batch.
func TestOnlyTheGiverCancelsAndOnlyUntilItsFirstBatch(t *testing.T) {
	s := newPairScene(t, 1)
	// Region b is told to expect the handover with id 1, and region a cancels it. Starting that same handover in
	// region a afterwards has no effect, so region a keeps control.
	s.succeeds(s.b.callHandover(s.b, 1))
	s.succeeds(s.a.cancelHandover())
	s.a.callHandover(s.b, 1)
	s.a.requireHomeOfAll()

	// A second handover (id 2) passes its first batch of objects to region b. After that, neither region can cancel it.
	s.a.startHandover()
	s.a.stepPair()
	s.a.cancelHandover()
	s.b.callHandover(s.b, 2, "Cancel", "true")
	s.b.requireHomeOfAll()
}

// Two operators concurrently start handovers in opposite directions, so each region expects to receive control of the
// pair's keys and users. Both handovers must end by themselves, and a new one must then work.
func TestOppositeHandoversEndEachOther(t *testing.T) {
	s := newPairScene(t, 0)
	s.b.createKey(false)
	// Region a is about to be told to expect a handover. It first checks with region b, and then records that it
	// expects one. Between those two steps, this hook tells region b to expect a handover too.
	s.meanwhile = func() {
		if len(s.sent) > 1 && s.b.handover() == nil {
			s.succeeds(s.b.callHandover(s.b, 1))
		}
	}
	s.sent = nil
	s.succeeds(s.a.callHandover(s.a, 1))
	s.meanwhile = nil
	for _, r := range s.regions() {
		if !r.handover().IsRunning() || r.callHandover(r.other(), 1).Code == "" {
			t.Fatalf("%s should expect a handover, and refuse to give: %v", r.ID, r.handover())
		}
	}
	s.requireHandoverEnds()
	s.a.startHandover()
	s.b.requireHomeOfAll()
}

// When region a hands control of the pair's keys and users over to region b, a key with a replica in a third region is
// left out. Region a keeps control of that key, and can disable it in all regions during and after the handover.
func TestKeyWithAThirdRegionKeepsItsHome(t *testing.T) {
	s := newPairScene(t, 0)
	s.addThirdRegion()
	s.a.addReplica(s.key)
	s.requireReady()
	s.a.startHandover()
	s.a.stepUntil(storepb.Handover_GIVEN)
	disabled := s.a.revokeKey(s.key, "DisableKey", "Scope", "all")
	s.requireHandoverEnds()
	if disabled.Code != "" || !s.a.isHomeOfKey(s.key) {
		s.violate(replicaForgotten, "the key has left its home, or could not be disabled: %s", disabled.Raw)
	}
	s.succeeds(s.a.enableKey(s.key))
	s.requireReplicaCovered(s.key)
}

// Region b has finished taking control of the pair's keys from region a, which does not know that yet. Region b then
// replicates a key to a third region. When region a is asked to disable the key in all regions (Scope=all), it misses
// that new replica. Its response must not claim full success, and must advise repeating the command in region b.
func TestGiverReportsThatADisableMayHaveMissedANewReplica(t *testing.T) {
	for name, prepare := range map[string]func(s *pairScene){
		"the giver has not heard of the replica": func(s *pairScene) {
			s.setCut(true)
			s.b.addReplica(s.key, "WithoutPartner", "true")
			s.setCut(false)
		},
		"the replica is added during the call": func(s *pairScene) {
			s.meanwhile = func() {
				s.meanwhile = nil
				s.b.addReplica(s.key, "WithoutPartner", "true")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newPairScene(t, 0)
			s.addThirdRegion()
			s.a.startHandover()
			s.b.stepUntil(storepb.Handover_DONE)
			prepare(s)
			got := s.a.revokeKey(s.key, "DisableKey", "Scope", "all")
			if !s.third.serves(simCall{nil, s.key}) {
				t.Fatal("the schedule has not left a replica that serves")
			}
			results := fmt.Sprint(got.List("Regions", "Region", "Result"))
			if results != "[done refused]" || !strings.Contains(string(got.Raw), "repeat the command in "+s.b.ID) {
				s.violate(replicaForgotten, "the replica still serves, but the response is %s", got.Raw)
			}
			s.requireHandoverEnds()
			s.requireReplicaCovered(s.key)
		})
	}
}

// A deleted key can be undeleted for three days, and is then purged. Undeleting does not work during a handover, in
// which one region passes control of its keys to its partner. To make up for the lost time, no key is purged during a
// handover, nor for a delay afterwards. The delay equals the handover's duration, up to three days.
func TestNoKeyIsPurgedWhileItCannotBeUndeleted(t *testing.T) {
	for _, test := range []struct{ paused, delay time.Duration }{{2 * simDay, 2 * simDay}, {8 * simDay, 3 * simDay}} {
		s := newDeletedScene(t)
		wantKept := func() {
			t.Helper()
			s.a.purgeDueKeys()
			// A background job may have selected the key for purging before the handover. Propose that purge too.
			purge := &storepb.PurgeKeys{KeyIds: [][]byte{s.key.item().Name}}
			_, err := s.a.Propose(t.Context(), &storepb.Command{Body: &storepb.Command_PurgeKeys{PurgeKeys: purge}})
			s.must(err)
			if !s.a.isSoftDeleted(s.key) {
				s.violate(erasedTooEarly, "the key is purged too soon after a pause of %v", test.paused)
			}
		}

		// The handover starts on the last of the three days in which the key can be undeleted.
		s.skip(2 * simDay)
		s.a.startHandover()
		s.wantPaused(erasedTooEarly, s.a.undeleteKey(s.key))
		s.skip(test.paused)
		wantKept()
		s.requireHandoverEnds()
		// The key must be kept until just before the delay ends, and be purged just after.
		s.advance(test.delay - 2*time.Minute)
		wantKept()
		s.advance(4 * time.Minute)
		s.requirePurged()
	}
}

// A key's waiting period for deletion ends while region a is handing control of the pair's keys over to region b. No
// key is deleted during such a handover, so region b must delete the key afterwards, in both regions.
func TestTakerFinishesADeletionThatFellDueDuringTheHandover(t *testing.T) {
	s := newPairScene(t, 0)
	s.succeeds(s.a.deleteKey(s.key))
	s.requireReady()
	s.a.startHandover()
	s.skipDays()
	s.b.requireHomeOfAll()
	s.skipDays()
	s.requireReady()
	if !s.a.isSoftDeleted(s.key) || !s.b.isSoftDeleted(s.key) {
		s.violate(isStuck, "the key is not deleted")
	}
}

// A key is soft-deleted, and region b is then reinstalled, so only region a has a copy. Region a must be able to
// undelete that key even after it has handed control of the pair's keys over to region b. Both regions then decrypt
// with the key.
func TestDeletedKeyThatTheTakerLacksCanBeUndeleted(t *testing.T) {
	s := newDeletedScene(t)
	s.b.reinstall()
	s.a.rejoin()
	s.requireReady()
	s.a.startHandover()
	s.b.requireHomeOfAll()
	s.succeeds(s.a.undeleteKey(s.key))
	s.requireReady()
	s.requireDecrypts(s.key)
}

// In a handover, one region (the giver) passes control of the pair's keys and users to its partner (the taker). The
// taker then also accepts writes that are addressed to the giver. It must reject those that were signed before the
// handover, because they could be replays of writes that the giver has applied. The test runs four handovers, back and
// forth. In the last two, the client's clock is ahead by clientLead.
func TestHandoverMovesTheNameAndEndsReplays(t *testing.T) {
	s := newPairScene(t, 1)
	s.succeeds(s.a.setPolicy(effect{}, s.user.name+"-allow", apitest.Document(apitest.Allow("kms:*", "*"))))
	s.a.Clock.Advance(10 * time.Second)
	// write sends a write request. Its arguments are the region that receives the request, the region that the request
	// names as its target, and the timestamp in its signature.
	write := func(in, named *simRegion, dated time.Time) apitest.Reply {
		user := in.Root()
		user.AccessKey = s.accessKey.id
		user.Secret = s.accessKey.secret
		user.Clock = new(apitest.Clock)
		user.Clock.At.Store(in.Clock.At.Load())
		user.Clock.Advance(dated.Sub(in.Now()))
		return user.Call(t, "UpdateKeyDescription",
			params{"KeyId": s.key.id, "Description": "text", protocol.ParamRegionID: named.ID})
	}
	for i, clientLead := range []time.Duration{0, 0, 2 * time.Second, store.NonceWindow - time.Minute} {
		giver := s.regions()[i%2]
		taker := giver.other()
		captured := giver.Now().Add(clientLead)
		// The region that is about to give up control applies a write. The later requests with the same timestamp stand
		// for replays of that write.
		s.succeeds(write(giver, giver, captured))
		giver.startHandover()
		s.wantPaused(callFails, write(taker, giver, captured), write(giver, taker, captured))
		taker.stepUntil(storepb.Handover_DONE)
		s.wantPaused(writeReplayed, write(taker, giver, captured), write(taker, taker, captured))
		// A write that is signed after the regions have finished the handover cannot be a replay, so it succeeds.
		if got := write(taker, giver, taker.Now().Add(clientLead)); got.Code != "" {
			s.violate(callFails, "the taker responds %s", got.Raw)
		}
		taker.requireHomeOfAll()
		if giver.status().KeepsName {
			s.violate(writeReplayed, "both regions apply the writes for %s", taker.ID)
		}
	}
}

// Region b authorizes a write. Before the write is applied, region a hands control of the pair's keys and users over to
// region b, which makes the authorization stale. The store must therefore reject the write with OVERTAKEN, its code for
// a failed precondition.
func TestWriteThatWasAuthorizedBeforeAHandoverIsCheckedAgain(t *testing.T) {
	s := newPairScene(t, 0)
	theirUser := s.b.createUser(s.key)
	// A command's Grounds record who was authorized, and at which log index.
	grounds := &storepb.Grounds{User: theirUser.name, AccessKeyId: s.accessKeys[1].id, Index: s.b.Index}
	s.a.startHandover()
	s.b.requireHomeOfAll()
	enable := &storepb.Command_EnableKey{EnableKey: &storepb.EnableKey{KeyId: s.key.item().Name}}
	result, err := s.b.Propose(t.Context(), &storepb.Command{Grounds: grounds, Body: enable})
	s.must(err)
	if result.Code != storepb.Code_OVERTAKEN {
		s.violate(writeReplayed, "the result is %s, want OVERTAKEN", result.Code)
	}
}

// Control of the pair's keys and users cannot be handed over to a region that has no leader, or that has a node with a
// nearly full disk. Both the handover and its dry run must be rejected.
func TestHandoverToARegionThatRejectsWritesIsRefused(t *testing.T) {
	s := newPairScene(t, 1)
	dryRun := params{
		protocol.ParamCheckedAction: protocol.ActionHandOverRegion, "Region": s.a.ID, "To": s.b.ID, "HandoverId": "1",
	}
	full := &protocol.LeaderStatus{Commits: true, NoRoom: "sh-2"}
	for want, leader := range map[string]*protocol.LeaderStatus{"sh-2 is nearly full": full, "no leader": {}} {
		s.b.Leader = leader
		for _, got := range []apitest.Reply{s.b.Call(t, protocol.ActionCheckPermissions, dryRun),
			s.b.callHandover(s.b, 1)} {
			if got.Code != protocol.CodeRejectedReplication || !strings.Contains(got.Message(), want) {
				t.Errorf("got %s, want a rejection that says %q", got.Raw, want)
			}
		}
	}

	// A handover can start although region a, which gives up control, has a full disk. Once it has started, it can be
	// resumed even if region b has a full disk too.
	s.a.Leader = full
	s.b.Leader = &protocol.LeaderStatus{Commits: true}
	s.a.startHandover()
	s.b.Leader = full
	s.a.startHandover()
	s.b.requireHomeOfAll()
}
