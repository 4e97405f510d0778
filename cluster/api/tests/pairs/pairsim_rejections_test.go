package pairs_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/store"
	"meridian/store/storepb"
)

const simRejectionText = "the change is malformed"

// simRejection makes a region reject every replication request that changes one particular key, user or policy.
type simRejection struct {
	by   *simRegion
	item *storepb.PairItem
	// acceptsRevocations makes an exception for a change that only takes access away, such as a disable, and does not
	// carry the object itself.
	acceptsRevocations bool
	involves           func(simCall) bool // reports whether a call's outcome depends on the object
}

func (j *simRejection) appliesTo(r *simRegion, request *storepb.SyncRequest) bool {
	return j != nil && j.by == r && slices.ContainsFunc(request.Pair.GetChanges(), func(c *storepb.PairChange) bool {
		isWhole := c.Key != nil || c.User != nil || c.Policy != nil
		return proto.Equal(c.Item, j.item) && (isWhole || !j.acceptsRevocations)
	})
}

// withholdsRestriction reports whether the given region is rejecting a change from its partner that takes access away,
// and that could affect the given call.
func (j *simRejection) withholdsRestriction(r *simRegion, c simCall) bool {
	if j == nil || j.by != r || !j.involves(c) {
		return false
	}
	entry := read(r.other(), func(v *store.View) (*storepb.OutboxEntry, error) { return v.OutboxEntry(j.item) })
	return entry.GetRevocation() != nil
}

func (r *simRegion) rejectKey(k *simKey) *simRejection {
	return r.reject(k.item(), func(c simCall) bool { return c.key == k })
}

func (r *simRegion) rejectUser(u *simUser) *simRejection {
	item := &storepb.PairItem{Kind: storepb.PairItem_USER, Name: []byte(u.id)}
	return r.reject(item, func(c simCall) bool { return c.isBy(u) })
}

func (r *simRegion) rejectPolicy(u *simUser, suffix string) *simRejection {
	item := &storepb.PairItem{Kind: storepb.PairItem_POLICY, Name: []byte(u.name + suffix)}
	return r.reject(item, func(c simCall) bool { return c.isBy(u) })
}

func (r *simRegion) reject(item *storepb.PairItem, involves func(simCall) bool) *simRejection {
	r.w.logf("%s rejects the %s %x from now on", r.ID, item.Kind, item.Name)
	r.w.rejection = &simRejection{by: r, item: item, involves: involves}
	return r.w.rejection
}

// startRejection makes one region reject the other's changes to one key, user or policy.
func (run *pairRun) startRejection() {
	w := run.pairWorld
	w.requireReady()
	i := w.rng.IntN(2) // region i has created w.keys[i] and w.users[i]
	r := w.regions()[i].other()
	w.doOneOf([]choice{
		{1, func() { r.rejectKey(w.keys[i]) }},
		{1, func() { r.rejectUser(w.users[i]) }},
		{1, func() { r.rejectPolicy(w.users[i], pickFrom(w, "-allow", "-deny")) }},
	})
	w.rejection.acceptsRevocations = w.rng.IntN(2) == 0
}

// requireOtherChangesArrived checks that the regions are connected. Both must also allow and deny the same calls,
// except for calls that depend on the object whose changes are rejected.
func (w *pairWorld) requireOtherChangesArrived() {
	w.t.Helper()
	if !w.areConnected() {
		w.violate(isStuck, "status reports a broken link: %+v", w.rejection.by.other().status())
	}
	for _, c := range w.calls() {
		isRegional := c.key.isRegional || len(c.key.deletedIn) > 0
		if !isRegional && !w.rejection.involves(c) && w.a.serves(c) != w.b.serves(c) {
			w.violate(revokedServes, "%s gets %q and %q", c, w.a.decide(c), w.b.decide(c))
		}
	}
}

