package pairs_test

import (
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

// pairScene is a simulated pair of regions that are in sync. Region a has created one key, and one user who may use
// that key. As their creator, region a is their "home" region: the one that may change them.
type pairScene struct {
	*pairWorld
	key       *simKey
	user      *simUser
	accessKey *simAccessKey
}

// newPairScene returns a pair in sync, in which region a manages one key, and one user who may encrypt with it.
// maxChanges limits the number of changes in one replication request; 0 keeps the default limit.
func newPairScene(t *testing.T, maxChanges int) *pairScene {
	s := &pairScene{pairWorld: newPairedWorld(t, maxChanges)}
	s.key = s.a.createKey(false)
	s.a.encrypt(s.key)
	s.user = s.a.createUser(s.key)
	s.accessKey = s.accessKeys[0]
	s.requireReady()
	s.wantCode("", s.a, s.b)
	return s
}

// wantCode requires that the scene's user gets this error code from Encrypt in each region. An empty code means
// success.
func (s *pairScene) wantCode(want string, regions ...*simRegion) {
	s.t.Helper()
	for _, r := range regions {
		if got := r.decide(simCall{s.accessKey, s.key}); got != want {
			s.t.Fatalf("%s responds %q, want %q", r.ID, got, want)
		}
	}
}

// wantProblem runs the regions' background replication for a simulated minute. Exactly one change must then have failed
// to replicate to the given region. Both regions must report that problem, with the given text.
func (w *pairWorld) wantProblem(in *simRegion, text string) {
	w.t.Helper()
	w.settle()
	for _, missing := range []protocol.PairBacklog{in.status().MissingHere, in.other().status().MissingThere} {
		if missing.Problems != 1 || !strings.Contains(missing.Examples[0].Text, text) {
			w.t.Fatalf("status reports %#v, want one problem with %q", missing.Examples, text)
		}
	}
}

// wantPending requires that a write has succeeded, and that the response header HeaderPending has the expected value.
// That header names the regions that the write has not reached yet.
func wantPending(t *testing.T, r apitest.Reply, want string) {
	t.Helper()
	if got := r.Header.Get(protocol.HeaderPending); r.Code != "" || got != want {
		t.Errorf("got %s with the pending header %q, want success with %q", r.Raw, got, want)
	}
}

// While the link between the paired regions works, a write returns only after it has reached the other region. While
// the link is cut, a write still succeeds. A header in its response then names the region that lacks the write, and
// says whether the write is a revocation. Once that region is known to be unreachable, writes no longer try to contact
// it.
func TestPairedWriteDeliversItselfOrSaysThatItIsPending(t *testing.T) {
	s := newPairScene(t, 0)

	// The link works, so nothing is pending.
	wantPending(t, s.a.disableKey(s.key), "")
	s.wantCode(protocol.CodeRejectedDisabled, s.b)
	wantPending(t, s.a.enableKey(s.key), "")

	// The link is cut. Creating an alias is an ordinary change, and disabling a user is a revocation.
	s.setCut(true)
	wantPending(t, s.a.write("CreateAlias", params{"KeyId": s.key.id, "AliasName": "alias/one"}), apitest.RegionB)
	wantPending(t, s.b.disableUser(s.user), apitest.RegionA+protocol.PendingRevocation)
	s.settle()
	status := s.b.status()
	revoked := []protocol.PairObject{{Kind: protocol.PairUser, Name: s.user.name}}
	if !status.Unreachable || !slices.Equal(status.MissingThere.Revoked, revoked) {
		t.Errorf("status is %+v, want an unreachable partner that lacks the user's revocation", status)
	}

	// The link is back, but region a has not noticed yet. It must not try to send the next write to its partner.
	s.setCut(false)
	sent := len(s.sent)
	wantPending(t, s.a.disableKey(s.key), apitest.RegionB+protocol.PendingRevocation)
	if len(s.sent) != sent {
		t.Error("a write has waited for a partner that is known to be away")
	}

	// A cancelled deletion revokes nothing, although it leaves the key disabled.
	s.a.OK(t, "ScheduleKeyDeletion", params{"KeyId": s.key.id, "PendingWindowInDays": "7"})
	wantPending(t, s.a.write(protocol.ActionKeepKeyDisabled, params{"KeyId": s.key.id}), apitest.RegionB)
	s.requireReady()
}

// Region b declares its partner lost, and takes over the partner's keys. From then on, region b does not send its
// writes to the partner, and its responses do not report them as awaiting replication.
func TestNoWriteIsPendingAfterATakeover(t *testing.T) {
	s := newPairScene(t, 0)
	s.setCut(true)
	s.b.takeOver()
	s.setCut(false)
	sent := len(s.sent)
	wantPending(t, s.b.write("CreateAlias", params{"KeyId": s.key.id, "AliasName": "alias/one"}), "")
	wantPending(t, s.b.disableKey(s.key), "")
	if len(s.sent) != sent {
		t.Error("a write has waited for a partner that was declared lost")
	}
}

// While the link between the regions is cut, a key's policy is changed to deny a user. Until that change is replicated,
// both regions must report it as a pending revocation. They must not report the pair as ready meanwhile, which each
// call of the method status checks.
func TestStatusIsNotReadyWhileChangesArePending(t *testing.T) {
	s := newPairScene(t, 0)
	s.setCut(true)
	s.a.setKeyPolicy(s.key, s.user)
	s.setCut(false)
	for _, missing := range []protocol.PairBacklog{s.a.status().MissingThere, s.b.status().MissingHere} {
		if missing.Pending != (protocol.PairCounts{Keys: 1}) || missing.PendingRevocations != 1 {
			t.Errorf("status reports %+v, want one pending revocation of a key", missing)
		}
	}
	s.requireReady()
	s.wantCode(apitest.Forbidden, s.a, s.b)
}

// Region a manages a key and a user: it is their "home" region. Its partner, region b, may disable the key, the user
// and the user's access key. Region b rejects any other change to them, with an error that names the home region.
func TestOnlyRevocationsAreAcceptedOutsideTheHome(t *testing.T) {
	s := newPairScene(t, 0)
	key := params{"KeyId": s.key.id}
	s.succeeds(s.b.disableKey(s.key))
	s.succeeds(s.b.disableUser(s.user))
	s.succeeds(s.b.disableAccessKey(s.accessKey))
	for _, r := range []apitest.Reply{
		s.b.enableKey(s.key),
		s.b.deleteKey(s.key),
		s.b.setKeyPolicy(s.key),
		s.b.write("UpdateKeyDescription", apitest.With(key, "Description", "text")),
		s.b.write("CreateAlias", apitest.With(key, "AliasName", "alias/one")),
		s.b.enableUser(s.user),
		s.b.enableAccessKey(s.accessKey),
		s.b.deleteAccessKey(s.accessKey),
		s.b.setAllowed(s.user),
		s.b.attachDeny(s.user, false),
		s.b.write("CreateAccessKey", params{"UserName": s.user.name}),
	} {
		if r.Code != apitest.RejectedReplication || !strings.Contains(r.Message(), "its home region is "+apitest.RegionA) {
			t.Errorf("got %s, want a rejection that names the home", r.Raw)
		}
	}
	s.requireReady()
}

// If one region enables an object while the other disables it, the disable wins. At the start, a key and a user are
// disabled. While the link is cut, region a enables both, and region b disables the key and the user's access key. Once
// the link is back, the key and the access key must each stay disabled until region a enables it again.
func TestEnableLiftsOnlyTheRevocationsThatItHasSeen(t *testing.T) {
	s := newPairScene(t, 0)
	s.a.disableKey(s.key)
	s.a.disableUser(s.user)
	s.setCut(true)
	s.b.disableKey(s.key)
	s.b.disableAccessKey(s.accessKey)
	s.a.enableKey(s.key)
	s.a.enableUser(s.user)
	s.wantCode("", s.a)
	s.setCut(false)
	s.requireReady()
	s.wantCode(protocol.CodeForbiddenAccessKey, s.a, s.b)
	s.a.enableAccessKey(s.accessKey)
	s.wantCode(protocol.CodeRejectedDisabled, s.a, s.b)
	s.a.enableKey(s.key)
	s.wantCode("", s.a, s.b)
}

// While the link between the regions is cut, a user gets a policy that denies a key, and then one that allows it. The
// two policies reach region b in separate requests, the Allow first. Until region b has both, it must respond to that
// user with a temporary error.
func TestAllowIsNeverInForceBeforeAnEarlierDeny(t *testing.T) {
	s := newPairScene(t, 1) // one change per replication request
	s.a.setAllowed(s.user)
	s.requireReady()
	s.setCut(true)
	s.a.setDenied(s.user, s.key)
	s.a.setAllowed(s.user, s.key)
	s.a.setDenied(s.user, s.key) // Writing the Deny again moves it behind the Allow in the replication queue.
	s.setCut(false)
	s.a.stepPair()
	s.wantCode(protocol.CodeServiceUnavailableTemporary, s.b)
	if status := s.b.status(); !slices.Equal(status.HeldUsers, []string{s.user.name}) {
		t.Errorf("status is %+v, want it to name the user that waits", status)
	}
	s.requireReady()
	s.wantCode(apitest.Forbidden, s.a, s.b)
}

// A new access key must never work with a KMS key that its user had already lost. While the link between the regions is
// cut, the KMS key is disabled or gets a policy that denies the user. The user then gets a new access key.
//
// The two changes reach region b in separate requests. A disable arrives before the access key, but a key policy
// arrives after it. Between the two requests, calls with the new access key must get a temporary error.
func TestAccessKeyIsNeverInForceBeforeAnEarlierRevocationOfAKey(t *testing.T) {
	for _, c := range []struct {
		name   string
		revoke func(*pairScene)
		// The error codes for the user's old access key: between the two replication requests, and after both.
		during, after string
	}{
		{"key policy", func(s *pairScene) { s.a.setKeyPolicy(s.key, s.user) }, "", apitest.Forbidden},
		{
			"disable, which goes ahead", func(s *pairScene) { s.a.disableKey(s.key) },
			protocol.CodeRejectedDisabled, protocol.CodeRejectedDisabled,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newPairScene(t, 1)
			s.setCut(true)
			c.revoke(s)
			s.a.createAccessKey(s.user)
			s.setCut(false)
			s.a.stepPair()
			s.wantCode(c.during, s.b)
			s.accessKey = s.accessKeys[1]
			s.wantCode(protocol.CodeServiceUnavailableTemporary, s.b)
			s.requireReady()
			s.wantCode(c.after, s.a, s.b)
		})
	}
}

