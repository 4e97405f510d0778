package api

import (
	"slices"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
)

const noPermission = protocol.CodeForbiddenNoPermission

// grant returns the parameters of SetUserGrant for the workload's user. A grant gives a user's OIDC sessions a power
// that is otherwise reserved for root: "operate" covers takeovers and forced rotations, and "administer" covers
// creating credentials.
func (w *workloadClient) grant(name, isGranted string) params {
	return params{"UserName": w.user, "Grant": name, "Granted": isGranted}
}

func wantGrants(t *testing.T, user string, want []string, regions ...*simRegion) {
	t.Helper()
	for _, r := range regions {
		var got []string
		for _, g := range r.storedUser(user).Grants {
			got = append(got, g.Name())
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: the user has the grants %v, want %v", r.id, got, want)
		}
	}
}

// Forcing a rotation is reserved for root. Root can give that power to a user's OIDC sessions with the grant "operate".
// The grant "administer" does not give it, and the same user's access keys never have it.
func TestOperateGrantAllowsSessionsButNotAccessKeysToForceARotation(t *testing.T) {
	h := newHarness(t, Limits{})
	ada := h.newPerson(t)
	session := ada.newSession(t)
	force := params{"KeyId": h.newKey(t), "Force": "true"}
	says(t, session.fails(t, noPermission, "CreateKeyVersion", force), "the grant operate")
	h.ok(t, "SetUserGrant", ada.grant("administer", "true"))
	session.fails(t, noPermission, "CreateKeyVersion", force)
	h.ok(t, "SetUserGrant", ada.grant("operate", "true"))
	session.ok(t, "CreateKeyVersion", force)
	withKey := h.signingWith(h.ok(t, "CreateAccessKey", ada.named()), ada.user)
	withKey.fails(t, noPermission, "CreateKeyVersion", force)

	// Root withdraws the grant "operate" after a request has been authorized, but before the request's write is
	// applied. The request must fail.
	h.proposing = func(*storepb.Command) {
		h.proposing = nil
		h.ok(t, "SetUserGrant", ada.grant("operate", "false"))
	}
	session.fails(t, noPermission, "CreateKeyVersion", force)
}

// signingWith returns a harness that signs with the access key in a response of CreateAccessKey.
func (h *harness) signingWith(created reply, user string) *harness {
	s := h.root()
	s.user = user
	s.accessKey = created.text("AccessKey.AccessKeyId")
	s.secret = created.text("AccessKey.AccessKeySecret")
	return s
}

// The grants "operate" and "administer" open some of root's actions to a user's OIDC sessions, but the user's policy
// must still allow those actions. This user may only encrypt, so its session is denied in spite of both grants.
func TestGrantsDoNotReplacePermissions(t *testing.T) {
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, podSubject)
	w.may(t, allow("kms:Encrypt", "*"))
	h.ok(t, "SetUserGrant", w.grant("operate", "true"))
	h.ok(t, "SetUserGrant", w.grant("administer", "true"))
	session := w.newSession(t)
	session.fails(t, noPermission, "CreateKeyVersion", params{"KeyId": h.newKey(t), "Force": "true"})
	session.fails(t, protocol.CodeNoPermission, "CreateAccessKey", w.named())

	// A grant, which is an extra right for OIDC sessions, can be given only to a user that exists and has an OIDC login.
	withoutTrust := h.newUser(t).named("Grant", "operate", "Granted", "true")
	h.fails(t, protocol.CodeEntityNotExistUserTrust, "SetUserGrant", withoutTrust)
	h.fails(t, protocol.CodeEntityNotExistUser, "SetUserGrant", with(w.grant("operate", "true"), "UserName", "absent"))
}

