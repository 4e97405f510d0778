package signin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"meridian/cluster/access/oidc/oidctest"
)

func newSettings(issuer string) *Settings {
	return &Settings{
		User: "admins", IssuerName: "company", Issuer: issuer, Scopes: []string{"openid"},
		Browser: Client{ID: "desktop"}, Device: Client{ID: "tv", Secret: "public"},
		Regions: []Region{{ID: "east", Endpoints: []string{"https://east.test"}}},
	}
}

func newProvider(t *testing.T, claims string) *oidctest.Provider {
	return oidctest.NewProvider(t, oidctest.NewKey(t, "k"), func() string { return claims })
}

// browse logs in through the browser flow. Before the fake browser visits the login URL, it calls the given function,
// which may change the URL's query.
func browse(t *testing.T, s *Settings, edit func(url.Values)) (string, error) {
	var browser sync.WaitGroup
	defer browser.Wait()
	return BrowserToken(t.Context(), s, func(text string) {
		browser.Go(func() {
			base, rawQuery, _ := strings.Cut(text, "?")
			query, _ := url.ParseQuery(rawQuery)
			edit(query)
			for _, visited := range []string{query.Get("redirect_uri") + "/../favicon.ico", base + "?" + query.Encode()} {
				response, err := http.Get(visited)
				if err != nil {
					t.Errorf("the browser failed: %v", err)
					return
				}
				response.Body.Close()
			}
		})
	})
}

var flows = map[string]func(*testing.T, *Settings) (string, error){
	"browser": func(t *testing.T, s *Settings) (string, error) { return browse(t, s, func(url.Values) {}) },
	"device": func(t *testing.T, s *Settings) (string, error) {
		return DeviceToken(t.Context(), s, func(url, code string) {
			if url != s.Issuer+"/enter" || code != "WXYZ" {
				t.Errorf("the person is told to enter %s at %s", code, url)
			}
		}, func(err error) { t.Errorf("a poll failed: %v", err) })
	},
}

func wantFailure(t *testing.T, p *oidctest.Provider, token string, err error, words string) {
	t.Helper()
	if token != "" || err == nil || !strings.Contains(err.Error(), words) {
		t.Fatalf("got a token of %d bytes and the error %v, want an error with %q", len(token), err, words)
	}
	for _, issued := range p.Issued() {
		if strings.Contains(err.Error(), issued) {
			t.Errorf("the error has a token: %v", err)
		}
	}
}

// The identity provider adds the given claims to its ID token. The browser flow and the device flow must both reject a
// token of another issuer, or one whose audience does not include their client.
func TestBothFlowsReturnOnlyATokenForTheirClient(t *testing.T) {
	for name, flow := range flows {
		for claims, wrong := range map[string]string{
			`{}`:                                  "",
			`{"aud": ["other", "desktop", "tv"]}`: "",
			`{"aud": "other"}`:                    "audience",
			`{"iss": "https://other.test"}`:       "issuer",
		} {
			t.Run(name+claims, func(t *testing.T) {
				t.Parallel()
				p := newProvider(t, claims)
				token, err := flow(t, newSettings(p.URL))
				if wrong != "" {
					wantFailure(t, p, token, err, "its "+wrong+" is wrong")
				} else if err != nil || strings.Count(token, ".") != 2 {
					t.Errorf("got %q, %v; want a JWT", token, err)
				}
			})
		}
	}
}

// The fake browser changes the state, nonce or PKCE challenge in the login URL, so that the provider's response belongs
// to another login. The response must be rejected. If its state is wrong, its authorization code must not even be
// exchanged for a token.
func TestBrowserFlowRejectsTheResponseToAnotherLogin(t *testing.T) {
	for _, c := range []struct{ parameter, value, words string }{
		{"state", "other", "its state is wrong"},
		{"state", "", "its state is wrong"},
		{"nonce", "other", "its nonce is wrong"},
		{"nonce", "", "its nonce is wrong"},
		{"code_challenge", "other", "invalid_grant"},
	} {
		p := newProvider(t, "")
		token, err := browse(t, newSettings(p.URL), func(query url.Values) { query.Set(c.parameter, c.value) })
		wantFailure(t, p, token, err, c.words)
		if !errors.Is(err, ErrRejected) || c.parameter == "state" && len(p.Issued()) > 0 {
			t.Errorf("%s: the error is %v, after the provider has issued %d tokens", c.parameter, err, len(p.Issued()))
		}
	}
}

// intercept replaces the provider's responses for one path.
func intercept(p *oidctest.Provider, path string, handler http.HandlerFunc) {
	usual := p.Config.Handler
	p.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == path {
			handler(w, r)
		} else {
			usual.ServeHTTP(w, r)
		}
	})
}

