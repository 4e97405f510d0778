package pairs_test

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/access"
	"meridian/cluster/access/oidc"
	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/pair"
	"meridian/store/replica"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// plant stores an object as if the partner region had replicated it. That bypasses the API's validation.
func (r *simRegion) plant(change *storepb.PairChange) {
	p := r.pairRecord()
	sync := &storepb.SyncPair{
		Replicas: &storepb.SyncReplicas{From: p.Partner},
		Request: &storepb.PairRequest{
			State: p.State, Generation: p.Generation, AsOf: p.ReceivedAsOf, Complete: true,
			Changes: []*storepb.PairChange{change},
		},
	}
	r.MustPropose(r.w.t, &storepb.Command{Body: &storepb.Command_SyncPair{SyncPair: sync}})
}

func (r *simRegion) onlyIssuer() *storepb.Issuer { return read(r, (*store.View).Issuers)[0] }

// plantLockOut stores a lock-out in both regions. It bars a person from signing in through the test's OIDC issuer.
func (w *pairWorld) plantLockOut(person string) {
	l := &storepb.LockOut{
		IssuerId:    w.a.onlyIssuer().Id,
		Person:      person,
		Revocations: pair.Revoke(nil, replica.Env{Region: w.a.ID, Now: w.a.Now().UnixMilli()}),
	}
	item := &storepb.PairItem{Kind: storepb.PairItem_LOCK_OUT, Name: []byte(workload.LockOutID(l.IssuerId, person))}
	for _, r := range w.regions() {
		r.plant(&storepb.PairChange{Item: item, LockOut: l})
	}
}

// plantIssuer stores a copy of the test's OIDC issuer under another name. nameClaim is the claim from which the copy
// takes a person's name.
func (w *pairWorld) plantIssuer(name, nameClaim string) {
	for _, r := range w.regions() {
		issuer := proto.CloneOf(r.onlyIssuer())
		issuer.Id = workload.IssuerIDPrefix + strings.Repeat("A", 20)
		issuer.Name = name
		issuer.NameClaim = nameClaim
		w.must(oidc.SetMACs(r.Region, issuer))
		item := &storepb.PairItem{Kind: storepb.PairItem_ISSUER, Name: []byte(issuer.Id)}
		r.plant(&storepb.PairChange{Item: item, Issuer: issuer})
	}
}

// plantTrust bypasses the API to store a trust: a rule that lets OIDC tokens with this subject and these claims sign in
// as the given user. The name in NewerName is recorded as the rule's creator.
func (r *simRegion) plantTrust(user, subject string, claims ...string) {
	u := read(r, func(v *store.View) (*storepb.User, error) { return v.User(user) })
	t := &storepb.Trust{IssuerId: r.onlyIssuer().Id, Subject: subject, Claims: claims, MaxSessionSeconds: 3600}
	id, secret := access.NewTrustSecret(t)
	wrapped, err := r.Wrap(crypto.AccessKeyBinding(r.ID, u.Id, id), secret)
	r.w.must(err)
	creator := &storepb.Person{IssuerId: t.IssuerId, Subject: apitest.AdaSubject, Name: apitest.NewerName}
	u.AccessKeys = append(u.AccessKeys, &storepb.AccessKey{Id: id, Wrapped: wrapped, Trust: t, CreatedBy: creator})
	set := &storepb.SetUser{Name: user, User: u, Revision: u.Revision}
	r.MustPropose(r.w.t, &storepb.Command{Body: &storepb.Command_SetUser{SetUser: set}})
}

// A lock-out bars a person from signing in. The test stores one for a name with characters newer than Unicode 15.
// Region a is then restored from an older backup, and paired with region b again. Both regions must still deny the
// person, whose token has that name in lower case.
func TestStoredLockOutWithNewerUnicodeSurvivesARestoreAndCanBeLifted(t *testing.T) {
	p := newPairedWorld(t, 0)
	wang := p.a.NewPerson(t).AsPerson("wang", apitest.NewerLowerCase, "admins")
	p.requireReady()
	backup := p.a.backUp()
	p.plantLockOut(apitest.NewerName)
	p.a.restore(backup, true)
	apitest.Says(t, p.a.OK(t, "ListLockOuts", wang.Named()), apitest.NewerName)
	p.b.rejoin()
	p.requireReady()
	for _, r := range p.regions() {
		wang.In(r.Harness).Exchange(t, apitest.ExchangeDenied, wang.Token(t))
		p.must(r.Store.Check(t.Context()))
	}

	// The API can still unlock this person, and then bar them from signing in again.
	p.a.OK(t, "UnlockPeople", wang.About(apitest.NewerLowerCase))
	p.advance(2 * time.Second)
	session := wang.In(p.b.Harness).NewSession(t)
	p.a.OK(t, "LockOutPeople", wang.About(apitest.NewerName))
	session.WantSession(t, apitest.SessionEnded)
	p.requireReady()
}

