package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/textfile"
)

// Workload describes how a program gets sessions of a user that trusts its token.
//
// The first call exchanges the token. A call in the last fifth of a session renews it, and uses the old session if that
// fails. A call that finds its session revoked exchanges the token and is sent once more. Only the exchange's own errors
// have the codes [CodeExchangeDenied], [CodeOIDCTokenExpired] and [CodeOIDCTokenInvalid].
type Workload struct {
	// RoleARN names the user, as acs:ram::ACCOUNT:role/NAME. It is required.
	RoleARN string
	// TokenFile holds the token. The client reads it for each exchange, so it may be replaced.
	TokenFile string
	// Token takes the place of TokenFile, for a token that is never replaced.
	Token string
	// ProviderARN, unless empty, names the issuer, as acs:ram::ACCOUNT:oidc-provider/NAME.
	ProviderARN string
	// SessionName appears in the audit log. The default is "meridian".
	SessionName string
	// Duration is how long a session should last. The default is one hour. The user's trust may allow less.
	Duration time.Duration
	// Cache, unless nil, keeps the sessions beyond the life of the client.
	Cache SessionCache
}

// SessionCache keeps a workload's session for later clients, which may run after the token has expired. A client
// replaces a cached session that the region rejects. Both methods get the workload's current token, and must not keep
// it.
type SessionCache interface {
	// Load returns an unexpired session of the token's workload, or false.
	Load(token []byte) (Session, bool)
	Save(token []byte, s Session)
}

// WorkloadFromEnv returns the workload in ALIBABA_CLOUD_ROLE_ARN and ALIBABA_CLOUD_OIDC_TOKEN_FILE, with the optional
// ALIBABA_CLOUD_OIDC_PROVIDER_ARN and ALIBABA_CLOUD_ROLE_SESSION_NAME. It returns nil if no token file is named. getenv is
// usually os.Getenv.
func WorkloadFromEnv(getenv func(string) string) (*Workload, error) {
	get := func(name string) string { return strings.TrimSpace(getenv(name)) }
	w := &Workload{
		RoleARN:     get(protocol.EnvRoleARN),
		TokenFile:   get(protocol.EnvTokenFile),
		ProviderARN: get(protocol.EnvProviderARN),
		SessionName: get(protocol.EnvSessionName),
	}
	switch {
	case w.TokenFile == "":
		return nil, nil
	case isToken(w.TokenFile):
		return nil, fmt.Errorf("client: %s holds a token, but must name a file", protocol.EnvTokenFile)
	case w.RoleARN == "":
		return nil, fmt.Errorf("client: %s is set, but %s is not", protocol.EnvTokenFile, protocol.EnvRoleARN)
	}
	return w, nil
}

// isToken reports whether a path is really a JSON Web Token, which an error about the file would reveal.
func isToken(path string) bool {
	return strings.HasPrefix(path, "eyJ") && strings.Count(path, ".") == 2
}

// checkWorkload returns the mistakes in the settings for a workload.
func (cfg *Config) checkWorkload() error {
	var problems []error
	if _, ok := protocol.ParseRoleARN(cfg.Workload.RoleARN); !ok {
		problems = append(problems, fmt.Errorf("client: role %q: must be acs:ram::ACCOUNT:role/USER", cfg.Workload.RoleARN))
	}
	if cfg.Workload.TokenFile+cfg.Workload.Token == "" || isToken(cfg.Workload.TokenFile) {
		problems = append(problems, errors.New("client: no token file"))
	}
	if cfg.AccessKeyID != "" || len(cfg.Secret) > 0 {
		problems = append(problems, errors.New("client: an access key and a workload cannot be used together"))
	}
	if slices.ContainsFunc(cfg.Endpoints, func(e string) bool { return !strings.HasPrefix(strings.ToLower(e), "https://") }) {
		problems = append(problems, errors.New("client: a workload's token is sent only to https endpoints"))
	}
	return errors.Join(problems...)
}

const (
	// maxTokenFileBytes leaves it to the server to reject a token that is only a little too long.
	maxTokenFileBytes = 48 << 10
	// renewalPause separates the attempts to renew a session that still works.
	renewalPause = 5 * time.Second
)

// session is never modified once it is shared.
type session struct {
	credentials
	renewAt, expires time.Time
}

// useSession makes s the current session.
func (c *Client) useSession(s Session, now time.Time) *session {
	current := &session{credentials: s.credentials(), renewAt: now.Add(s.Expires.Sub(now) / 5 * 4), expires: s.Expires}
	c.session.Store(current)
	return current
}