// Each case replaces one response of the identity provider with a bad one. The login must fail with an error that
// contains the case's text. The error must not quote the response, which may contain a token.
func TestErrorsDoNotQuoteTheProvidersResponse(t *testing.T) {
	const configuration = "/.well-known/openid-configuration"
	for _, c := range []struct {
		path   string
		status int
		body   string // "URL" is replaced with the identity provider's address
		words  string
	}{
		{"/token", 500, `{"id_token": "leaked"}`, "status 500"},
		{"/token", 200, `{"id_token": "leaked"`, "the identity provider failed"},
		{"/token", 200, `{"access_token": "leaked"}`, "no ID token"},
		{"/token", 200, `{"access_token": "a", "id_token": "leaked"}`, "not a signed"},
		{configuration, 404, ``, "status 404"},
		{configuration, 200, `{"issuer": "https://other.test"}`, "that of the issuer"},
		{configuration, 200, `{"issuer": "URL", "token_endpoint": "http://other.test/token"}`, "not an https URL"},
		{configuration, 200, `{"issuer": "URL", "token_endpoint": "URL", "authorization_endpoint": "file:///x"}`, "not an https URL"},
	} {
		p := newProvider(t, "")
		intercept(p, c.path, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(c.status)
			fmt.Fprint(w, strings.ReplaceAll(c.body, "URL", p.URL))
		})
		token, err := flows["browser"](t, newSettings(p.URL))
		wantFailure(t, p, token, err, c.words)
		if strings.Contains(err.Error(), "leaked") {
			t.Errorf("the error quotes the response: %v", err)
		}
	}
}

// The device flow keeps polling through temporary failures, with a warning. A denial ends it.
func TestDeviceFlowSurvivesTemporaryFailures(t *testing.T) {
	t.Parallel()
	var logins sync.WaitGroup // the cases run concurrently, because each waits for two polls
	for _, c := range []struct {
		status  int // 0 drops the connection
		code    string
		isFinal bool
	}{
		{0, "", false}, {502, "", false}, {429, "limit", false}, {400, "server_error", false},
		{400, "access_denied", true},
	} {
		p := newProvider(t, "")
		usual := p.Config.Handler
		var hasFailed atomic.Bool
		intercept(p, "/token", func(w http.ResponseWriter, r *http.Request) {
			switch {
			case hasFailed.Swap(true):
				usual.ServeHTTP(w, r)
			case c.status == 0:
				panic(http.ErrAbortHandler)
			default:
				w.Header().Set("Content-Type", "application/json")
				w.WriteHeader(c.status)
				fmt.Fprintf(w, `{"error": %q}`, c.code)
			}
		})
		logins.Go(func() {
			var warning error
			_, err := DeviceToken(t.Context(), newSettings(p.URL), func(_, _ string) {}, func(e error) { warning = e })
			if (err != nil) != c.isFinal || (warning == nil) != c.isFinal {
				t.Errorf("%+v: the error is %v, and the warning %v", c, err, warning)
			}
		})
	}
	logins.Wait()
}

func TestBrowserFlowReportsADenialAndAnInterrupt(t *testing.T) {
	p := newProvider(t, "")
	intercept(p, "/authorize", func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, r.FormValue("redirect_uri")+"?error=access_denied&state="+r.FormValue("state"), http.StatusFound)
	})
	token, err := flows["browser"](t, newSettings(p.URL))
	wantFailure(t, p, token, err, "access_denied")

	ctx, cancel := context.WithCancel(t.Context())
	if _, err := BrowserToken(ctx, newSettings(p.URL), func(string) { cancel() }); !errors.Is(err, context.Canceled) {
		t.Errorf("after an interrupt: got %v, want context.Canceled", err)
	}
}

func TestUnsafeOrIncompleteSettingsAreRejected(t *testing.T) {
	for name, change := range map[string]func(*Settings){
		"plain issuer":    func(s *Settings) { s.Issuer = "http://idp.test" },
		"plain endpoint":  func(s *Settings) { s.Regions[0].Endpoints = []string{"http://east.test"} },
		"remote redirect": func(s *Settings) { s.RedirectURI = "http://0.0.0.0/callback" },
		"no openid":       func(s *Settings) { s.Scopes = []string{"email"} },
		"no region":       func(s *Settings) { s.Regions = nil },
		"bad CA":          func(s *Settings) { s.IssuerCA = "text" },
	} {
		s := newSettings("https://idp.test")
		if err := s.Check(); err != nil {
			t.Fatal(err)
		}
		change(s)
		if s.Check() == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}

// Settings that ParseSettings accepts have at least one region, and an issuer with a secure URL.
func FuzzParseSettings(f *testing.F) {
	f.Add([]byte(`{"user":"u","issuer":"i","iss":"https://i","scopes":["openid"],"device":{"client_id":"c"},` +
		`"regions":[{"id":"r","endpoints":["https://r"]}]}`))
	f.Add([]byte(`{"redirect_uri":"http://[::1"} x`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if s, err := ParseSettings(text); err == nil && (!s.HasRegion(s.Regions[0].ID) || !isSecureURL(s.Issuer)) {
			t.Errorf("%q is accepted", text)
		}
	})
}