// A user loses its permissions and its access key. All earlier replication requests are then delivered again. After
// each one, the regions must still agree, and still enforce both revocations.
func TestReplayedRequestsOfThePartnerChangeNothing(t *testing.T) {
	s := newPairScene(t, 1)
	s.a.setAllowed(s.user)
	s.a.deleteAccessKey(s.accessKey)
	s.requireReady()
	for _, m := range slices.Clone(s.sent) {
		_, err := s.deliver(m)
		s.must(err)
		s.checkReady()
	}
}

// While the link between the regions is cut, a key rotation cannot finish: Encrypt keeps using the old version, because
// the partner region could not decrypt with the new one. Once the partner is declared lost (a takeover), the rotation
// succeeds, and Encrypt uses the new version.
func TestRotationWaitsForThePartnerUntilTakeover(t *testing.T) {
	s := newPairScene(t, 0)
	key := params{"KeyId": s.key.id}
	s.setCut(true)
	if r := s.a.write("CreateKeyVersion", key); r.Code != apitest.ReplicationPending {
		t.Errorf("got %s, want a pending rotation", r.Raw)
	}
	s.a.encrypt(s.key)
	s.a.takeOver()
	s.succeeds(s.a.write("CreateKeyVersion", key))
	s.a.encrypt(s.key)
	if c := s.key.ciphertexts; c[0].version != c[1].version || c[1].version == c[2].version {
		t.Errorf("the ciphertexts are %v, want a new version only in the last one", c)
	}
}

