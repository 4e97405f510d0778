package console

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"meridian/store/storetest/must"
)

const guardedHost = "127.0.0.1:9420"

// newTestGuard returns a guard whose pages respond with their path.
func newTestGuard() *guard {
	return newGuard(guardedHost, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Page", r.URL.Path)
	}))
}

func send(g *guard, method, target string, cookies ...*http.Cookie) *http.Response {
	r := httptest.NewRequest(method, target, nil)
	for _, cookie := range cookies {
		r.AddCookie(cookie)
	}
	w := httptest.NewRecorder()
	g.ServeHTTP(w, r)
	return w.Result()
}

// The console's login URL works once, and gives the browser a cookie for an unguessable path. Invalid attempts do not
// use it up. After that, only GET requests with that cookie and the right Host get a page, and every response has a
// strict content security policy.
func TestGuardAdmitsOnlyTheBrowserThatUsedTheURL(t *testing.T) {
	g := newTestGuard()
	origin := "http://" + guardedHost
	for _, attempt := range [][2]string{ // None of these attempts may use up the one-time token.
		{"GET", origin + "/login"},
		{"GET", g.loginURL() + "x"},
		{"HEAD", g.loginURL()},
		{"GET", strings.Replace(g.loginURL(), "127.0.0.1", "rebound.example", 1)},
	} {
		if resp := send(g, attempt[0], attempt[1]); resp.StatusCode != http.StatusForbidden || len(resp.Cookies()) > 0 {
			t.Errorf("%s: got status %d and the cookies %v, want 403 and none", attempt, resp.StatusCode, resp.Cookies())
		}
	}
	login := send(g, "GET", g.loginURL())
	if login.StatusCode != http.StatusSeeOther || len(login.Cookies()) != 1 {
		t.Fatalf("the one-time URL got status %d and the cookies %v", login.StatusCode, login.Cookies())
	}
	cookie := login.Cookies()[0]
	home := login.Header.Get("Location")
	if !cookie.HttpOnly || cookie.SameSite != http.SameSiteStrictMode || cookie.Path != home || len(home) < 20 {
		t.Errorf("got the cookie %v, want HttpOnly, SameSite=Strict and the unguessable path %s", cookie, home)
	}
	planted := &http.Cookie{Name: cookieName, Value: "planted"}
	token := &http.Cookie{Name: cookieName, Value: g.token}
	for _, c := range []struct {
		name, method, target string
		cookies              []*http.Cookie
		status               int
	}{
		{"a page", "GET", origin + home + "keys", []*http.Cookie{cookie}, 200},
		{"beside another server's cookie", "GET", origin + home + "keys", []*http.Cookie{planted, cookie}, 200},
		{"no cookie", "GET", origin + home + "keys", nil, 403},
		{"no cookie, for the style sheet", "GET", origin + home + "static/console.css", nil, 403},
		{"no cookie, at the root", "GET", origin + "/", nil, 403},
		{"a wrong cookie", "GET", origin + home, []*http.Cookie{planted}, 403},
		{"the token as the cookie", "GET", origin + home, []*http.Cookie{token}, 403},
		{"another host", "GET", "http://rebound.example:9420" + home, []*http.Cookie{cookie}, 403},
		{"another port", "GET", "http://127.0.0.1:9421" + home, []*http.Cookie{cookie}, 403},
		{"the used URL", "GET", g.loginURL(), nil, 403},
		{"the used URL, with the cookie", "GET", g.loginURL(), []*http.Cookie{cookie}, 403},
		{"a POST", "POST", origin + home + "keys", []*http.Cookie{cookie}, 405},
	} {
		resp := send(g, c.method, c.target, c.cookies...)
		if resp.StatusCode != c.status || (resp.Header.Get("Page") == "/keys") != (c.status == 200) {
			t.Errorf("%s: got status %d and the page %q, want %d", c.name, resp.StatusCode, resp.Header.Get("Page"), c.status)
		}
		policy := resp.Header.Get("Content-Security-Policy")
		if !strings.HasPrefix(policy, "default-src 'none';") || strings.Contains(policy, "unsafe") {
			t.Errorf("%s: got the content security policy %q, want one that allows nothing by default and nothing unsafe",
				c.name, policy)
		}
	}
}

