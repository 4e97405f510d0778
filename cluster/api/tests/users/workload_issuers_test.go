package users_test

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/access/oidc"
	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// withKey adds a JSON Web Key to the JSON of a key set. The set must not be empty.
func withKey(set, key string) string { return strings.Replace(set, "[", "["+key+",", 1) }

func TestCreateIssuerRejectsBadInput(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := oidctest.NewKey(t, "first")
	server := apitest.NewKeyServer(t, key)
	uploaded := apitest.IssuerParams("cluster", "Keys", oidctest.KeySet(t, key))
	polled := apitest.IssuerParams("cluster", server.Source()...)
	discovered := apitest.With(polled, "KeysUrl", "-", "Discover", "true", "IssuerUrl", server.URL)
	for _, tt := range []struct {
		p      params
		reason string
	}{
		{apitest.With(uploaded, "Keys", "-"), "exactly one"},
		{apitest.With(uploaded, "Discover", "true"), "exactly one"},
		{apitest.With(uploaded, "CA", polled["CA"]), "CA"},
		{apitest.With(uploaded, "Keys", `{"keys":[]}`), "no signing key"},
		{apitest.With(uploaded, "Keys", `{"keys":[`+apitest.UnusableKey+`]}`), "has 17 bits"},
		{apitest.With(uploaded, "Keys", withKey(uploaded["Keys"], `{"kty":"oct","k":"AA"}`)), "secret key"},
		{apitest.With(uploaded, "IssuerName", workload.IssuerIDPrefix+strings.Repeat("A", 20)), "id"},
		{apitest.With(uploaded, "IssuerUrl", oidctest.URL+"\n"), "white space"},
		{apitest.With(uploaded, "Audiences", "a, b"), "white space"},
		{apitest.With(uploaded, "Audiences", strings.Repeat("a,", workload.MaxAudiences)+"a"), "1 to 10"},
		{apitest.With(uploaded, "Audiences", "a,https://kubernetes.default.svc.cluster.local"), "default audience"},
		{apitest.With(uploaded, "Audiences", oidctest.URL), "default audience"},
		{apitest.With(polled, "CA", "-"), "certificate"},
		{apitest.With(polled, "CA", "text"), "no PEM certificate"},
		{apitest.With(polled, "KeysUrl", strings.Replace(polled["KeysUrl"], "https", "http", 1)), "https"},
		{apitest.With(polled, "KeysUrl", server.URL+"/moved"), "302"},
		{apitest.With(polled, "KeysUrl", server.URL+"/absent"), "404"},
		{apitest.With(discovered, "IssuerUrl", server.URL+"/other"), "issuer"},
	} {
		apitest.Says(t, h.Fails(t, protocol.CodeInvalidParameter, "CreateIssuer", tt.p), tt.reason)
	}
	apitest.Says(t, h.OK(t, "ListIssuers", nil), `"Issuer":[]`)
	apitest.Says(t, h.OK(t, "CreateIssuer", discovered), `"KeyId":["first"]`)
	h.Fails(t, protocol.CodeEntityAlreadyExistsIssuer, "CreateIssuer", uploaded)

	// A published key set may have at most MaxDocumentBytes.
	padded := func(size int) string { return uploaded["Keys"] + strings.Repeat(" ", size-len(uploaded["Keys"])) }
	server.Publish(padded(oidc.MaxDocumentBytes))
	h.OK(t, "UpdateIssuer", apitest.With(polled, "Issuer", "cluster"))
	server.Publish(padded(oidc.MaxDocumentBytes + 1))
	h.Fails(t, protocol.CodeInvalidParameter, "UpdateIssuer", apitest.With(polled, "Issuer", "cluster"))
}

// The size limit for an issuer's CA certificates counts bytes, not characters. The test's value includes a two-byte
// character. So the value that is one byte too long would still pass a limit on characters.
func TestIssuersCAIsLimitedInBytes(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	p := apitest.IssuerParams("cluster", apitest.NewKeyServer(t, oidctest.NewKey(t, "first")).Source()...)
	longest := p["CA"] + "é"
	longest += strings.Repeat("x", workload.MaxCABytes-len(longest))
	h.RejectsParam(t, "CA", "it must be PEM certificates for KeysUrl or Discover", "CreateIssuer",
		apitest.With(p, "CA", longest+"x"))
	h.OK(t, "CreateIssuer", apitest.With(p, "CA", longest))
}

func TestRemovedIssuersDoNotCountTowardsTheLimit(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := oidctest.NewKey(t, "first")
	var last string
	for range workload.MaxIssuers {
		last = h.AddIssuer(t, key)
	}
	another := apitest.IssuerParams("another", "Keys", oidctest.KeySet(t, key))
	h.Fails(t, protocol.CodeRejectedLimitExceeded, "CreateIssuer", another)
	h.OK(t, "DeleteIssuer", params{"Issuer": last})
	h.Fails(t, protocol.CodeEntityNotExistIssuer, "DeleteIssuer", params{"Issuer": last})
	h.OK(t, "CreateIssuer", another)
}