// The grant "administer" lets a user's OIDC sessions create access keys and OIDC logins ("trusts"). Even so, only root
// can pass a grant on. Neither such a session nor an access key that it has created can call SetUserGrant, or let
// another person sign in as a user that has a grant.
func TestOnlyRootPassesOnAGrant(t *testing.T) {
	h := newHarness(t, Limits{})
	ada := h.newPerson(t)
	session := ada.newSession(t)
	app := h.newUser(t)
	appTrust := ada.named("UserName", app.user)
	h.ok(t, "SetUserGrant", ada.grant("operate", "true"))
	says(t, session.fails(t, protocol.CodeInvalidParameter, "CreateAccessKey", app.named()), "the grant administer")
	session.fails(t, protocol.CodeInvalidParameter, "AddUserTrust", appTrust)
	h.ok(t, "SetUserGrant", ada.grant("administer", "true"))
	session.ok(t, "AddUserTrust", appTrust)
	admin := h.signingWith(session.ok(t, "CreateAccessKey", ada.named()), ada.user)
	for _, caller := range []*harness{session, admin} {
		caller.fails(t, noPermission, "SetUserGrant", with(ada.grant("operate", "true"), "UserName", app.user))
		caller.fails(t, noPermission, "AddUserTrust", ada.named("Subject", "eve"))
	}
}

// An OIDC session has a policy that allows everything, and both of the extra rights that root can grant ("operate" and
// "administer"). It still cannot call DeleteIssuer or UnlockPeople, which only root may call. The test also checks the
// exact list of actions that the right "operate" opens.
func TestGrantsReachNoOtherActionOfRoot(t *testing.T) {
	h := newHarness(t, Limits{})
	ada := h.newPerson(t)
	h.ok(t, "SetUserGrant", ada.grant("operate", "true"))
	h.ok(t, "SetUserGrant", ada.grant("administer", "true"))
	session := ada.newSession(t)
	session.fails(t, noPermission, "DeleteIssuer", ada.named())
	session.fails(t, noPermission, "UnlockPeople", ada.named("People", people("eve")))
	var granted []string
	isForOperators := func(p protocol.Permission) bool { return protocol.IsOperatorPermission(p.Action) }
	for _, a := range protocol.Actions() {
		if slices.ContainsFunc(a.Permissions, isForOperators) {
			granted = append(granted, a.Name)
		}
	}
	if want := []string{"TakeOverRegion", "HandOverRegion", "ListDeletedKeys"}; !slices.Equal(granted, want) {
		t.Errorf("the grant operate covers %v, want %v", granted, want)
	}
}

// A takeover lets a region act alone after its partner is lost. Only root may order one, or an OIDC session whose user
// has the grant "operate". Once region a has given one of its users that grant, the user's session can order the
// takeover in region b, and keeps working there afterwards. Region b cannot itself give a grant to a user from
// region a.
func TestSessionWithTheOperateGrantCanTakeOverInThePartner(t *testing.T) {
	p := newPairedWorld(t, 0)
	ada := p.a.newPerson(t)
	session := ada.newSession(t).signingIn(p.b.harness)
	lost := params{"Region": p.a.id}
	session.fails(t, noPermission, "TakeOverRegion", lost)
	p.a.ok(t, "SetUserGrant", ada.grant("operate", "true"))
	p.b.fails(t, rejectedReplication, "SetUserGrant", ada.grant("administer", "true"))
	p.setCut(true)
	session.ok(t, "TakeOverRegion", lost)
	p.settle()
	p.advance(time.Second)
	session.ok(t, "CreateKey", nil)
}

// "meridian takeover" makes two reads: DescribePair, and ListReplicatedKeys with SkipPaired. An OIDC session whose user
// was granted the right "operate" may make exactly those two, even if the user has no policy.
func TestGrantCoversTheReadsOfATakeover(t *testing.T) {
	s := newPairScene(t, 0)
	s.addThirdRegion()
	s.a.addReplica(s.key)
	ada := s.a.newPerson(t)
	user := params{"UserName": ada.user}
	for _, name := range s.a.ok(t, "ListPoliciesForUser", user).list("Policies", "Policy", "PolicyName") {
		s.a.ok(t, "DetachPolicyFromUser", with(user, "PolicyName", name, "PolicyType", "Custom"))
	}
	session := ada.newSession(t).signingIn(s.b.harness)
	remaining := params{"SkipPaired": "true"}
	session.fails(t, noPermission, "DescribePair", nil)
	session.fails(t, noPermission, "ListReplicatedKeys", remaining)

	s.a.ok(t, "SetUserGrant", ada.grant("operate", "true"))
	session.ok(t, "DescribePair", nil)
	got := session.ok(t, "ListReplicatedKeys", remaining).list("Keys", "Key", "KeyId")
	if !slices.Equal(got, []string{s.key.id}) {
		t.Errorf("the session sees the keys %v, want %s", got, s.key.id)
	}
	session.fails(t, noPermission, "ListReplicatedKeys", nil)
	session.fails(t, noPermission, "ListReplicatedKeys", with(remaining, "Live", "true"))
	session.fails(t, noPermission, "UpdatePrimaryRegion", params{"KeyId": s.key.id, "Region": s.b.id})
}

