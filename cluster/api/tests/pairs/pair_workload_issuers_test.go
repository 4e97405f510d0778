package pairs_test

import (
	"testing"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// An issuer publishes a key set that is empty, or has only an unusable key. Both regions must drop its earlier keys,
// report a failure, and deny its tokens. A restore from an older backup must not bring the keys back.
func TestSetWithoutAUsableKeyWithdrawsAllKeysInThePairAndAfterARestore(t *testing.T) {
	for _, document := range []string{`{"keys":[]}`, `{"keys":[` + apitest.UnusableKey + `]}`} {
		p := newPairedWorld(t, 0)
		w, server := p.a.NewPolledWorkload(t)
		p.requireReady()
		backup := p.a.backUp()
		server.Publish(document)
		p.a.Server.Parts().Poller.Poll(t.Context(), true)
		p.requireReady()
		wantNoKey := func(h *apitest.Harness) {
			t.Helper()
			apitest.Says(t, h.OK(t, "ListIssuers", nil), `"KeyId":[]`)
			if h.Server.Parts().CountFailingIssuers() != 1 {
				t.Errorf("the problems are %v, want one failure", h.Server.IssuerProblems())
			}
		}
		wantNoKey(p.a.Harness)
		wantNoKey(p.b.Harness)
		w.Exchange(t, apitest.ExchangeDenied, w.Token(t))
		w.In(p.b.Harness).Exchange(t, apitest.ExchangeDenied, w.Token(t))
		p.a.Fails(t, protocol.CodeInvalidParameter, "UpdateIssuer", w.Named(server.Source()...))
		p.a.restore(backup, true)
		wantNoKey(p.a.Harness)
	}
}

// The URL of an issuer's signing keys is set in region a, so region a polls that URL and its partner, region b, does
// not. Region b polls it only while it cannot reach region a, or after it has declared region a lost and taken over.
func TestOnlyTheRegionThatSetTheURLPollsWhileItIsReachable(t *testing.T) {
	p := newPairedWorld(t, 0)
	w := p.a.NewWorkload(t, apitest.PodSubject)
	server := apitest.NewKeyServer(t, w.Key)
	p.a.OK(t, "UpdateIssuer", w.Named(server.Source()...))
	rotate := func(id string) {
		w.Key = oidctest.NewKey(t, id)
		server.Publish(oidctest.KeySet(t, w.Key))
	}
	rotate("second")
	before := server.Requests.Load()
	p.b.Server.Parts().Poller.Poll(t.Context(), true)
	if server.Requests.Load() != before {
		t.Error("the partner has polled")
	}
	p.a.Server.Parts().Poller.Poll(t.Context(), true)
	p.requireReady()
	w.In(p.b.Harness).NewSession(t)

	p.setCut(true)
	p.settle()
	rotate("third")
	p.b.Server.Parts().Poller.Poll(t.Context(), true)
	w.In(p.b.Harness).NewSession(t)

	p.b.takeOver()
	rotate("fourth")
	p.b.Server.Parts().Poller.Poll(t.Context(), true)
	w.In(p.b.Harness).NewSession(t)
}