func TestPollWritesOnlyChangesAndKeepsTheLastGoodKeys(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.PodSubject)
	server := apitest.NewKeyServer(t, w.Key)
	h.OK(t, "UpdateIssuer", w.Named(server.Source()...))
	// poll fetches the issuer's keys. The server must then report one problem that contains wantProblem, or no problem
	// if wantProblem is empty.
	poll := func(wantProblem string) {
		t.Helper()
		h.Server.Parts().Poller.Poll(t.Context(), true)
		problems := h.Server.IssuerProblems()
		if wantProblem == "" && len(problems) > 0 ||
			wantProblem != "" && (len(problems) != 1 || !strings.Contains(problems[0].Error, wantProblem)) {
			t.Errorf("the problems are %v, want %q", problems, wantProblem)
		}
	}

	// Unchanged keys, an outage and an invalid document cause no write. The stored key keeps working.
	before := h.Applied()
	poll("")
	server.Keys.Store(nil)
	poll("502")
	server.Publish(`{"error":"try later"}`)
	poll("not a JSON Web Key Set")
	w.NewSession(t)
	if h.Applied() != before {
		t.Error("a poll without new keys has written to the log")
	}

	// A newly published key replaces the stored one.
	w.Key = oidctest.NewKey(t, "second")
	server.Publish(oidctest.KeySet(t, w.Key))
	poll("")
	w.NewSession(t)
	apitest.Says(t, h.OK(t, "ListIssuers", nil), `"KeyId":["second"]`)

	// During an outage of the key server, the region reports a problem. Uploading the keys with UpdateIssuer makes the
	// region stop polling that server, and must clear the problem.
	server.Keys.Store(nil)
	poll("502")
	h.OK(t, "UpdateIssuer", w.Named("Keys", oidctest.KeySet(t, w.Key)))
	if problems := h.Server.IssuerProblems(); len(problems) > 0 {
		t.Errorf("uploaded keys have the problems %v", problems)
	}
}

// An issuer replaces its signing key with two: a good one, and an RSA key that is too small. The region must accept the
// good key, drop the old one, and report the small one as skipped.
func TestUnusableIssuerKeyIsReportedAndDoesNotBlockARotation(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w, server := h.NewPolledWorkload(t)
	withdrawn := w.Token(t)
	w.Key = oidctest.NewKey(t, "second")
	published := withKey(oidctest.KeySet(t, w.Key), apitest.UnusableKey)
	server.Publish(published)
	h.Server.Parts().Poller.Poll(t.Context(), true)
	problems := h.Server.IssuerProblems()
	if len(problems) != 1 || !strings.Contains(problems[0].Error, "small") || h.Server.Parts().CountFailingIssuers() != 0 {
		t.Errorf("the problems are %v, want only the skipped key", problems)
	}
	w.NewSession(t)
	w.Exchange(t, apitest.ExchangeDenied, withdrawn)
	for _, source := range [][]string{server.Source(), {"Keys", published}} {
		apitest.Says(t, h.OK(t, "UpdateIssuer", w.Named(source...)), `"KeyId":["second"]`, `"SkippedKey":["key 1`)
	}
}

// An issuer replaces its signing key, and a token signed with the new key arrives before the region's next regular poll
// for keys. The region must fetch the issuer's keys once, and accept the token. Each case has three key ids (kid): that
// of the old key, that of the new key, and the one in the token. "" means that there is no id.
func TestTokenWithANewKeyWorksAtTheFirstTry(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for _, ids := range []struct{ old, published, inToken string }{
		{"a", "b", "b"}, {"a", "a", "a"}, {"", "", ""}, {"a", "b", ""}, {"", "", "b"},
	} {
		w, server := h.NewPolledWorkload(t)
		server.Publish(oidctest.KeySet(t, oidctest.NewKey(t, ids.old)))
		h.OK(t, "UpdateIssuer", w.Named(server.Source()...))
		w.Key = oidctest.NewKey(t, ids.published)
		server.Publish(oidctest.KeySet(t, w.Key))
		w.Key.ID = ids.inToken
		before := server.Requests.Load()
		// A token whose subject is not trusted must not make the region fetch the keys.
		w.Exchange(t, apitest.ExchangeDenied, w.As(apitest.OtherSubject).Token(t))
		w.NewSession(t)
		if polls := server.Requests.Load() - before; polls != 1 {
			t.Errorf("%+v: got %d polls, want 1", ids, polls)
		}
	}
}