// wantRejected checks that the status of both regions reports the given object as rejected by replication, and gives
// the reason.
func (w *pairWorld) wantRejected(want protocol.PairObject) {
	w.t.Helper()
	in := w.rejection.by
	w.wantProblem(in, simRejectionText)
	for _, missing := range []protocol.PairBacklog{in.status().MissingHere, in.other().status().MissingThere} {
		if got := missing.Examples[0].PairObject; got != want {
			w.t.Errorf("status names the %s, want the %s", got, want)
		}
		if missing.Pending.Total() != 0 {
			w.t.Errorf("status reports %+v as pending, want only the rejected object", missing.Pending)
		}
	}
	w.requireOtherChangesArrived()
}

// Region b rejects the replication of a key's new description, and keeps serving the key. The pair's status must name
// the key, even after region a has restarted. Meanwhile region b must fail the health check that lets a load balancer
// move traffic back to it. The change arrives once region b stops rejecting it.
func TestRejectedChangeStaysPendingAndIsRetried(t *testing.T) {
	s := newPairScene(t, 0)
	s.b.rejectKey(s.key)
	wantPending(t, s.a.setDescription(s.key, "new"), apitest.RegionB)
	s.wantCode("", s.b)
	s.a.OK(t, "CreateKey", nil)
	s.settle()
	s.a.restart(api.Limits{})
	s.settle()
	if got := s.a.status().MissingThere.Examples; len(got) != 1 || got[0].Name != s.key.id {
		t.Errorf("after a restart of the sender, status names %+v, want the key %s", got, s.key.id)
	}
	s.b.wantFailback("lacks a key")
	s.rejection = nil
	s.requireReady()
}

// The partner region keeps rejecting a change to an unrelated key or user. That must not hold up later revocations.
// Each kind must be in force in the partner by the time its call returns.
func TestRevocationsAreDeliveredDespiteARejectedChange(t *testing.T) {
	revocations := map[string]func(*pairScene) apitest.Reply{
		"disabled key":        func(s *pairScene) apitest.Reply { return s.a.disableKey(s.key) },
		"deleted key":         func(s *pairScene) apitest.Reply { return s.a.deleteKey(s.key) },
		"key policy":          func(s *pairScene) apitest.Reply { return s.a.setKeyPolicy(s.key, s.user) },
		"disabled user":       func(s *pairScene) apitest.Reply { return s.a.disableUser(s.user) },
		"disabled access key": func(s *pairScene) apitest.Reply { return s.a.disableAccessKey(s.accessKey) },
		"deleted access key":  func(s *pairScene) apitest.Reply { return s.a.deleteAccessKey(s.accessKey) },
		"detached policy":     func(s *pairScene) apitest.Reply { return s.a.attachAllow(s.user, false) },
		"added Deny":          func(s *pairScene) apitest.Reply { return s.a.setDenied(s.user, s.key) },
	}
	rejections := map[string]func(*pairScene) protocol.PairObject{
		"key": func(s *pairScene) protocol.PairObject {
			k := s.a.createKey(false)
			s.b.rejectKey(k)
			s.a.setDescription(k, "new")
			return protocol.PairObject{Kind: protocol.PairKey, Name: k.id}
		},
		"user": func(s *pairScene) protocol.PairObject {
			u := s.a.createUser()
			s.b.rejectUser(u)
			s.a.attachDeny(u, false)
			return protocol.PairObject{Kind: protocol.PairUser, Name: u.name}
		},
	}
	for rejected, reject := range rejections {
		for name, revoke := range revocations {
			t.Run(name+" behind a "+rejected, func(t *testing.T) {
				s := newPairScene(t, 0)
				object := reject(s)
				wantPending(t, revoke(s), "")
				if s.b.serves(simCall{s.accessKey, s.key}) {
					t.Error("the partner serves the call after the revocation has returned")
				}
				s.wantRejected(object)
			})
		}
	}
}

