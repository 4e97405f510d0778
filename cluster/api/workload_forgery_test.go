package api

// An attacker with a node's certificate can propose any Raft command. But the records of OIDC issuers, and of the rules
// that let their tokens sign in (trusts), carry a MAC from the keyring, which the attacker lacks. These tests check
// that no token can sign in through a forged record.

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/access"
	"meridian/cluster/access/oidc"
	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
)

func (r *simRegion) forgeIssuer(change func(*storepb.Issuer)) {
	issuer := read(r, (*store.View).Issuers)[0]
	issuer.KeySet.SetMs++
	change(issuer)
	r.mustPropose(r.w.t, &storepb.Command{Body: &storepb.Command_SetIssuer{SetIssuer: &storepb.SetIssuer{Issuer: issuer}}})
}

func (r *simRegion) storedUser(name string) *storepb.User {
	return proto.CloneOf(read(r, func(v *store.View) (*storepb.User, error) { return v.User(name) }))
}

func (r *simRegion) forgeUser(u *storepb.User) {
	set := &storepb.SetUser{Name: u.Name, Revision: u.Revision, User: u}
	r.mustPropose(r.w.t, &storepb.Command{Body: &storepb.Command_SetUser{SetUser: set}})
}

// An attacker adds a signing key to the record of an OIDC issuer, and copies a genuine key's MAC onto it. Tokens signed
// with the attacker's key must be denied in this region, in the partner region, and in a region that imports the user.
// The genuine key must keep working.
func TestForgedKeyOfAnIssuerWorksInNoRegion(t *testing.T) {
	p := newPairedWorld(t, 0)
	w := p.a.newWorkload(t, podSubject)
	forged := oidctest.NewKey(t, "forged")
	set, err := oidc.ParseKeys([]byte(oidctest.KeySet(t, forged)))
	p.must(err)
	p.a.forgeIssuer(func(issuer *storepb.Issuer) {
		set.Keys[0].Mac = issuer.KeySet.Keys[0].Mac
		issuer.KeySet.Keys = append(issuer.KeySet.Keys, set.Keys[0])
	})
	p.requireReady()
	far := &userTransfer{here: p.a.harness, there: newHarnessOf(t, Limits{}, farRegion, farAccount)}
	far.key = far.here.pin(t, far.there)
	far.carryWorkload(t, w)
	for _, h := range []*harness{p.a.harness, p.b.harness, far.there} {
		w.in(h).exchange(t, exchangeDenied, forged.Sign(t, oidctest.Claims(podSubject, h.clock.now())))
		w.in(h).newSession(t)
	}
}

// An attacker edits the stored record of an OIDC issuer in region a, and changes the URL of its signing keys or adds an
// audience. Region a must not contact the URL, and must report a problem. It must reject the issuer's tokens, and a
// call that updates the issuer's keys. The partner region keeps accepting the tokens.
func TestForgedSettingsOfAnIssuerAreNotUsed(t *testing.T) {
	forged := oidctest.NewKey(t, "forged")
	server := newKeyServer(t, forged)
	for name, change := range map[string]func(*storepb.Issuer){
		"URL": func(issuer *storepb.Issuer) {
			issuer.KeySet.Url = server.source()[1]
			issuer.KeySet.Ca = server.source()[3]
		},
		"audience": func(issuer *storepb.Issuer) { issuer.Audiences = append(issuer.Audiences, "vault") },
	} {
		t.Run(name, func(t *testing.T) {
			p := newPairedWorld(t, 0)
			w := p.a.newWorkload(t, podSubject)
			p.a.forgeIssuer(change)
			p.requireReady()
			p.a.server.issuers.poller.Poll(t.Context(), true)
			if got := server.requests.Load(); got > 0 {
				t.Errorf("the forged URL has got %d requests, want none", got)
			}
			if got := p.a.server.IssuerProblems(); len(got) != 1 {
				t.Errorf("the issuers have the problems %v, want one", got)
			}
			w.exchange(t, exchangeDenied, w.token(t))
			w.in(p.b.harness).newSession(t)
			p.a.fails(t, protocol.CodeInvalidParameter, "UpdateIssuer", w.named("Keys", oidctest.KeySet(t, w.key)))
		})
	}
}

func TestForgedIssuerIsNotExported(t *testing.T) {
	p := newPairedWorld(t, 0)
	w := p.a.newWorkload(t, podSubject)
	keys := p.a.storedUser(w.user).AccessKeys
	trustID := keys[len(keys)-1].Id
	exported := func(v *store.View) (*storepb.Issuer, error) {
		return access.NewUsers(p.a.server.cfg.Backend).TrustedIssuer(v, trustID)
	}
	if read(p.a, exported) == nil {
		t.Fatal("the authentic issuer would not be exported")
	}
	p.a.forgeIssuer(func(issuer *storepb.Issuer) { issuer.Audiences = append(issuer.Audiences, "vault") })
	if issuer := read(p.a, exported); issuer != nil {
		t.Errorf("the forged issuer would be exported: %v", issuer)
	}
}

// An attacker edits two users' records through Raft commands, so that they accept OIDC tokens of another subject. Both
// regions of the pair must deny those tokens, because the edited records lack a valid MAC from the keyring.
func TestForgedTrustAdmitsNoToken(t *testing.T) {
	p := newPairedWorld(t, 0)
	w := p.a.newWorkload(t, podSubject)
	stranger := w.as(otherSubject)

	// The first forgery edits a user's trust rule, which says whose OIDC tokens may sign in as that user. The rule now
	// names the stranger's subject.
	u := p.a.storedUser(w.user)
	u.AccessKeys[0].Trust.Subject = otherSubject
	p.a.forgeUser(u)

	// The second forgery copies that forged rule for accepting OIDC tokens into the record of another user's access
	// key.
	converted := *stranger
	converted.user = p.a.newUser(t).user
	victim := p.a.storedUser(converted.user)
	victim.AccessKeys[0].Trust = u.AccessKeys[0].Trust
	p.a.forgeUser(victim)
	p.requireReady()
	for _, r := range p.regions() {
		stranger.in(r.harness).exchange(t, exchangeDenied, stranger.token(t))
		converted.in(r.harness).exchange(t, exchangeDenied, stranger.token(t))
	}
}
