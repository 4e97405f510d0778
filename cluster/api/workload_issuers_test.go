package api

import (
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/access/oidc"
	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// keyServer publishes an OIDC issuer's signing keys and its discovery document over TLS.
type keyServer struct {
	*httptest.Server
	keys     atomic.Pointer[string] // nil during an outage
	requests atomic.Int32           // counts the requests for the keys
}

func newKeyServer(t *testing.T, keys ...*oidctest.Key) *keyServer {
	s := new(keyServer)
	mux := http.NewServeMux()
	mux.HandleFunc("/keys", func(w http.ResponseWriter, _ *http.Request) {
		s.requests.Add(1)
		if keys := s.keys.Load(); keys != nil {
			fmt.Fprint(w, *keys)
		} else {
			w.WriteHeader(http.StatusBadGateway)
		}
	})
	mux.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":%q}`, s.URL, s.URL+"/keys")
	})
	mux.HandleFunc("/other/.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":%q}`, s.URL, s.URL+"/keys")
	})
	mux.Handle("/moved", http.RedirectHandler("/keys", http.StatusFound))
	s.Server = httptest.NewUnstartedServer(mux)
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	s.publish(oidctest.KeySet(t, keys...))
	return s
}

func (s *keyServer) publish(document string) { s.keys.Store(&document) }

// source returns the API parameters that make a region fetch an issuer's signing keys from this server.
func (s *keyServer) source() []string {
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})
	return []string{"KeysUrl", s.URL + "/keys", "CA", string(ca)}
}

const unusableKey = `{"kty":"RSA","kid":"small","n":"AQAB","e":"AQAB"}`

// withKey adds a JSON Web Key to the JSON of a key set. The set must not be empty.
func withKey(set, key string) string { return strings.Replace(set, "[", "["+key+",", 1) }

// newPolledWorkload returns a workload, and a server that publishes the signing keys of the workload's OIDC issuer. The
// region polls that server for the keys.
func (h *harness) newPolledWorkload(t *testing.T) (*workloadClient, *keyServer) {
	w := h.newWorkload(t, podSubject)
	server := newKeyServer(t, w.key)
	h.ok(t, "UpdateIssuer", w.named(server.source()...))
	return w, server
}

func TestCreateIssuerRejectsBadInput(t *testing.T) {
	h := newHarness(t, Limits{})
	key := oidctest.NewKey(t, "first")
	server := newKeyServer(t, key)
	uploaded := issuerParams("cluster", "Keys", oidctest.KeySet(t, key))
	polled := issuerParams("cluster", server.source()...)
	discovered := with(polled, "KeysUrl", "-", "Discover", "true", "IssuerUrl", server.URL)
	for _, tt := range []struct {
		p      params
		reason string
	}{
		{with(uploaded, "Keys", "-"), "exactly one"},
		{with(uploaded, "Discover", "true"), "exactly one"},
		{with(uploaded, "CA", polled["CA"]), "CA"},
		{with(uploaded, "Keys", `{"keys":[]}`), "no signing key"},
		{with(uploaded, "Keys", `{"keys":[`+unusableKey+`]}`), "has 17 bits"},
		{with(uploaded, "Keys", withKey(uploaded["Keys"], `{"kty":"oct","k":"AA"}`)), "secret key"},
		{with(uploaded, "IssuerName", workload.IssuerIDPrefix+strings.Repeat("A", 20)), "id"},
		{with(uploaded, "IssuerUrl", oidctest.URL+"\n"), "white space"},
		{with(uploaded, "Audiences", "a, b"), "white space"},
		{with(uploaded, "Audiences", strings.Repeat("a,", workload.MaxAudiences)+"a"), "1 to 10"},
		{with(uploaded, "Audiences", "a,https://kubernetes.default.svc.cluster.local"), "default audience"},
		{with(uploaded, "Audiences", oidctest.URL), "default audience"},
		{with(polled, "CA", "-"), "certificate"},
		{with(polled, "CA", "text"), "no PEM certificate"},
		{with(polled, "KeysUrl", strings.Replace(polled["KeysUrl"], "https", "http", 1)), "https"},
		{with(polled, "KeysUrl", server.URL+"/moved"), "302"},
		{with(polled, "KeysUrl", server.URL+"/absent"), "404"},
		{with(discovered, "IssuerUrl", server.URL+"/other"), "issuer"},
	} {
		says(t, h.fails(t, protocol.CodeInvalidParameter, "CreateIssuer", tt.p), tt.reason)
	}
	says(t, h.ok(t, "ListIssuers", nil), `"Issuer":[]`)
	says(t, h.ok(t, "CreateIssuer", discovered), `"KeyId":["first"]`)
	h.fails(t, protocol.CodeEntityAlreadyExistsIssuer, "CreateIssuer", uploaded)

	// A published key set may have at most MaxDocumentBytes.
	padded := func(size int) string { return uploaded["Keys"] + strings.Repeat(" ", size-len(uploaded["Keys"])) }
	server.publish(padded(oidc.MaxDocumentBytes))
	h.ok(t, "UpdateIssuer", with(polled, "Issuer", "cluster"))
	server.publish(padded(oidc.MaxDocumentBytes + 1))
	h.fails(t, protocol.CodeInvalidParameter, "UpdateIssuer", with(polled, "Issuer", "cluster"))
}

// The size limit for an issuer's CA certificates counts bytes, not characters. The test's value includes a two-byte
// character. So the value that is one byte too long would still pass a limit on characters.
func TestIssuersCAIsLimitedInBytes(t *testing.T) {
	h := newHarness(t, Limits{})
	p := issuerParams("cluster", newKeyServer(t, oidctest.NewKey(t, "first")).source()...)
	longest := p["CA"] + "é"
	longest += strings.Repeat("x", workload.MaxCABytes-len(longest))
	h.rejectsParam(t, "CA", "it must be PEM certificates for KeysUrl or Discover", "CreateIssuer", with(p, "CA", longest+"x"))
	h.ok(t, "CreateIssuer", with(p, "CA", longest))
}

func TestRemovedIssuersDoNotCountTowardsTheLimit(t *testing.T) {
	h := newHarness(t, Limits{})
	key := oidctest.NewKey(t, "first")
	var last string
	for range workload.MaxIssuers {
		last = h.addIssuer(t, key)
	}
	another := issuerParams("another", "Keys", oidctest.KeySet(t, key))
	h.fails(t, protocol.CodeRejectedLimitExceeded, "CreateIssuer", another)
	h.ok(t, "DeleteIssuer", params{"Issuer": last})
	h.fails(t, protocol.CodeEntityNotExistIssuer, "DeleteIssuer", params{"Issuer": last})
	h.ok(t, "CreateIssuer", another)
}

func TestPollWritesOnlyChangesAndKeepsTheLastGoodKeys(t *testing.T) {
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, podSubject)
	server := newKeyServer(t, w.key)
	h.ok(t, "UpdateIssuer", w.named(server.source()...))
	// poll fetches the issuer's keys. The server must then report one problem that contains wantProblem, or no problem
	// if wantProblem is empty.
	poll := func(wantProblem string) {
		t.Helper()
		h.server.issuers.poller.Poll(t.Context(), true)
		problems := h.server.IssuerProblems()
		if wantProblem == "" && len(problems) > 0 ||
			wantProblem != "" && (len(problems) != 1 || !strings.Contains(problems[0].Error, wantProblem)) {
			t.Errorf("the problems are %v, want %q", problems, wantProblem)
		}
	}

	// Unchanged keys, an outage and an invalid document cause no write. The stored key keeps working.
	before := h.Applied()
	poll("")
	server.keys.Store(nil)
	poll("502")
	server.publish(`{"error":"try later"}`)
	poll("not a JSON Web Key Set")
	w.newSession(t)
	if h.Applied() != before {
		t.Error("a poll without new keys has written to the log")
	}

	// A newly published key replaces the stored one.
	w.key = oidctest.NewKey(t, "second")
	server.publish(oidctest.KeySet(t, w.key))
	poll("")
	w.newSession(t)
	says(t, h.ok(t, "ListIssuers", nil), `"KeyId":["second"]`)

	// During an outage of the key server, the region reports a problem. Uploading the keys with UpdateIssuer makes the
	// region stop polling that server, and must clear the problem.
	server.keys.Store(nil)
	poll("502")
	h.ok(t, "UpdateIssuer", w.named("Keys", oidctest.KeySet(t, w.key)))
	if problems := h.server.IssuerProblems(); len(problems) > 0 {
		t.Errorf("uploaded keys have the problems %v", problems)
	}
}

// An issuer replaces its signing key with two: a good one, and an RSA key that is too small. The region must accept the
// good key, drop the old one, and report the small one as skipped.
func TestUnusableIssuerKeyIsReportedAndDoesNotBlockARotation(t *testing.T) {
	h := newHarness(t, Limits{})
	w, server := h.newPolledWorkload(t)
	withdrawn := w.token(t)
	w.key = oidctest.NewKey(t, "second")
	published := withKey(oidctest.KeySet(t, w.key), unusableKey)
	server.publish(published)
	h.server.issuers.poller.Poll(t.Context(), true)
	problems := h.server.IssuerProblems()
	if len(problems) != 1 || !strings.Contains(problems[0].Error, "small") || h.server.issuers.countFailing() != 0 {
		t.Errorf("the problems are %v, want only the skipped key", problems)
	}
	w.newSession(t)
	w.exchange(t, exchangeDenied, withdrawn)
	for _, source := range [][]string{server.source(), {"Keys", published}} {
		says(t, h.ok(t, "UpdateIssuer", w.named(source...)), `"KeyId":["second"]`, `"SkippedKey":["key 1`)
	}
}