func TestUsedURLDoesNotRevealTheSessionsPathOrCookie(t *testing.T) {
	g := newTestGuard()
	send(g, "GET", g.loginURL())
	for target, want := range map[string]string{
		g.loginURL():                           "already been used",
		"http://" + guardedHost + resumeScript: "localStorage",
	} {
		dump, err := httputil.DumpResponse(send(g, "GET", target), true)
		must.OK(t, err)
		text := string(dump)
		if !strings.Contains(text, want) || strings.Contains(text, g.directory) || strings.Contains(text, g.cookie) {
			t.Errorf("%s: want %q, and neither the directory nor the cookie, in:\n%s", target, want, text)
		}
	}
}

// A login URL expires if it is not opened within idleTimeout. A session expires if it is not used for that long.
// Opening a page counts as a use, but an automatic refresh or a request without the cookie does not.
func TestIdleSessionExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// After the two sleeps, the first guard's login URL is exactly idleTimeout old. The second guard's is a
		// nanosecond younger.
		forgotten := newTestGuard()
		time.Sleep(time.Nanosecond)
		g := newTestGuard()
		time.Sleep(idleTimeout - time.Nanosecond)
		if cookies := send(forgotten, "GET", forgotten.loginURL()).Cookies(); len(cookies) > 0 {
			t.Error("a URL that was not opened in time admits a browser")
		}
		cookie := send(g, "GET", g.loginURL()).Cookies()[0]
		home := "http://" + guardedHost + cookie.Path
		const almost = idleTimeout - time.Nanosecond
		for _, step := range []struct {
			name      string
			pause     time.Duration
			target    string
			header    string // refreshHeader for an automatic refresh, or "Accept" for any other request
			wantEnded bool
		}{
			{"a page just in time", almost, home, "Accept", false},
			{"a page has extended the session", almost, home, "Accept", false},
			{"a refresh just in time", almost, home, refreshHeader, false},
			{"a refresh has not extended it", time.Nanosecond, home, refreshHeader, true},
			{"a page after the end", 0, home, "Accept", true},
			{"the URL after the end", 0, g.loginURL(), "Accept", true},
		} {
			time.Sleep(step.pause)
			send(g, "GET", home) // Requests without the cookie must not extend the session.
			send(g, "GET", g.loginURL())
			r := httptest.NewRequest("GET", step.target, nil)
			r.AddCookie(cookie)
			r.Header.Set(step.header, "1")
			w := httptest.NewRecorder()
			g.ServeHTTP(w, r)
			isExplained := strings.Contains(w.Body.String(), "4 hours without use. Restart meridian console")
			if (w.Code != http.StatusOK) != step.wantEnded || isExplained != step.wantEnded {
				t.Errorf("%s: got status %d and %q, want ended: %v", step.name, w.Code, w.Body, step.wantEnded)
			}
		}
	})
}

func TestOnlyOneOfSimultaneousLoginsSucceeds(t *testing.T) {
	g := newTestGuard()
	var admitted atomic.Int64
	var wg sync.WaitGroup
	for range 50 {
		wg.Go(func() { admitted.Add(int64(len(send(g, "GET", g.loginURL()).Cookies()))) })
	}
	wg.Wait()
	if admitted.Load() != 1 {
		t.Errorf("%d browsers got the cookie, want 1", admitted.Load())
	}
}

// Browsers send a host's cookies to all of its ports. The cookie's secret path must keep it from being sent to another
// server on 127.0.0.1.
func TestCookieDoesNotReachOtherLocalServers(t *testing.T) {
	b := logIn(t, startConsole(t, Region{ID: regionID, Err: errors.New("no access key")}))
	if cookies := b.Jar.Cookies(&url.URL{Scheme: "http", Host: "127.0.0.1:8000", Path: "/"}); len(cookies) > 0 {
		t.Errorf("a server on another port gets the cookies %v", cookies)
	}
}

func TestOnlyLoopbackAddressesAreAccepted(t *testing.T) {
	for text, accepted := range map[string]bool{
		"127.0.0.1:0": true, "127.0.0.2:65535": true, "[::1]:9420": true, "localhost:9420": true,
		"": false, ":9420": false, "9420": false, "127.0.0.1": false, "127.0.0.1:65536": false, "0.0.0.0:9420": false,
		"[::]:9420": false, "10.0.1.11:9420": false, "localhost.example:9420": false,
	} {
		if _, err := ParseAddress(text); (err == nil) != accepted {
			t.Errorf("%q: got the error %v, want accepted: %v", text, err, accepted)
		}
	}
}