// A grant is an extra right of a user's OIDC sessions, and is replicated to the partner region. If a grant is withdrawn
// while the link between the regions is cut, the response says that a revocation has not yet reached the partner. The
// withdrawal arrives there once the link is back.
func TestWithdrawalOfAGrantIsARevocation(t *testing.T) {
	p := newPairedWorld(t, 0)
	ada := p.a.newPerson(t)
	p.a.ok(t, "SetUserGrant", ada.grant("operate", "true"))
	p.a.ok(t, "SetUserGrant", ada.grant("administer", "true"))
	wantGrants(t, ada.user, []string{"operate", "administer"}, p.a, p.b)
	p.setCut(true)
	wantPending(t, p.a.ok(t, "SetUserGrant", ada.grant("administer", "false")), p.b.id+protocol.PendingRevocation)
	p.setCut(false)
	p.requireReady()
	wantGrants(t, ada.user, []string{"operate"}, p.a, p.b)
}

// A grant is an extra right of a user's OIDC sessions, such as "operate". While region a is cut off, it withdraws one
// grant from a user and adds another, and its partner takes over from it. After region a has rejoined the pair, the
// user has neither grant, even if region a was restored from an older backup. A second user keeps its grant.
func TestReturningRegionWithdrawsGrantsButGivesNone(t *testing.T) {
	for _, isRestored := range []bool{false, true} {
		p := newPairedWorld(t, 0)
		ada := p.a.newPerson(t)
		bystander := p.a.newPerson(t)
		p.a.ok(t, "SetUserGrant", ada.grant("operate", "true"))
		p.a.ok(t, "SetUserGrant", bystander.grant("operate", "true"))
		backup := p.a.backUp()
		p.setCut(true)
		p.a.ok(t, "SetUserGrant", ada.grant("operate", "false"))
		p.a.ok(t, "SetUserGrant", ada.grant("administer", "true"))
		p.b.takeOver()
		if isRestored {
			p.a.restore(backup, true)
			wantGrants(t, ada.user, nil, p.a)
		}
		p.setCut(false)
		p.b.rejoin()
		p.requireReady()
		wantGrants(t, ada.user, nil, p.a, p.b)
		wantGrants(t, bystander.user, []string{"operate"}, p.a, p.b)
	}
}

// An export leaves out two things. One is the record of which OIDC session created an access key. The other is the grant
// "administer", so the user's sessions cannot create access keys in the destination.
func TestExportCarriesNoGrantAndNoCreator(t *testing.T) {
	j := &userTransfer{here: newHarness(t, Limits{}), there: newHarnessOf(t, Limits{}, farRegion, farAccount)}
	j.key = j.here.pin(t, j.there)
	w := j.here.newWorkload(t, podSubject)
	w.may(t, allow("*", "*"))
	j.here.ok(t, "SetUserGrant", w.grant("administer", "true"))
	w.newSession(t).ok(t, "CreateAccessKey", w.named())
	j.carryWorkload(t, w)
	err := j.there.ReadWith(t.Context(), node.ReadOptions{}, func(v *store.View) error {
		u, err := v.User(w.user)
		for _, k := range u.GetAccessKeys() {
			if k.CreatedBy != nil {
				t.Errorf("the imported access key %s has the creator %v, want none", k.Id, k.CreatedBy)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	w.in(j.there).newSession(t).fails(t, protocol.CodeInvalidParameter, "CreateAccessKey", w.named())
}