// A user trusts two issuers that have the same URL (the claim iss) and audience. Only the second publishes a new
// signing key. A token signed with that key must work at the first try.
func TestUnknownSigningKeyPollsEveryIssuerThatMatchesTheToken(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w, _ := h.NewPolledWorkload(t)
	twin, server := h.NewPolledWorkload(t)
	h.OK(t, "AddUserTrust", w.Named("Issuer", twin.Issuer))
	w.Key = oidctest.NewKey(t, "second")
	server.Publish(oidctest.KeySet(t, w.Key))
	w.NewSession(t)
}

// While the issuer's key server is down, the region cannot tell whether an unknown signing key is new or forged. Such a
// token gets a temporary error, and tokens signed with a known key still work.
func TestUnknownKeyIsATemporaryErrorWhileTheIssuerIsDown(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w, server := h.NewPolledWorkload(t)
	server.Keys.Store(nil)
	token := oidctest.NewKey(t, "second").Sign(t, oidctest.Claims(apitest.PodSubject, h.Clock.Now()))
	w.Exchange(t, protocol.CodeServiceUnavailableTemporary, token)
	w.NewSession(t)
}

// Region a (f.lost) polls an issuer for its signing keys. The issuer replaces its key, and a token signed with the new
// one arrives in region b (f.partner). Region b must ask region a to fetch the keys once, and accept the token at the
// first try.
func TestTokenWithANewKeyWorksAtTheFirstTryInThePartner(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	w, server := f.Lost.NewPolledWorkload(t)
	w.Key = oidctest.NewKey(t, "second")
	server.Publish(oidctest.KeySet(t, w.Key))
	before := server.Requests.Load()

	// Region b must not ask region a to fetch the issuer's keys until it knows region a's feature level. Region a might
	// run a release that is too old to understand such a request.
	if polled, err := f.Partner.Server.Parts().Replication.RequestPoll(t.Context(), w.Issuer); polled || err != nil {
		t.Errorf("a request for a poll returns %t, %v before the partner's feature level is known", polled, err)
	}
	for _, m := range f.Lost.TakeMessages() {
		if request, err := replicate.DecodeRequest(m.Body, apitest.RegionB); err != nil || request.PollIssuer != "" {
			t.Errorf("a partner of an unknown feature level was sent %v (%v)", request, err)
		}
	}

	// By reading the pair's status, region b learns region a's feature level. It may now ask region a to fetch the
	// issuer's keys.
	f.Partner.PairStatus(t)
	w.In(f.Partner.Harness).NewSession(t)
	if polls := server.Requests.Load() - before; polls != 1 {
		t.Errorf("got %d polls, want 1", polls)
	}
}

// A token signed with an unknown key can make a region fetch the OIDC issuer's keys again. Here those keys have not
// changed, so the token must be denied, and neither region may write to its Raft log.
func TestForgedTokenCausesNoWriteInEitherRegionOfAPair(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	w, _ := f.Lost.NewPolledWorkload(t)
	f.Partner.PairStatus(t)
	forged := oidctest.NewKey(t, "forged").Sign(t, oidctest.Claims(apitest.PodSubject, f.Partner.Clock.Now()))
	before := f.Lost.Index + f.Partner.Index
	w.In(f.Partner.Harness).Exchange(t, apitest.ExchangeDenied, forged)
	if written := f.Lost.Index + f.Partner.Index - before; written != 0 {
		t.Errorf("the regions have written %d commands", written)
	}
}

func TestIssuerNeedsAValidNameClaim(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	p := apitest.IssuerParams("shop", "Keys", oidctest.KeySet(t, oidctest.NewKey(t, "first")))
	reason := fmt.Sprintf("it must have 1 to %d bytes of printable text, without spaces and =", workload.MaxClaimNameBytes)
	for _, claim := range []string{"e mail", "email=a"} {
		h.RejectsParam(t, "NameClaim", reason, "CreateIssuer", apitest.With(p, "NameClaim", claim))
	}
	h.OK(t, "CreateIssuer", apitest.With(p, "NameClaim", "email"))
}

// An attacker changes an issuer's audience through a Raft command, without a valid MAC. UpdateIssuer must reject that
// issuer. An update computes a new MAC over the whole record, which would make the altered audience valid.
func TestIssuerThatWasAlteredWithoutTheKeyringCannotBeUpdated(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := oidctest.NewKey(t, "first")
	update := params{"Issuer": h.AddIssuer(t, key), "Keys": oidctest.KeySet(t, key)}
	h.OK(t, "UpdateIssuer", update)

	var altered *storepb.Issuer
	err := h.View(func(v *store.View) error {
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
	h.MustPropose(t, &storepb.Command{Body: &storepb.Command_SetIssuer{SetIssuer: &storepb.SetIssuer{Issuer: altered}}})
	h.RejectsParam(t, "Issuer", "its record was altered without the keyring: remove it, and add it again",
		"UpdateIssuer", update)
}