// An issuer publishes a key set that is empty, or has only an unusable key. Both regions must drop its earlier keys,
// report a failure, and deny its tokens. A restore from an older backup must not bring the keys back.
func TestSetWithoutAUsableKeyWithdrawsAllKeysInThePairAndAfterARestore(t *testing.T) {
	for _, document := range []string{`{"keys":[]}`, `{"keys":[` + unusableKey + `]}`} {
		p := newPairedWorld(t, 0)
		w, server := p.a.newPolledWorkload(t)
		p.requireReady()
		backup := p.a.backUp()
		server.publish(document)
		p.a.server.issuers.poller.Poll(t.Context(), true)
		p.requireReady()
		wantNoKey := func(h *harness) {
			t.Helper()
			says(t, h.ok(t, "ListIssuers", nil), `"KeyId":[]`)
			if h.server.issuers.countFailing() != 1 {
				t.Errorf("the problems are %v, want one failure", h.server.IssuerProblems())
			}
		}
		wantNoKey(p.a.harness)
		wantNoKey(p.b.harness)
		w.exchange(t, exchangeDenied, w.token(t))
		w.in(p.b.harness).exchange(t, exchangeDenied, w.token(t))
		p.a.fails(t, protocol.CodeInvalidParameter, "UpdateIssuer", w.named(server.source()...))
		p.a.restore(backup, true)
		wantNoKey(p.a.harness)
	}
}

