package oidctest

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"testing"
	"time"

	"golang.org/x/oauth2"

	"meridian/store/storetest/must"
)

// Provider is an OpenID provider on the loopback interface that approves every sign-in. It supports the authorization
// code flow and the device flow, and requires PKCE in both.
type Provider struct {
	*httptest.Server
	tb  testing.TB
	key *Key
	// Claims returns a JSON object with the claims that an ID token gets beyond, or in place of, the standard ones.
	Claims func() string

	mu       sync.Mutex
	requests map[string]url.Values // by code
	issued   []string
}

// NewProvider starts a provider, which stops with the test.
func NewProvider(tb testing.TB, key *Key, claims func() string) *Provider {
	p := &Provider{tb: tb, key: key, Claims: claims, requests: map[string]url.Values{}}
	mux := http.NewServeMux()
	mux.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"issuer": "%s", "authorization_endpoint": "%[1]s/authorize", "token_endpoint": "%[1]s/token",
			"device_authorization_endpoint": "%[1]s/device"}`, p.URL)
	})
	mux.HandleFunc("/authorize", func(w http.ResponseWriter, r *http.Request) {
		query := url.Values{"code": {p.newCode(r)}, "state": {r.FormValue("state")}}
		http.Redirect(w, r, r.FormValue("redirect_uri")+"?"+query.Encode(), http.StatusFound)
	})
	mux.HandleFunc("/device", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"device_code": %q, "user_code": "WXYZ", "verification_uri": "%s/enter", "expires_in": 60, "interval": 1}`,
			p.newCode(r), p.URL)
	})
	mux.HandleFunc("/token", p.serveToken)
	p.Server = httptest.NewServer(mux)
	tb.Cleanup(p.Close)
	return p
}

func (p *Provider) newCode(r *http.Request) string {
	must.OK(p.tb, r.ParseForm())
	p.mu.Lock()
	defer p.mu.Unlock()
	code := rand.Text()
	p.requests[code] = r.Form
	return code
}

func (p *Provider) serveToken(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	request := p.requests[r.FormValue("code")+r.FormValue("device_code")]
	if request.Get("code_challenge") != oauth2.S256ChallengeFromVerifier(r.FormValue("code_verifier")) ||
		request.Get("client_id") != r.FormValue("client_id") {
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprint(w, `{"error": "invalid_grant"}`)
		return
	}
	claims := Claims("ada", time.Now())
	claims.Issuer = p.URL
	claims.Audience[0] = request.Get("client_id")
	tokens := map[string]string{
		"id_token":      p.key.Sign(p.tb, claims, fmt.Sprintf(`{"nonce": %q}`, request.Get("nonce")), p.Claims()),
		"access_token":  rand.Text(),
		"refresh_token": rand.Text(),
	}
	for _, token := range tokens {
		p.issued = append(p.issued, token)
	}
	must.OK(p.tb, json.NewEncoder(w).Encode(tokens))
}

// Issued returns all tokens that the provider has sent.
func (p *Provider) Issued() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.issued
}