// Region a manages a key (it is the key's "home"), and so decides when the key is deleted. Its partner, region b, never
// deletes its copy just because the waiting period has ended.
func TestFollowerDeletesKeyOnlyWhenItsHomeHas(t *testing.T) {
	s := newPairScene(t, 0)

	// Region a cancels a deletion while the link is cut. Region b must keep its copy when the waiting period ends.
	s.a.deleteKey(s.key)
	s.settle()
	s.setCut(true)
	s.a.reviveKey(s.key, "CancelKeyDeletion", nil)
	s.skipDays()
	s.setCut(false)
	s.requireReady()
	s.wantCode("", s.a, s.b)

	// A second deletion, which is not cancelled, removes the key in both regions.
	s.a.deleteKey(s.key)
	s.settle()
	s.skipDays()
	s.requireReady()
	s.wantCode(protocol.CodeForbiddenKeyNotFound, s.a, s.b)

	// Only region a, which manages the key, can undelete it. The key comes back disabled.
	key := params{"KeyId": s.key.id}
	s.b.FailsSaying(t, apitest.RejectedReplication, "its home region is "+apitest.RegionA, protocol.ActionUndeleteKey, key)
	s.succeeds(s.a.write(protocol.ActionUndeleteKey, key))
	s.requireReady()
	s.wantCode(protocol.CodeRejectedDisabled, s.a, s.b)
	s.a.enableKey(s.key)
	s.wantCode("", s.a, s.b)
}

