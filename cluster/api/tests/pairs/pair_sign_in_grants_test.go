package pairs_test

import (
	"slices"
	"testing"
	"time"

	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

func wantGrants(t *testing.T, user string, want []string, regions ...*simRegion) {
	t.Helper()
	for _, r := range regions {
		var got []string
		for _, g := range r.storedUser(user).Grants {
			got = append(got, g.Name())
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: the user has the grants %v, want %v", r.ID, got, want)
		}
	}
}

// A takeover lets a region act alone after its partner is lost. Only root may order one, or an OIDC session whose user
// has the grant "operate". Once region a has given one of its users that grant, the user's session can order the
// takeover in region b, and keeps working there afterwards. Region b cannot itself give a grant to a user from
// region a.
func TestSessionWithTheOperateGrantCanTakeOverInThePartner(t *testing.T) {
	p := newPairedWorld(t, 0)
	ada := p.a.NewPerson(t)
	session := ada.NewSession(t).SigningIn(p.b.Harness)
	lost := params{"Region": p.a.ID}
	session.Fails(t, apitest.NoPermission, "TakeOverRegion", lost)
	p.a.OK(t, "SetUserGrant", ada.Grant("operate", "true"))
	p.b.Fails(t, apitest.RejectedReplication, "SetUserGrant", ada.Grant("administer", "true"))
	p.setCut(true)
	session.OK(t, "TakeOverRegion", lost)
	p.settle()
	p.advance(time.Second)
	session.OK(t, "CreateKey", nil)
}

// "meridian takeover" makes two reads: DescribePair, and ListReplicatedKeys with SkipPaired. An OIDC session whose user
// was granted the right "operate" may make exactly those two, even if the user has no policy.
func TestGrantCoversTheReadsOfATakeover(t *testing.T) {
	s := newPairScene(t, 0)
	s.addThirdRegion()
	s.a.addReplica(s.key)
	ada := s.a.NewPerson(t)
	user := params{"UserName": ada.User}
	for _, name := range s.a.OK(t, "ListPoliciesForUser", user).List("Policies", "Policy", "PolicyName") {
		s.a.OK(t, "DetachPolicyFromUser", apitest.With(user, "PolicyName", name, "PolicyType", "Custom"))
	}
	session := ada.NewSession(t).SigningIn(s.b.Harness)
	remaining := params{"SkipPaired": "true"}
	session.Fails(t, apitest.NoPermission, "DescribePair", nil)
	session.Fails(t, apitest.NoPermission, "ListReplicatedKeys", remaining)

	s.a.OK(t, "SetUserGrant", ada.Grant("operate", "true"))
	session.OK(t, "DescribePair", nil)
	got := session.OK(t, "ListReplicatedKeys", remaining).List("Keys", "Key", "KeyId")
	if !slices.Equal(got, []string{s.key.id}) {
		t.Errorf("the session sees the keys %v, want %s", got, s.key.id)
	}
	session.Fails(t, apitest.NoPermission, "ListReplicatedKeys", nil)
	session.Fails(t, apitest.NoPermission, "ListReplicatedKeys", apitest.With(remaining, "Live", "true"))
	session.Fails(t, apitest.NoPermission, "UpdatePrimaryRegion", params{"KeyId": s.key.id, "Region": s.b.ID})
}

// A grant is an extra right of a user's OIDC sessions, and is replicated to the partner region. If a grant is withdrawn
// while the link between the regions is cut, the response says that a revocation has not yet reached the partner. The
// withdrawal arrives there once the link is back.
func TestWithdrawalOfAGrantIsARevocation(t *testing.T) {
	p := newPairedWorld(t, 0)
	ada := p.a.NewPerson(t)
	p.a.OK(t, "SetUserGrant", ada.Grant("operate", "true"))
	p.a.OK(t, "SetUserGrant", ada.Grant("administer", "true"))
	wantGrants(t, ada.User, []string{"operate", "administer"}, p.a, p.b)
	p.setCut(true)
	wantPending(t, p.a.OK(t, "SetUserGrant", ada.Grant("administer", "false")), p.b.ID+protocol.PendingRevocation)
	p.setCut(false)
	p.requireReady()
	wantGrants(t, ada.User, []string{"operate"}, p.a, p.b)
}

// A grant is an extra right of a user's OIDC sessions, such as "operate". While region a is cut off, it withdraws one
// grant from a user and adds another, and its partner takes over from it. After region a has rejoined the pair, the
// user has neither grant, even if region a was restored from an older backup. A second user keeps its grant.
func TestReturningRegionWithdrawsGrantsButGivesNone(t *testing.T) {
	for _, isRestored := range []bool{false, true} {
		p := newPairedWorld(t, 0)
		ada := p.a.NewPerson(t)
		bystander := p.a.NewPerson(t)
		p.a.OK(t, "SetUserGrant", ada.Grant("operate", "true"))
		p.a.OK(t, "SetUserGrant", bystander.Grant("operate", "true"))
		backup := p.a.backUp()
		p.setCut(true)
		p.a.OK(t, "SetUserGrant", ada.Grant("operate", "false"))
		p.a.OK(t, "SetUserGrant", ada.Grant("administer", "true"))
		p.b.takeOver()
		if isRestored {
			p.a.restore(backup, true)
			wantGrants(t, ada.User, nil, p.a)
		}
		p.setCut(false)
		p.b.rejoin()
		p.requireReady()
		wantGrants(t, ada.User, nil, p.a, p.b)
		wantGrants(t, bystander.User, []string{"operate"}, p.a, p.b)
	}
}