// An issuer replaces its signing key, and a token signed with the new key arrives before the region's next regular poll
// for keys. The region must fetch the issuer's keys once, and accept the token. Each case has three key ids (kid): that
// of the old key, that of the new key, and the one in the token. "" means that there is no id.
func TestTokenWithANewKeyWorksAtTheFirstTry(t *testing.T) {
	h := newHarness(t, Limits{})
	for _, ids := range []struct{ old, published, inToken string }{
		{"a", "b", "b"}, {"a", "a", "a"}, {"", "", ""}, {"a", "b", ""}, {"", "", "b"},
	} {
		w, server := h.newPolledWorkload(t)
		server.publish(oidctest.KeySet(t, oidctest.NewKey(t, ids.old)))
		h.ok(t, "UpdateIssuer", w.named(server.source()...))
		w.key = oidctest.NewKey(t, ids.published)
		server.publish(oidctest.KeySet(t, w.key))
		w.key.ID = ids.inToken
		before := server.requests.Load()
		// A token whose subject is not trusted must not make the region fetch the keys.
		w.exchange(t, exchangeDenied, w.as(otherSubject).token(t))
		w.newSession(t)
		if polls := server.requests.Load() - before; polls != 1 {
			t.Errorf("%+v: got %d polls, want 1", ids, polls)
		}
	}
}

// A user trusts two issuers that have the same URL (the claim iss) and audience. Only the second publishes a new
// signing key. A token signed with that key must work at the first try.
func TestUnknownSigningKeyPollsEveryIssuerThatMatchesTheToken(t *testing.T) {
	h := newHarness(t, Limits{})
	w, _ := h.newPolledWorkload(t)
	twin, server := h.newPolledWorkload(t)
	h.ok(t, "AddUserTrust", w.named("Issuer", twin.issuer))
	w.key = oidctest.NewKey(t, "second")
	server.publish(oidctest.KeySet(t, w.key))
	w.newSession(t)
}

// While the issuer's key server is down, the region cannot tell whether an unknown signing key is new or forged. Such a
// token gets a temporary error, and tokens signed with a known key still work.
func TestUnknownKeyIsATemporaryErrorWhileTheIssuerIsDown(t *testing.T) {
	h := newHarness(t, Limits{})
	w, server := h.newPolledWorkload(t)
	server.keys.Store(nil)
	token := oidctest.NewKey(t, "second").Sign(t, oidctest.Claims(podSubject, h.clock.now()))
	w.exchange(t, protocol.CodeServiceUnavailableTemporary, token)
	w.newSession(t)
}