// A key is disabled while the partner region rejects that key's changes. The response and the status must report a
// pending revocation. The disable is also sent on its own, without the rest of the key. It takes effect in the partner
// only in the case where the partner accepts that reduced change.
func TestRevocationOfARejectedObjectIsReportedAsPending(t *testing.T) {
	for acceptsRevocations, want := range map[bool]string{true: protocol.CodeRejectedDisabled, false: ""} {
		t.Run(fmt.Sprint("the partner accepts the revocation alone: ", acceptsRevocations), func(t *testing.T) {
			s := newPairScene(t, 0)
			s.b.rejectKey(s.key).acceptsRevocations = acceptsRevocations
			wantPending(t, s.a.disableKey(s.key), apitest.RegionB+protocol.PendingRevocation)
			s.wantCode(want, s.b)
			key := protocol.PairObject{Kind: protocol.PairKey, Name: s.key.id}
			s.wantRejected(key)
			if got := s.a.status().MissingThere.Revoked; !slices.Equal(got, []protocol.PairObject{key}) {
				t.Errorf("status lists the pending revocations %v, want that of the key", got)
			}
		})
	}
}

// A new policy is attached to a user, and the partner region rejects the replication of that policy. The partner must
// keep serving the user while the policy and the user are edited further. If the user is disabled, the partner must
// still apply that.
func TestUserStaysInServiceWhileItsNewPolicyIsRejected(t *testing.T) {
	s := newPairScene(t, 0)
	s.b.rejectPolicy(s.user, "-new")
	s.a.write("CreatePolicy", params{"PolicyName": s.user.name + "-new", "PolicyDocument": s.a.policyOn(apitest.Deny, nil)})
	wantPending(t, s.a.attach(effect{}, s.user, "-new", true), apitest.RegionB+protocol.PendingRevocation)
	s.settle()
	s.wantCode("", s.b)
	s.a.setPolicy(effect{}, s.user.name+"-new", s.a.policyOn(apitest.Deny, []*simKey{{id: apitest.AbsentKey}}))
	s.a.write("UpdateUser", params{"UserName": s.user.name, "NewComments": "text"})
	s.settle()
	s.wantCode("", s.b)
	s.a.disableUser(s.user)
	s.wantCode(protocol.CodeForbiddenAccessKey, s.b)
	s.rejection = nil
	s.requireReady()
}

// A write in region a is being replicated to region b. A newer request from another node of region a overtakes that
// request, so region b ignores the older one. The write must be replicated again before it reports success.
func TestRequestThatAnotherNodeHasSupersededIsRepeated(t *testing.T) {
	s := newPairScene(t, 0)
	// Region b keeps rejecting the change of an unrelated key.
	stuck := s.a.createKey(false)
	s.b.rejectKey(stuck)
	s.a.setDescription(stuck, "new")
	// Each write goes to a random node of region a. Make several, so that both of its nodes learn of the rejection.
	for range 4 {
		s.a.setDescription(s.key, "old")
	}
	// Imitate region a's other node, while the replication request of the write below is in flight. Make another write
	// in region a, and then send region b a request that carries the newer log position.
	s.meanwhile = func() {
		s.meanwhile = nil
		s.a.OK(t, "CreateUser", params{"UserName": "local", "Local": "true"})
		theirs := s.b.pairRecord()
		position := read(s.a, func(v *store.View) ([]byte, error) { return v.Position(), nil })
		s.must(s.a.forge(&storepb.PairRequest{State: theirs.State, Generation: theirs.Generation, AsOf: position}))
	}
	wantPending(t, s.a.setKeyPolicy(s.key, s.user), "")
	s.wantCode(apitest.Forbidden, s.b)
}

// Region b rejects all changes to one user. While region a's leader is retrying such a change, the user's access key is
// deleted. The retry is rejected too. Region a must keep the deletion pending, and deliver it once region b accepts
// changes again.
func TestLateRejectionOfAnEarlierChangeLosesNoLaterOne(t *testing.T) {
	s := newPairScene(t, 0)
	s.b.rejectUser(s.user)
	s.a.write("UpdateUser", params{"UserName": s.user.name, "NewComments": "text"})
	s.settle()
	s.advance(time.Minute)
	s.meanwhile = func() {
		request, err := replicate.DecodeRequest(s.sent[len(s.sent)-1].request, apitest.RegionA)
		s.must(err)
		if len(request.Pair.GetChanges()) > 0 { // the leader's retry is on its way
			s.meanwhile = nil
			s.a.OK(t, "DeleteAccessKey", s.accessKey.params())
		}
	}
	s.a.stepPair()
	s.settle()
	s.a.write("UpdateUser", params{"UserName": s.user.name, "NewComments": "more text"})
	s.settle()
	if got := s.a.status().MissingThere.PendingRevocations; got != 1 {
		t.Errorf("status reports %d pending revocations, want that of the access key", got)
	}
	s.rejection = nil
	s.requireReady()
	s.wantCode(protocol.CodeInvalidAccessKeyIdNotFound, s.b)
}

