package console

import (
	"crypto/rand"
	"crypto/subtle"
	_ "embed"
	"fmt"
	"net/http"
	"strings"
)

const (
	loginPath  = "/login"
	cookieName = "meridian-console"
	// resumeScript is the script of the page that a used URL shows. It needs no cookie.
	resumeScript = "/static/resume.js"
	// refreshHeader marks a request that a page makes by itself, which does not count as use.
	refreshHeader = "Meridian-Refresh"
)

//go:embed templates/used_url.html
var usedURLPage []byte

// securityHeaders are set on every response. The pages have no inline script or style, and load nothing from elsewhere.
var securityHeaders = map[string]string{
	"Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
		"connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
	"Cache-Control":                "no-store",
	"Cross-Origin-Opener-Policy":   "same-origin",
	"Cross-Origin-Resource-Policy": "same-origin",
	"Referrer-Policy":              "no-referrer",
	"X-Content-Type-Options":       "nosniff",
}

// guard admits only the browser that opened the one-time URL.
//
// Browsers send a cookie of 127.0.0.1 to every port of that address, including the servers of other users. The pages
// are therefore in a directory with a random name, and the cookie is limited to that directory.
//
// Other users may have seen the URL, so a used URL must not reveal that directory. It shows a page whose script looks
// for the directory in the browser's local storage, which, unlike a cookie, belongs to one port.
type guard struct {
	host      string // the only accepted Host header, against DNS rebinding
	token     string // in the one-time URL
	session   session
	cookie    string
	directory string // without a trailing slash
	pages     http.Handler
}

func newGuard(host string, pages http.Handler) *guard {
	g := &guard{host: host, token: rand.Text(), cookie: rand.Text(), directory: "/" + strings.ToLower(rand.Text())}
	g.session.deadline = idleDeadline() // A URL that nobody opens expires too.
	g.pages = http.StripPrefix(g.directory, pages)
	return g
}

// loginURL returns the one-time URL.
func (g *guard) loginURL() string { return "http://" + g.host + loginPath + "?token=" + g.token }

func (g *guard) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	for name, value := range securityHeaders {
		w.Header().Set(name, value)
	}
	switch {
	case r.Host != g.host:
		http.Error(w, "The console accepts only the address that meridian console printed.", http.StatusForbidden)
	case r.URL.Path == loginPath:
		g.login(w, r)
	case r.URL.Path == resumeScript:
		http.ServeFileFS(w, r, files, resumeScript)
	case !g.hasCookie(r):
		http.Error(w, "Open the URL that meridian console printed. If another browser has used it, restart the "+
			"command.", http.StatusForbidden)
	case g.session.hasEnded():
		reportEnd(w)
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, "The console is read-only.", http.StatusMethodNotAllowed)
	default:
		if r.Header.Get(refreshHeader) == "" {
			g.session.extend()
		}
		g.pages.ServeHTTP(w, r)
	}
}

// login exchanges the token for the cookie, once. Only GET uses the token up, so that a link checker does not.
func (g *guard) login(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet || !equal(r.URL.Query().Get("token"), g.token) {
		http.Error(w, "This is not the URL that meridian console printed.", http.StatusForbidden)
		return
	}
	if g.session.hasEnded() {
		reportEnd(w)
		return
	}
	if !g.session.start() {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.WriteHeader(http.StatusForbidden)
		_, _ = w.Write(usedURLPage) // It fails only if the browser has left.
		return
	}
	http.SetCookie(w, &http.Cookie{
		Name:     cookieName,
		Value:    g.cookie,
		Path:     g.directory + "/",
		HttpOnly: true,
		SameSite: http.SameSiteStrictMode,
	})
	http.Redirect(w, r, g.directory+"/", http.StatusSeeOther)
}

func reportEnd(w http.ResponseWriter) {
	const format = "The session has ended after %.0f hours without use. Restart meridian console, and open its new URL."
	http.Error(w, fmt.Sprintf(format, idleTimeout.Hours()), http.StatusForbidden)
}

// hasCookie checks all cookies of that name, because a server on another port can set one too.
func (g *guard) hasCookie(r *http.Request) bool {
	for _, cookie := range r.CookiesNamed(cookieName) {
		if equal(cookie.Value, g.cookie) {
			return true
		}
	}
	return false
}

func equal(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }
