package api

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/access"
	"meridian/cluster/access/oidc"
	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/pair"
	"meridian/store/replica"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// These names have characters that are newer than Unicode 15, which the API rejects in new input. Release 0.7.0 accepts
// them if it is built with Go 1.27, so they may be stored already. The helpers below store them as such a build does.
const (
	newerName      = "王\U0002EBF0\uA7CB"
	newerLowerCase = "王\U0002EBF0\u0264"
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
	r.mustPropose(r.w.t, &storepb.Command{Body: &storepb.Command_SyncPair{SyncPair: sync}})
}

func (r *simRegion) onlyIssuer() *storepb.Issuer { return read(r, (*store.View).Issuers)[0] }

// plantLockOut stores a lock-out in both regions. It bars a person from signing in through the test's OIDC issuer.
func (w *pairWorld) plantLockOut(person string) {
	l := &storepb.LockOut{
		IssuerId:    w.a.onlyIssuer().Id,
		Person:      person,
		Revocations: pair.Revoke(nil, replica.Env{Region: w.a.id, Now: w.a.now().UnixMilli()}),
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
		w.must(oidc.SetMACs(r.testRegion, issuer))
		item := &storepb.PairItem{Kind: storepb.PairItem_ISSUER, Name: []byte(issuer.Id)}
		r.plant(&storepb.PairChange{Item: item, Issuer: issuer})
	}
}

// plantTrust bypasses the API to store a trust: a rule that lets OIDC tokens with this subject and these claims sign in
// as the given user. The name in newerName is recorded as the rule's creator.
func (r *simRegion) plantTrust(user, subject string, claims ...string) {
	u := read(r, func(v *store.View) (*storepb.User, error) { return v.User(user) })
	t := &storepb.Trust{IssuerId: r.onlyIssuer().Id, Subject: subject, Claims: claims, MaxSessionSeconds: 3600}
	id, secret := access.NewTrustSecret(t)
	wrapped, err := r.Wrap(crypto.AccessKeyBinding(r.id, u.Id, id), secret)
	r.w.must(err)
	creator := &storepb.Person{IssuerId: t.IssuerId, Subject: adaSubject, Name: newerName}
	u.AccessKeys = append(u.AccessKeys, &storepb.AccessKey{Id: id, Wrapped: wrapped, Trust: t, CreatedBy: creator})
	set := &storepb.SetUser{Name: user, User: u, Revision: u.Revision}
	r.mustPropose(r.w.t, &storepb.Command{Body: &storepb.Command_SetUser{SetUser: set}})
}

// The API rejects a new person's name, OIDC subject, claim or tag if it has a character that is newer than Unicode 15.
func TestNewTextIsLimitedToUnicode15(t *testing.T) {
	h := newHarness(t, Limits{})
	ada := h.newPerson(t)
	key := h.ok(t, "CreateKey", nil).text("KeyMetadata.KeyId")
	// U+0264 is accepted because it is in Unicode 15, although its capital letter, U+A7CB, is newer.
	h.ok(t, "LockOutPeople", ada.about("\u0264"))
	for _, test := range []struct {
		name   string
		action string
		params params
	}{
		{"lock-out", "LockOutPeople", ada.about(newerName)},
		{"newer capital of a stored name", "UnlockPeople", ada.about("\uA7CB")},
		{"subject", "AddUserTrust", ada.named("Subject", newerName)},
		{"claim", "AddUserTrust", ada.requiring(`["groups=` + newerName + `"]`)},
		{"exception", "RemoveUserTrust", ada.named("Subject", newerName+"-2")},
		{"name claim", "CreateIssuer", issuerParams("other", "Keys", oidctest.KeySet(t, ada.key), "NameClaim", newerName)},
		{"tag key", "TagResource", params{"KeyId": key, "Tags": `[{"TagKey":"` + newerName + `"}]`}},
		{"tag value", "TagResource", params{"KeyId": key, "Tags": `[{"TagKey":"a","TagValue":"` + newerName + `"}]`}},
	} {
		t.Run(test.name, func(t *testing.T) {
			says(t, h.fails(t, protocol.CodeInvalidParameter, test.action, test.params), "Unicode 15.0")
		})
	}
}

// LockOutPeople, which bars people from signing in, rejects names with characters newer than Unicode 15. A person with
// such a name could never be barred, and so must not be able to sign in.
func TestPersonWhoCannotBeLockedOutCannotSignIn(t *testing.T) {
	ada := newHarness(t, Limits{}).newPerson(t)
	ada.exchange(t, exchangeDenied, ada.asPerson(newerName, adaEmail, "admins").token(t))
	ada.exchange(t, exchangeDenied, ada.asPerson(adaSubject, newerName, "admins").token(t))
}

// The API rejects new tags with characters newer than Unicode 15, so the test inserts one into the Raft command.
func TestStoredTagWithNewerUnicodeCanBeRemoved(t *testing.T) {
	h := newHarness(t, Limits{})
	h.proposing = func(c *storepb.Command) { c.GetCreateKey().Tags = []*storepb.Tag{{Key: newerName}} }
	key := h.ok(t, "CreateKey", nil).text("KeyMetadata.KeyId")
	h.proposing = nil
	says(t, h.ok(t, "ListResourceTags", params{"KeyId": key}), newerName)
	h.ok(t, "UntagResource", params{"KeyId": key, "TagKeys": `["` + newerName + `"]`})
	says(t, h.ok(t, "ListResourceTags", params{"KeyId": key}), `"Tag":[]`)
}