// Region b schedules the deletion of its own copy of a key. Region a then schedules the key's deletion in both regions,
// and cancels that. The copy in region b is still pending deletion. The pair's status must report this as a problem
// until region b cancels its own deletion too.
func TestCopyThatOutlastsACancelledDeletionIsReported(t *testing.T) {
	s := newPairScene(t, 0)
	key := params{"KeyId": s.key.id}
	s.b.OK(t, "ScheduleKeyDeletion", params{"KeyId": s.key.id, "PendingWindowInDays": "7", "Scope": "region"})
	s.a.deleteKey(s.key)
	s.requireReady() // No problem is reported yet, because the key is pending deletion in both regions.
	s.a.OK(t, protocol.ActionKeepKeyDisabled, key)
	s.wantProblem(s.b, "is pending deletion in "+s.b.ID)
	s.b.OK(t, "CancelKeyDeletion", params{"KeyId": s.key.id, "Scope": "region"})
	s.requireReady()
}

// The regions end their pairing. Both still serve the key and the user, but removing the user's permission in region b
// no longer affects region a. Once they are paired again (a rejoin), that removal applies in both.
func TestUnpairLeavesEachRegionItsCopies(t *testing.T) {
	s := newPairScene(t, 0)
	s.succeeds(s.b.changePair(protocol.ActionUnpairRegion))
	s.settle()
	if state := s.a.pairRecord().State; state != storepb.Pair_ENDED {
		t.Errorf("the partner is %s, want it to have ended the pair", state)
	}
	s.wantCode("", s.a, s.b)
	s.succeeds(s.b.setAllowed(s.user))
	s.settle()
	s.wantCode("", s.a)
	s.wantCode(apitest.Forbidden, s.b)

	s.a.rejoin()
	s.requireReady()
	s.wantCode(apitest.Forbidden, s.a, s.b)
}