// In a handover, region b replaces region a as the region that manages the keys and users. After region b has agreed to
// it, it rejects a change to a policy from region a. Region a must hand nothing over until that change is accepted.
func TestHandoverWaitsForARejectedChange(t *testing.T) {
	s := newPairScene(t, 0)
	steps := s.a.handoverSteps()
	if !steps[0]() {
		t.Fatal("the taker does not start")
	}
	s.b.rejectPolicy(s.user, "-deny")
	s.a.setDenied(s.user, s.key)
	// Region a would not start the handover if it knew that region b rejects this change. A restart makes it forget
	// that.
	s.a.restart(api.Limits{})
	if !steps[1]() {
		t.Fatal("the giver does not start")
	}
	s.settle()
	if moved := s.a.handover().Moved; moved != 0 {
		t.Errorf("%d objects have moved while the taker lacks a change, want none", moved)
	}
	s.rejection = nil
	s.b.requireHomeOfAll()
	s.wantCode(apitest.Forbidden, s.a, s.b)
}

// Region b has declared region a lost, and taken over its keys. When region a rejoins the pair, it rejects region b's
// changes to one key. Until it accepts them, the rejoin must stay unfinished, and the pair's status must name that key.
func TestRejoinWaitsForARejectedChange(t *testing.T) {
	s := newPairScene(t, 0)
	s.b.takeOver()
	s.a.rejectKey(s.key)
	s.b.rejoin()
	s.settle()
	if got := s.a.pairRecord().State; got != storepb.Pair_RETURNING {
		t.Errorf("the region that lacks a change is %s, want RETURNING", got)
	}
	if got := s.b.status().MissingThere.Examples; len(got) != 1 || got[0].Name != s.key.id {
		t.Errorf("status names %+v, want the key %s", got, s.key.id)
	}
	s.rejection = nil
	s.requireReady()
}

// Three new keys and then a disable are waiting to be replicated, and a request to the partner may carry only one
// change. The disable must be sent first.
func TestRevocationsGoAheadOfABacklog(t *testing.T) {
	s := newPairScene(t, 1)
	s.setCut(true)
	for range 3 {
		s.a.createUntrackedKey(nil)
	}
	s.a.disableKey(s.key)
	s.setCut(false)
	s.a.stepPair()
	s.wantCode(protocol.CodeRejectedDisabled, s.b)
	if got := s.a.status().MissingThere.Pending.Keys; got != 3 {
		t.Errorf("%d keys are pending after the first step, want 3", got)
	}
	s.requireReady()
}

// The partner region's disk is too full to store key material. Disabling and enabling an access key must still take
// effect there. The pair's status must report the regions as connected, and blame the full disk for the missing
// material.
func TestLowDiskInThePartnerBreaksNoLink(t *testing.T) {
	s := newPairScene(t, 1)
	s.b.Proposing = func(c *storepb.Command) {
		s.b.ProposeErr = nil
		if len(c.GetSyncPair().GetReplicas().GetVersions()) > 0 {
			s.b.ProposeErr = &nodeerr.UnavailableError{Reason: "the disk is nearly full"}
		}
	}
	s.setCut(true)
	s.a.write("CreateKeyVersion", params{"KeyId": s.key.id})
	s.a.createUntrackedKey(nil)
	s.setCut(false)
	wantPending(t, s.a.disableAccessKey(s.accessKey), "")
	s.a.enableAccessKey(s.accessKey)
	s.settle()
	s.wantCode("", s.b)
	status := s.a.status()
	if !status.IsConnected() {
		t.Errorf("status reports a broken link: %+v", status)
	}
	if got := status.MissingThere.Examples; len(got) == 0 || !strings.Contains(got[0].Text, "the disk is nearly full") {
		t.Errorf("status names %#v, want the new key and the partner's reason", got)
	}
}
