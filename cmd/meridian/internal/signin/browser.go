package signin

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"sync"

	"golang.org/x/oauth2"
)

// BrowserToken gets an ID token with the authorization code flow. It calls open with the URL that the person must
// visit, and waits for the browser to return to a listener on the loopback interface.
func BrowserToken(ctx context.Context, s *Settings, open func(url string)) (string, error) {
	if s.Browser.ID == "" {
		return "", errors.New("the settings have no client for a browser on this machine: pass --device")
	}
	redirect, err := s.redirectURL()
	if err != nil {
		return "", err
	}
	p, err := discover(ctx, s, s.Browser)
	if err != nil {
		return "", err
	}
	if p.Endpoint.AuthURL == "" {
		return "", errors.New("the identity provider has no authorization endpoint")
	}
	listener, err := net.Listen("tcp", net.JoinHostPort(redirect.Hostname(), cmp.Or(redirect.Port(), "0")))
	if err != nil {
		return "", fmt.Errorf("cannot listen for the browser: %w", err)
	}
	redirect.Host = net.JoinHostPort(redirect.Hostname(), strconv.Itoa(listener.Addr().(*net.TCPAddr).Port))
	p.RedirectURL = redirect.String()
	ctx, cancel := p.withClient(ctx)
	defer cancel()

	state := rand.Text()
	nonce := rand.Text()
	verifier := oauth2.GenerateVerifier()
	open(p.AuthCodeURL(state, oauth2.S256ChallengeOption(verifier), oauth2.SetAuthURLParam("nonce", nonce)))
	query, err := awaitRedirect(ctx, listener, cmp.Or(redirect.Path, "/"))
	switch {
	case err != nil:
		return "", err
	case query.Get("state") != state:
		return "", fmt.Errorf("%w: the browser has returned from another login, because its state is wrong", ErrRejected)
	case query.Has("error"):
		return "", errRejectedBy(query.Get("error"), query.Get("error_description"))
	}
	response, err := p.Exchange(ctx, query.Get("code"), oauth2.VerifierOption(verifier))
	if err != nil {
		return "", providerError(err)
	}
	return p.idToken(response, nonce)
}

// awaitRedirect returns the query of the first request that looks like the provider's response. It closes the listener.
func awaitRedirect(ctx context.Context, listener net.Listener, path string) (url.Values, error) {
	queries := make(chan url.Values, 1)
	server := &http.Server{ReadHeaderTimeout: requestTimeout}
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		if r.URL.Path != path || !query.Has("code") && !query.Has("error") {
			http.NotFound(w, r)
			return
		}
		const page = "You can close this page. The terminal shows the result of the login.\n"
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.Header().Set("Content-Length", strconv.Itoa(len(page)))
		w.Header().Set("Cache-Control", "no-store")
		fmt.Fprint(w, page)
		_ = http.NewResponseController(w).Flush() // the login does not depend on the page
		select {
		case queries <- query:
		default:
		}
	})
	failed := make(chan error, 1)
	var serving sync.WaitGroup
	serving.Go(func() { failed <- server.Serve(listener) })
	defer serving.Wait()
	defer server.Close()
	select {
	case query := <-queries:
		return query, nil
	case err := <-failed:
		return nil, fmt.Errorf("cannot listen for the browser: %w", err)
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}