// A lock-out bars a person from signing in. The test stores one for a name with characters newer than Unicode 15.
// Region a is then restored from an older backup, and paired with region b again. Both regions must still deny the
// person, whose token has that name in lower case.
func TestStoredLockOutWithNewerUnicodeSurvivesARestoreAndCanBeLifted(t *testing.T) {
	p := newPairedWorld(t, 0)
	wang := p.a.newPerson(t).asPerson("wang", newerLowerCase, "admins")
	p.requireReady()
	backup := p.a.backUp()
	p.plantLockOut(newerName)
	p.a.restore(backup, true)
	says(t, p.a.ok(t, "ListLockOuts", wang.named()), newerName)
	p.b.rejoin()
	p.requireReady()
	for _, r := range p.regions() {
		wang.in(r.harness).exchange(t, exchangeDenied, wang.token(t))
		p.must(r.store.Check(t.Context()))
	}

	// The API can still unlock this person, and then bar them from signing in again.
	p.a.ok(t, "UnlockPeople", wang.about(newerLowerCase))
	p.advance(2 * time.Second)
	session := wang.in(p.b.harness).newSession(t)
	p.a.ok(t, "LockOutPeople", wang.about(newerName))
	session.wantSession(t, sessionEnded)
	p.requireReady()
}

// A trust is a rule that lets matching OIDC tokens sign in as a user. Region a has two trusts with characters newer
// than Unicode 15: one has them in its subject, and one in a claim. It is then paired with region b. Both trusts must
// work in region b, until region a removes them.
func TestStoredTrustsWithNewerUnicodeAreReplicatedAndCanBeRemoved(t *testing.T) {
	p := newPairWorld(t, 1, 0)
	ada := p.a.newPerson(t)
	p.a.plantTrust(ada.user, newerName)
	p.a.plantTrust(ada.user, "*", "groups="+newerName)
	p.pair()
	p.requireReady()
	says(t, p.b.ok(t, "ListCreatedCredentials", ada.about(newerLowerCase)), `"CreatedBy":"`+newerName)
	p.a.ok(t, "AddUserTrust", ada.named("Subject", newerName, "MaxSessionDuration", "900"))

	for _, test := range []struct {
		person  *workloadClient
		removal params
	}{
		{ada.asPerson(newerName, adaEmail, "guests"), ada.named("Subject", newerName)},
		{ada.asPerson(newerName+"-2", adaEmail, newerName), ada.named("Subject", newerName+"-2")},
		{ada.asPerson(adaSubject, adaEmail, newerName), ada.requiring(`["groups=` + newerName + `"]`)},
	} {
		session := test.person.in(p.b.harness).newSession(t)
		session.wantSession(t, "")
		p.a.ok(t, "RemoveUserTrust", test.removal)
		p.requireReady()
		test.person.in(p.b.harness).exchange(t, exchangeDenied, test.person.token(t))
	}
}

// A stored OIDC issuer is configured to take people's names from a claim whose own name has characters newer than
// Unicode 15. It must still be possible to make a user trust that issuer, to replace the issuer's keys, and to delete
// the issuer. Each change must take effect in the partner region.
func TestIssuerWithNewerUnicodeInItsNameClaimStaysUsable(t *testing.T) {
	p := newPairedWorld(t, 0)
	ada := p.a.newPerson(t)
	p.requireReady()
	p.plantIssuer("newer", newerName)
	ada.issuer = "newer"
	ada.claims = `{"` + newerName + `": "Ada"}`
	ada.key = oidctest.NewKey(t, "second")
	p.a.ok(t, "AddUserTrust", ada.named())
	p.a.ok(t, "UpdateIssuer", ada.named("Keys", oidctest.KeySet(t, ada.key)))
	p.requireReady()
	ada.in(p.b.harness).newSession(t)
	p.a.ok(t, "DeleteIssuer", ada.named())
	ada.in(p.b.harness).exchange(t, exchangeDenied, ada.token(t))
}

// A user is exported to another region. Three of its sign-in settings have characters newer than Unicode 15: a trusted
// OIDC subject, the name of a person who is barred from signing in, and an OIDC issuer. The import must report and skip
// these three. The user also trusts another subject, which must be able to sign in at the destination.
func TestUserImportOmitsEntriesWithNewerUnicode(t *testing.T) {
	p := newPairedWorld(t, 0)
	ada := p.a.newPerson(t)
	p.a.plantTrust(ada.user, newerName)
	p.requireReady()
	p.plantLockOut(newerName)
	p.plantIssuer("newer", newerName)
	p.a.ok(t, "AddUserTrust", ada.named("Issuer", "newer"))
	far := &userTransfer{here: p.a.harness, there: newHarnessOf(t, Limits{}, farRegion, farAccount)}
	far.key = far.here.pin(t, far.there)
	far.there.clock.advance(p.a.now().Sub(far.there.now()))

	far.carryWorkload(t, ada, "the lock-out of", "the trust in "+newerName+": it has", "because of its name claim")
	ada.in(far.there).newSession(t)
	ada.in(far.there).exchange(t, exchangeDenied, ada.as(newerName).token(t))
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
		"a newer lock-out":             {func(p *pairWorld) { p.plantLockOut(newerName) }, false},
		"a newer name claim":           {func(p *pairWorld) { p.plantIssuer("newer", newerName) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPairedWorld(t, 0)
			p.a.newPerson(t)
			p.requireReady()
			test.plant(p)
			if got := read(p.a, (*store.View).CanBeReplayed); got != test.want {
				t.Errorf("CanBeReplayed returned %v, want %v", got, test.want)
			}
		})
	}
}