// callWithSession sends a call with the current session. A region applies nothing of a call whose session has ended, so
// even a write can be sent again.
func (c *Client) callWithSession(ctx context.Context, call *apiCall, opts callOptions, out any) (Response, error) {
	for isRetry := false; ; isRetry = true {
		s, resp, err := c.currentSession(ctx, opts, !isRetry)
		if err != nil {
			return resp, err
		}
		resp, err = c.callEndpoints(ctx, call.signedWith(&s.credentials), opts, out)
		if apiErr, ok := errors.AsType[*Error](err); !ok || apiErr.Code != protocol.CodeInvalidSecurityTokenExpired {
			return resp, err
		}
		c.session.CompareAndSwap(s, nil)
		if isRetry {
			return resp, err
		}
	}
}

// currentSession returns a session that has not expired, or the response and the error of a failed exchange. One call at
// a time exchanges the token. The others wait for it only if they have no session. If the exchange loses a
// race to another region, those that may fail over share its error, so that they do not wait for the region in turn.
// Unless mayLoad is set, it ignores the workload's cache.
func (c *Client) currentSession(ctx context.Context, opts callOptions, mayLoad bool) (*session, Response, error) {
	now := c.cfg.Now()
	if s := c.session.Load(); s != nil && now.Before(s.expires) {
		postponed := *s
		postponed.renewAt = now.Add(renewalPause)
		if now.Before(s.renewAt) || !c.session.CompareAndSwap(s, &postponed) {
			return s, Response{}, nil
		}
		// The old session still works, and the exchange after its end reports the error if that persists.
		renewed, resp, err := c.exchange(ctx, opts)
		if err == nil || lostRace(err) {
			return renewed, resp, err
		}
		return &postponed, Response{}, nil
	}
	lostBefore := c.lostExchange.Load()
	select {
	case c.exchanging <- struct{}{}:
		defer func() { <-c.exchanging }()
	case <-time.After(opts.timeout): // the region hangs, so this call must find that out for itself
	case <-ctx.Done():
		return nil, Response{}, context.Cause(ctx)
	}
	if lost := c.lostExchange.Load(); lost != lostBefore && opts.fallback != nil {
		return nil, Response{}, *lost
	}
	if s := c.session.Load(); s != nil && c.cfg.Now().Before(s.expires) {
		return s, Response{}, nil
	}
	if w := c.cfg.Workload; w.Cache != nil && mayLoad {
		token, err := w.readToken()
		if err != nil {
			return nil, Response{}, err
		}
		defer clear(token)
		if cached, ok := w.Cache.Load(token); ok && len(cached.Secret) >= minFIPSSecretBytes {
			return c.useSession(cached, c.cfg.Now()), Response{}, nil
		}
	}
	return c.exchange(ctx, opts)
}

func (w *Workload) readToken() ([]byte, error) {
	if w.Token != "" {
		return []byte(w.Token), nil
	}
	token, err := textfile.ReadFile(w.TokenFile, maxTokenFileBytes)
	if err != nil {
		return nil, fmt.Errorf("reading the workload's token: %w", err)
	}
	if len(bytes.TrimSpace(token)) == 0 {
		return nil, fmt.Errorf("reading the workload's token: the file %s is empty", w.TokenFile)
	}
	return token, nil
}

// exchange gets a new session, and makes it the current one.
func (c *Client) exchange(ctx context.Context, opts callOptions) (*session, Response, error) {
	w := c.cfg.Workload
	token, err := w.readToken()
	if err != nil {
		return nil, Response{}, err
	}
	defer clear(token)
	params := map[string]string{
		"RoleArn":         w.RoleARN,
		"OIDCProviderArn": w.ProviderARN,
		"OIDCToken":       string(token),
		"RoleSessionName": cmp.Or(w.SessionName, "meridian"),
		"DurationSeconds": strconv.Itoa(int(cmp.Or(w.Duration, time.Hour).Seconds())),
	}
	var out struct {
		Credentials struct {
			AccessKeyId, AccessKeySecret, SecurityToken string
			Expiration                                  time.Time
		}
	}
	call := &apiCall{action: protocol.ActionAssumeRoleWithOIDC, version: STSVersion, params: params}
	now := c.cfg.Now()
	resp, err := c.callEndpoints(ctx, call, opts, &out)
	if lostRace(err) {
		c.lostExchange.Store(new(err))
	}
	clear(resp.Body)
	resp.Body = nil
	got := out.Credentials
	if err == nil && (got.SecurityToken == "" || len(got.AccessKeySecret) < minFIPSSecretBytes) {
		err = fmt.Errorf("%s: %w: it has no session", resp.Endpoint, errMalformedResponse)
	}
	if err != nil {
		return nil, resp, err
	}
	s := Session{got.AccessKeyId, crypto.Secret(got.AccessKeySecret), got.SecurityToken, got.Expiration}
	if w.Cache != nil {
		w.Cache.Save(token, s)
	}
	return c.useSession(s, now), resp, nil
}