// Region a (f.lost) polls an issuer for its signing keys. The issuer replaces its key, and a token signed with the new
// one arrives in region b (f.partner). Region b must ask region a to fetch the keys once, and accept the token at the
// first try.
func TestTokenWithANewKeyWorksAtTheFirstTryInThePartner(t *testing.T) {
	f := newFailoverFixture(t)
	w, server := f.lost.newPolledWorkload(t)
	w.key = oidctest.NewKey(t, "second")
	server.publish(oidctest.KeySet(t, w.key))
	before := server.requests.Load()

	// Region b must not ask region a to fetch the issuer's keys until it knows region a's feature level. Region a might
	// run a release that is too old to understand such a request.
	if polled, err := f.partner.server.replication.service.RequestPoll(t.Context(), w.issuer); polled || err != nil {
		t.Errorf("a request for a poll returns %t, %v before the partner's feature level is known", polled, err)
	}
	for _, m := range f.lost.takeMessages() {
		if request, err := replicate.DecodeRequest(m.body, regionB); err != nil || request.PollIssuer != "" {
			t.Errorf("a partner of an unknown feature level was sent %v (%v)", request, err)
		}
	}

	// By reading the pair's status, region b learns region a's feature level. It may now ask region a to fetch the
	// issuer's keys.
	f.partner.pairStatus(t)
	w.in(f.partner.harness).newSession(t)
	if polls := server.requests.Load() - before; polls != 1 {
		t.Errorf("got %d polls, want 1", polls)
	}
}

// A token signed with an unknown key can make a region fetch the OIDC issuer's keys again. Here those keys have not
// changed, so the token must be denied, and neither region may write to its Raft log.
func TestForgedTokenCausesNoWriteInEitherRegionOfAPair(t *testing.T) {
	f := newFailoverFixture(t)
	w, _ := f.lost.newPolledWorkload(t)
	f.partner.pairStatus(t)
	forged := oidctest.NewKey(t, "forged").Sign(t, oidctest.Claims(podSubject, f.partner.clock.now()))
	before := f.lost.index + f.partner.index
	w.in(f.partner.harness).exchange(t, exchangeDenied, forged)
	if written := f.lost.index + f.partner.index - before; written != 0 {
		t.Errorf("the regions have written %d commands", written)
	}
}

// The URL of an issuer's signing keys is set in region a, so region a polls that URL and its partner, region b, does
// not. Region b polls it only while it cannot reach region a, or after it has declared region a lost and taken over.
func TestOnlyTheRegionThatSetTheURLPollsWhileItIsReachable(t *testing.T) {
	p := newPairedWorld(t, 0)
	w := p.a.newWorkload(t, podSubject)
	server := newKeyServer(t, w.key)
	p.a.ok(t, "UpdateIssuer", w.named(server.source()...))
	rotate := func(id string) {
		w.key = oidctest.NewKey(t, id)
		server.publish(oidctest.KeySet(t, w.key))
	}
	rotate("second")
	before := server.requests.Load()
	p.b.server.issuers.poller.Poll(t.Context(), true)
	if server.requests.Load() != before {
		t.Error("the partner has polled")
	}
	p.a.server.issuers.poller.Poll(t.Context(), true)
	p.requireReady()
	w.in(p.b.harness).newSession(t)

	p.setCut(true)
	p.settle()
	rotate("third")
	p.b.server.issuers.poller.Poll(t.Context(), true)
	w.in(p.b.harness).newSession(t)

	p.b.takeOver()
	rotate("fourth")
	p.b.server.issuers.poller.Poll(t.Context(), true)
	w.in(p.b.harness).newSession(t)
}

func TestIssuerNeedsAValidNameClaim(t *testing.T) {
	h := newHarness(t, Limits{})
	p := issuerParams("shop", "Keys", oidctest.KeySet(t, oidctest.NewKey(t, "first")))
	reason := fmt.Sprintf("it must have 1 to %d bytes of printable text, without spaces and =", workload.MaxClaimNameBytes)
	for _, claim := range []string{"e mail", "email=a"} {
		h.rejectsParam(t, "NameClaim", reason, "CreateIssuer", with(p, "NameClaim", claim))
	}
	h.ok(t, "CreateIssuer", with(p, "NameClaim", "email"))
}

// An attacker changes an issuer's audience through a Raft command, without a valid MAC. UpdateIssuer must reject that
// issuer. An update computes a new MAC over the whole record, which would make the altered audience valid.
func TestIssuerThatWasAlteredWithoutTheKeyringCannotBeUpdated(t *testing.T) {
	h := newHarness(t, Limits{})
	key := oidctest.NewKey(t, "first")
	update := params{"Issuer": h.addIssuer(t, key), "Keys": oidctest.KeySet(t, key)}
	h.ok(t, "UpdateIssuer", update)

	var altered *storepb.Issuer
	err := h.view(func(v *store.View) error {
		issuers, err := v.Issuers()
		if err == nil {
			altered = proto.CloneOf(issuers[0])
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	altered.Audiences = []string{"another-service"}
	h.mustPropose(t, &storepb.Command{Body: &storepb.Command_SetIssuer{SetIssuer: &storepb.SetIssuer{Issuer: altered}}})
	h.rejectsParam(t, "Issuer", "its record was altered without the keyring: remove it, and add it again",
		"UpdateIssuer", update)
}