// A trust is a rule that lets matching OIDC tokens sign in as a user. Region a has two trusts with characters newer
// than Unicode 15: one has them in its subject, and one in a claim. It is then paired with region b. Both trusts must
// work in region b, until region a removes them.
func TestStoredTrustsWithNewerUnicodeAreReplicatedAndCanBeRemoved(t *testing.T) {
	p := newPairWorld(t, 1, 0)
	ada := p.a.NewPerson(t)
	p.a.plantTrust(ada.User, apitest.NewerName)
	p.a.plantTrust(ada.User, "*", "groups="+apitest.NewerName)
	p.pair()
	p.requireReady()
	apitest.Says(t, p.b.OK(t, "ListCreatedCredentials", ada.About(apitest.NewerLowerCase)),
		`"CreatedBy":"`+apitest.NewerName)
	p.a.OK(t, "AddUserTrust", ada.Named("Subject", apitest.NewerName, "MaxSessionDuration", "900"))

	for _, test := range []struct {
		person  *apitest.WorkloadClient
		removal params
	}{
		{ada.AsPerson(apitest.NewerName, apitest.AdaEmail, "guests"), ada.Named("Subject", apitest.NewerName)},
		{ada.AsPerson(apitest.NewerName+"-2", apitest.AdaEmail, apitest.NewerName),
			ada.Named("Subject", apitest.NewerName+"-2")},
		{ada.AsPerson(apitest.AdaSubject, apitest.AdaEmail, apitest.NewerName),
			ada.Requiring(`["groups=` + apitest.NewerName + `"]`)},
	} {
		session := test.person.In(p.b.Harness).NewSession(t)
		session.WantSession(t, "")
		p.a.OK(t, "RemoveUserTrust", test.removal)
		p.requireReady()
		test.person.In(p.b.Harness).Exchange(t, apitest.ExchangeDenied, test.person.Token(t))
	}
}

// A stored OIDC issuer is configured to take people's names from a claim whose own name has characters newer than
// Unicode 15. It must still be possible to make a user trust that issuer, to replace the issuer's keys, and to delete
// the issuer. Each change must take effect in the partner region.
func TestIssuerWithNewerUnicodeInItsNameClaimStaysUsable(t *testing.T) {
	p := newPairedWorld(t, 0)
	ada := p.a.NewPerson(t)
	p.requireReady()
	p.plantIssuer("newer", apitest.NewerName)
	ada.Issuer = "newer"
	ada.Claims = `{"` + apitest.NewerName + `": "Ada"}`
	ada.Key = oidctest.NewKey(t, "second")
	p.a.OK(t, "AddUserTrust", ada.Named())
	p.a.OK(t, "UpdateIssuer", ada.Named("Keys", oidctest.KeySet(t, ada.Key)))
	p.requireReady()
	ada.In(p.b.Harness).NewSession(t)
	p.a.OK(t, "DeleteIssuer", ada.Named())
	ada.In(p.b.Harness).Exchange(t, apitest.ExchangeDenied, ada.Token(t))
}

// A user is exported to another region. Three of its sign-in settings have characters newer than Unicode 15: a trusted
// OIDC subject, the name of a person who is barred from signing in, and an OIDC issuer. The import must report and skip
// these three. The user also trusts another subject, which must be able to sign in at the destination.
func TestUserImportOmitsEntriesWithNewerUnicode(t *testing.T) {
	p := newPairedWorld(t, 0)
	ada := p.a.NewPerson(t)
	p.a.plantTrust(ada.User, apitest.NewerName)
	p.requireReady()
	p.plantLockOut(apitest.NewerName)
	p.plantIssuer("newer", apitest.NewerName)
	p.a.OK(t, "AddUserTrust", ada.Named("Issuer", "newer"))
	far := &apitest.UserTransfer{Here: p.a.Harness,
		There: apitest.NewHarnessOf(t, api.Limits{}, apitest.FarRegion, apitest.FarAccount)}
	far.Key = far.Here.Pin(t, far.There)
	far.There.Clock.Advance(p.a.Now().Sub(far.There.Now()))

	far.CarryWorkload(t, ada, "the lock-out of", "the trust in "+apitest.NewerName+": it has", "because of its name claim")
	ada.In(far.There).NewSession(t)
	ada.In(far.There).Exchange(t, apitest.ExchangeDenied, ada.As(apitest.NewerName).Token(t))
}

// The state may already have characters newer than Unicode 15, in an OIDC issuer or in the name of a person who is
// barred from signing in (a lock-out). The current build rejects Raft commands with such characters, so replaying the
// Raft log would not recreate that record. CanBeReplayed must therefore report false.
func TestStateWithNewerUnicodeCannotBeReplayed(t *testing.T) {
	for name, test := range map[string]struct {
		plant func(*pairWorld)
		want  bool
	}{
		"a lock-out within Unicode 15": {func(p *pairWorld) { p.plantLockOut("王") }, true},
		"a newer lock-out":             {func(p *pairWorld) { p.plantLockOut(apitest.NewerName) }, false},
		"a newer name claim":           {func(p *pairWorld) { p.plantIssuer("newer", apitest.NewerName) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPairedWorld(t, 0)
			p.a.NewPerson(t)
			p.requireReady()
			test.plant(p)
			if got := read(p.a, (*store.View).CanBeReplayed); got != test.want {
				t.Errorf("CanBeReplayed returned %v, want %v", got, test.want)
			}
		})
	}
}