// Region b has reached its limit of keys, so it cannot store a new key from region a, and the pair's status reports
// that. Disabling an existing key still takes effect in region b. The new key arrives once the limit is raised.
func TestFullRegionReportsMissingKeysAndStillAppliesRevocations(t *testing.T) {
	s := newPairScene(t, 0)
	s.b.restart(api.Limits{Keys: 1})
	reply := s.a.write("CreateKey", nil)
	wantPending(t, reply, apitest.RegionB)
	s.wantProblem(s.b, "raise limits.keys")
	wantPending(t, s.a.disableKey(s.key), "")
	s.wantCode(protocol.CodeRejectedDisabled, s.b)
	s.b.restart(api.Limits{Keys: 2})
	s.requireReady()
	s.b.OK(t, "DescribeKey", params{"KeyId": reply.Text("KeyMetadata.KeyId")})
}

// Both regions create a user named "app" while the link is cut. Afterwards each keeps its own user, and reports the
// conflict. Renaming one of the users makes the pair ready again.
func TestLaterNameConflictOverwritesNothing(t *testing.T) {
	w := newPairedWorld(t, 0)
	name := params{"UserName": "app"}
	ids := map[*simRegion]string{}
	w.setCut(true)
	for _, r := range w.regions() {
		ids[r] = r.write("CreateUser", name).Text("User.UserId")
	}
	w.setCut(false)
	for _, r := range w.regions() {
		w.wantProblem(r, "has another user of that name")
		if got := r.OK(t, "GetUser", name).Text("User.UserId"); got != ids[r] {
			t.Errorf("the user in %s is %s, want %s", r.ID, got, ids[r])
		}
	}
	w.succeeds(w.a.write("UpdateUser", apitest.With(name, "NewUserName", "other")))
	w.requireReady()
}

// When a policy is replicated, its ARNs are rewritten to name the partner region. That is impossible for an ARN with
// the region pattern "cn-hang*", which a Deny of kms:Decrypt uses here. The partner, region b, then fails closed: it
// denies the user even Encrypt, until the policy is replaced.
func TestPolicyWithoutEquivalentDeniesEverythingInThePartner(t *testing.T) {
	s := newPairScene(t, 0)
	s.a.setPolicy(effect{}, s.user.name+"-deny", apitest.Document(apitest.Deny("kms:Decrypt", "acs:kms:cn-hang*:*:key/*")))
	s.wantProblem(s.b, "has no equivalent")
	s.wantCode("", s.a)
	s.wantCode(apitest.Forbidden, s.b)
	s.a.setDenied(s.user)
	s.requireReady()
	s.wantCode("", s.a, s.b)
}

// Region b creates a key and a user with Local=true, so neither is replicated to region a. A user from region a cannot
// use that key in region b, even with kms:* on "*". The user's policy has to name the key.
func TestLocalObjectsAreNeitherReplicatedNorMatchedByThePartnersWildcards(t *testing.T) {
	s := newPairScene(t, 0)
	local := &simKey{id: s.b.write("CreateKey", params{"Local": "true"}).Text("KeyMetadata.KeyId")}
	s.succeeds(s.b.write("CreateUser", params{"UserName": "local", "Local": "true"}))
	s.a.setPolicy(effect{}, s.user.name+"-allow", apitest.Document(apitest.Allow("kms:*", "*")))
	s.requireReady()
	if counts := s.b.status().Local; counts != (protocol.PairCounts{Keys: 1, Users: 1}) {
		t.Errorf("status counts %+v as local, want one key and one user", counts)
	}
	s.a.Fails(t, protocol.CodeForbiddenKeyNotFound, "DescribeKey", params{"KeyId": local.id})
	s.a.Fails(t, protocol.CodeEntityNotExistUser, "GetUser", params{"UserName": "local"})
	if code := s.b.decide(simCall{s.accessKey, local}); code != apitest.Forbidden {
		t.Errorf("a wildcard gets %q for a local key, want a denial", code)
	}
	s.a.setAllowed(s.user, local)
	if code := s.b.decide(simCall{s.accessKey, local}); code != "" {
		t.Errorf("a statement that names the local key gets %q, want success", code)
	}
}
