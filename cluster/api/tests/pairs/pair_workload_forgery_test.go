package pairs_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/access"
	"meridian/cluster/access/oidc"
	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
)

func (r *simRegion) forgeIssuer(change func(*storepb.Issuer)) {
	issuer := read(r, (*store.View).Issuers)[0]
	issuer.KeySet.SetMs++
	change(issuer)
	r.MustPropose(r.w.t, &storepb.Command{Body: &storepb.Command_SetIssuer{SetIssuer: &storepb.SetIssuer{Issuer: issuer}}})
}

func (r *simRegion) storedUser(name string) *storepb.User {
	return proto.CloneOf(read(r, func(v *store.View) (*storepb.User, error) { return v.User(name) }))
}

func (r *simRegion) forgeUser(u *storepb.User) {
	set := &storepb.SetUser{Name: u.Name, Revision: u.Revision, User: u}
	r.MustPropose(r.w.t, &storepb.Command{Body: &storepb.Command_SetUser{SetUser: set}})
}

// An attacker adds a signing key to the record of an OIDC issuer, and copies a genuine key's MAC onto it. Tokens signed
// with the attacker's key must be denied in this region, in the partner region, and in a region that imports the user.
// The genuine key must keep working.
func TestForgedKeyOfAnIssuerWorksInNoRegion(t *testing.T) {
	p := newPairedWorld(t, 0)
	w := p.a.NewWorkload(t, apitest.PodSubject)
	forged := oidctest.NewKey(t, "forged")
	set, err := oidc.ParseKeys([]byte(oidctest.KeySet(t, forged)))
	p.must(err)
	p.a.forgeIssuer(func(issuer *storepb.Issuer) {
		set.Keys[0].Mac = issuer.KeySet.Keys[0].Mac
		issuer.KeySet.Keys = append(issuer.KeySet.Keys, set.Keys[0])
	})
	p.requireReady()
	far := &apitest.UserTransfer{Here: p.a.Harness,
		There: apitest.NewHarnessOf(t, api.Limits{}, apitest.FarRegion, apitest.FarAccount)}
	far.Key = far.Here.Pin(t, far.There)
	far.CarryWorkload(t, w)
	for _, h := range []*apitest.Harness{p.a.Harness, p.b.Harness, far.There} {
		w.In(h).Exchange(t, apitest.ExchangeDenied, forged.Sign(t, oidctest.Claims(apitest.PodSubject, h.Clock.Now())))
		w.In(h).NewSession(t)
	}
}

// An attacker edits the stored record of an OIDC issuer in region a, and changes the URL of its signing keys or adds an
// audience. Region a must not contact the URL, and must report a problem. It must reject the issuer's tokens, and a
// call that updates the issuer's keys. The partner region keeps accepting the tokens.
func TestForgedSettingsOfAnIssuerAreNotUsed(t *testing.T) {
	forged := oidctest.NewKey(t, "forged")
	server := apitest.NewKeyServer(t, forged)
	for name, change := range map[string]func(*storepb.Issuer){
		"URL": func(issuer *storepb.Issuer) {
			issuer.KeySet.Url = server.Source()[1]
			issuer.KeySet.Ca = server.Source()[3]
		},
		"audience": func(issuer *storepb.Issuer) { issuer.Audiences = append(issuer.Audiences, "vault") },
	} {
		t.Run(name, func(t *testing.T) {
			p := newPairedWorld(t, 0)
			w := p.a.NewWorkload(t, apitest.PodSubject)
			p.a.forgeIssuer(change)
			p.requireReady()
			p.a.Server.Parts().Poller.Poll(t.Context(), true)
			if got := server.Requests.Load(); got > 0 {
				t.Errorf("the forged URL has got %d requests, want none", got)
			}
			if got := p.a.Server.IssuerProblems(); len(got) != 1 {
				t.Errorf("the issuers have the problems %v, want one", got)
			}
			w.Exchange(t, apitest.ExchangeDenied, w.Token(t))
			w.In(p.b.Harness).NewSession(t)
			p.a.Fails(t, protocol.CodeInvalidParameter, "UpdateIssuer", w.Named("Keys", oidctest.KeySet(t, w.Key)))
		})
	}
}

func TestForgedIssuerIsNotExported(t *testing.T) {
	p := newPairedWorld(t, 0)
	w := p.a.NewWorkload(t, apitest.PodSubject)
	keys := p.a.storedUser(w.User).AccessKeys
	trustID := keys[len(keys)-1].Id
	exported := func(v *store.View) (*storepb.Issuer, error) {
		return access.NewUsers(p.a.Server.Parts().Config.Backend).TrustedIssuer(v, trustID)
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
	w := p.a.NewWorkload(t, apitest.PodSubject)
	stranger := w.As(apitest.OtherSubject)

	// The first forgery edits a user's trust rule, which says whose OIDC tokens may sign in as that user. The rule now
	// names the stranger's subject.
	u := p.a.storedUser(w.User)
	u.AccessKeys[0].Trust.Subject = apitest.OtherSubject
	p.a.forgeUser(u)

	// The second forgery copies that forged rule for accepting OIDC tokens into the record of another user's access
	// key.
	converted := *stranger
	converted.User = p.a.NewUser(t).User
	victim := p.a.storedUser(converted.User)
	victim.AccessKeys[0].Trust = u.AccessKeys[0].Trust
	p.a.forgeUser(victim)
	p.requireReady()
	for _, r := range p.regions() {
		stranger.In(r.Harness).Exchange(t, apitest.ExchangeDenied, stranger.Token(t))
		converted.In(r.Harness).Exchange(t, apitest.ExchangeDenied, stranger.Token(t))
	}
}
