package client

import (
	"errors"
	"testing"

	"meridian/cluster/protocol"
	"meridian/crypto"
)

type memoryCache struct{ saved []Session }

func (c *memoryCache) Load([]byte) (Session, bool) {
	if len(c.saved) == 0 {
		return Session{}, false
	}
	return c.saved[len(c.saved)-1], true
}

func (c *memoryCache) Save(_ []byte, s Session) { c.saved = append(c.saved, s) }

// restart replaces the client with a new one, as happens when the user runs another CLI command.
func (r *sessionRegion) restart(t *testing.T) {
	t.Helper()
	next, err := New(r.cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(next.Close)
	r.Client = next
}

// A client exchanges a workload's OIDC token for temporary credentials (a session), and caches them. A new client
// reuses the cached session, even if the token has expired. If the region rejects that session, the client gets a new
// session, but only once per call.
func TestCachedSessionOutlivesTheTokenAndIsReplacedOnce(t *testing.T) {
	cache := new(memoryCache)
	r := newSessionRegion(t, func(cfg *Config) { cfg.Workload.Cache = cache })
	r.wantSession(t, 1)
	r.writeToken(t, "expired")
	r.restart(t)
	r.wantSession(t, 1)

	// The region revokes session 1, so the client gets session 2.
	r.writeToken(t, "trusted")
	r.revoked.Store(1)
	r.restart(t)
	r.wantSession(t, 2)
	// The region also rejects all further sessions, so the call fails after it has tried session 3.
	r.revoked.Store(100)
	r.restart(t)
	r.wantError(t, protocol.CodeInvalidSecurityTokenExpired)
	if len(cache.saved) != 3 || r.exchanges.Load() != 3 {
		t.Errorf("%d sessions were saved after %d exchanges, want 3", len(cache.saved), r.exchanges.Load())
	}
}

// If Config.Session is set, the client asks that function for the session at every call, and never exchanges a token
// itself. The function's error fails the call.
func TestSessionOfTheCallerSignsEachCall(t *testing.T) {
	session := Session{AccessKeyID: "STS.1", Secret: crypto.Secret(testSecret), Token: "session-7"}
	var failure error
	r := newSessionRegion(t, func(cfg *Config) {
		cfg.Workload = nil
		cfg.Session = func() (Session, error) { return session, failure }
	})
	r.wantSession(t, 7)
	session.Token = "session-8"
	r.wantSession(t, 8)
	r.revoked.Store(8)
	r.wantError(t, protocol.CodeInvalidSecurityTokenExpired)
	failure = errors.New("logged out")
	if _, err := r.Call(t.Context(), protocol.ActionEncrypt, nil, nil); !errors.Is(err, failure) || r.exchanges.Load() != 0 {
		t.Errorf("got the error %v after %d exchanges; want %v and none", err, r.exchanges.Load(), failure)
	}
}

func TestConfigFromEnvTakesASession(t *testing.T) {
	t.Setenv("MERIDIAN_ENDPOINT", "https://kms.test")
	t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_ID", "STS.1")
	t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_SECRET", testSecret)
	t.Setenv(protocol.EnvSecurityToken, "")
	if _, err := ConfigFromEnv(); err == nil {
		t.Error("a session without its token is accepted")
	}
	t.Setenv(protocol.EnvSecurityToken, "session-1")
	cfg, errConfig := ConfigFromEnv()
	c, err := New(cfg)
	if err := errors.Join(errConfig, err); err != nil {
		t.Fatal(err)
	}
	if s, err := c.CurrentSession(t.Context()); s.Token != "session-1" || string(s.Secret) != testSecret {
		t.Errorf("got the session %v and the error %v; want the token and secret from the environment", s.AccessKeyID, err)
	}
}
