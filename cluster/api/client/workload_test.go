package client

import (
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/protocol"
)

// sessionRegion is a fake region that gives out sessions of one hour, numbered from 1. Its response to any other call
// names the session that has signed it.
type sessionRegion struct {
	*Client
	tokenFile string
	elapsed   atomic.Int64
	exchanges atomic.Int32 // the region rejects every session whose number is at most this value
	revoked   atomic.Int32 // the region rejects the sessions up to this number
	isDown    atomic.Bool  // makes token exchanges fail
}

func (r *sessionRegion) now() time.Time { return time.Unix(1e9, r.elapsed.Load()).UTC() }

func (r *sessionRegion) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	reject := func(status int, code string) { respondWith(status, `{"Code":"`+code+`","RequestId":"1"}`)(w, request) }
	if request.PostFormValue("Action") != protocol.ActionAssumeRoleWithOIDC {
		var number int32
		token := request.Header.Get("X-Acs-Security-Token") + request.PostFormValue("SecurityToken")
		if _, err := fmt.Sscanf(token, "session-%d", &number); err != nil || number <= r.revoked.Load() {
			reject(http.StatusBadRequest, protocol.CodeInvalidSecurityTokenExpired)
			return
		}
		respondWith(http.StatusOK, fmt.Sprintf(`{"RequestId":"1","Session":%d}`, number))(w, request)
		return
	}
	number := r.exchanges.Add(1)
	switch {
	case r.isDown.Load():
		reject(http.StatusServiceUnavailable, protocol.CodeServiceUnavailableTemporary)
	case strings.TrimSpace(request.PostFormValue("OIDCToken")) != "trusted":
		reject(http.StatusForbidden, protocol.CodeExchangeDenied)
	default:
		respondWith(http.StatusOK, fmt.Sprintf(
			`{"RequestId":"1","Credentials":{"AccessKeyId":"STS.1","AccessKeySecret":%q,"SecurityToken":"session-%d","Expiration":%q}}`,
			testSecret, number, r.now().Add(time.Hour).Format(time.RFC3339)))(w, request)
	}
}

func newSessionRegion(t *testing.T, change func(*Config)) *sessionRegion {
	r := &sessionRegion{tokenFile: filepath.Join(t.TempDir(), "token")}
	r.writeToken(t, "trusted\n")
	server := httptest.NewTLSServer(r)
	t.Cleanup(server.Close)
	r.Client = newClient(t, func(cfg *Config) {
		cfg.AccessKeyID = ""
		cfg.Secret = nil
		cfg.Workload = &Workload{RoleARN: protocol.RoleARN("1", "orders"), TokenFile: r.tokenFile}
		cfg.CA = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
		cfg.Now = r.now
		cfg.Timeout = time.Minute
		if change != nil {
			change(cfg)
		}
	}, server.URL)
	return r
}

func (r *sessionRegion) writeToken(t *testing.T, token string) {
	t.Helper()
	if err := os.WriteFile(r.tokenFile, []byte(token), 0o600); err != nil {
		t.Fatal(err)
	}
}

// wantSession makes a call, and requires that it is signed with the session that has the given number.
func (r *sessionRegion) wantSession(t *testing.T, want int) {
	t.Helper()
	var out struct{ Session int }
	if _, err := r.Call(t.Context(), protocol.ActionEncrypt, nil, &out); err != nil || out.Session != want {
		t.Errorf("got the session %d and the error %v, want the session %d", out.Session, err, want)
	}
}

func (r *sessionRegion) wantError(t *testing.T, code string) {
	t.Helper()
	_, err := r.Call(t.Context(), protocol.ActionEncrypt, nil, nil)
	if apiErr, ok := errors.AsType[*Error](err); !ok || apiErr.Code != code {
		t.Errorf("got the error %v, want %s", err, code)
	}
}

// The client renews a session when a fifth of its lifetime is left. A session lasts an hour here, so session 2 replaces
// session 1 after exactly 48 minutes.
func TestSessionIsRenewedInItsLastFifth(t *testing.T) {
	for _, signature := range []Signature{V3, V1SHA256} {
		r := newSessionRegion(t, func(cfg *Config) { cfg.Signature = signature })
		r.wantSession(t, 1)
		r.elapsed.Add(int64(48*time.Minute - time.Second))
		r.wantSession(t, 1)
		r.elapsed.Add(int64(time.Second))
		r.wantSession(t, 2)
		r.wantSession(t, 2)
	}
}

// A session lasts an hour. After 50 minutes its renewal fails, so the client keeps using it, and does not retry at every
// call. Once the session has expired, calls fail until the region gives out sessions again.
func TestFailedRenewalKeepsTheSessionUntilItExpires(t *testing.T) {
	r := newSessionRegion(t, nil)
	r.wantSession(t, 1)
	r.isDown.Store(true)
	r.elapsed.Add(int64(50 * time.Minute))
	r.wantSession(t, 1)
	r.wantSession(t, 1)
	if got := r.exchanges.Load(); got != 2 {
		t.Errorf("the client has made %d exchanges, want a pause after the second", got)
	}
	r.elapsed.Add(int64(10 * time.Minute))
	r.wantError(t, protocol.CodeServiceUnavailableTemporary)
	r.isDown.Store(false)
	r.wantSession(t, int(r.exchanges.Load())+1)
}

// When the region rejects a session, the client gets a new one and retries the call, but only once. It reads the token
// file again for each exchange.
func TestRevokedSessionIsReplacedOnceWithTheCurrentToken(t *testing.T) {
	r := newSessionRegion(t, nil)
	r.wantSession(t, 1)
	r.revoked.Store(1)
	r.wantSession(t, 2)

	r.revoked.Store(100) // The region rejects all further sessions too.
	r.wantError(t, protocol.CodeInvalidSecurityTokenExpired)
	if got := r.exchanges.Load(); got != 3 {
		t.Errorf("the client has made %d exchanges, want 3", got)
	}
	r.writeToken(t, "another")
	r.wantError(t, protocol.CodeExchangeDenied)
}

// Each token exchange creates a session with the next number. All eight calls must use session 1.
func TestConcurrentCallsShareOneExchange(t *testing.T) {
	r := newSessionRegion(t, nil)
	var calls sync.WaitGroup
	for range 8 {
		calls.Go(func() { r.wantSession(t, 1) })
	}
	calls.Wait()
}

func TestWorkloadGetsItsSessionFromThePartnerDuringAnOutage(t *testing.T) {
	dead := httptest.NewTLSServer(nil)
	dead.Close()
	r := newSessionRegion(t, func(cfg *Config) {
		cfg.Region = "east"
		cfg.PartnerEndpoints = cfg.Endpoints
		cfg.Endpoints = []string{dead.URL}
	})
	r.wantSession(t, 1)
	r.wantSession(t, 1)
}

func TestEmptyOrMissingTokenFileIsNamed(t *testing.T) {
	r := newSessionRegion(t, nil)
	r.writeToken(t, "\n")
	if _, err := r.Call(t.Context(), protocol.ActionEncrypt, nil, nil); !strings.Contains(fmt.Sprint(err), r.tokenFile) {
		t.Errorf("for an empty file: got the error %v; want it to name %s", err, r.tokenFile)
	}
	if err := os.Remove(r.tokenFile); err != nil {
		t.Fatal(err)
	}
	_, err := r.Call(t.Context(), protocol.ActionEncrypt, nil, nil)
	if !errors.Is(err, os.ErrNotExist) || errors.Is(err, ErrUnreachable) || !strings.Contains(err.Error(), r.tokenFile) {
		t.Errorf("for a missing file: got the error %v; want ErrNotExist for %s, and not ErrUnreachable", err, r.tokenFile)
	}
}

func TestNewRejectsBadWorkloads(t *testing.T) {
	for want, change := range map[string]func(*Config){
		"only to https":           func(cfg *Config) { cfg.Endpoints = []string{"http://127.0.0.1:1"} },
		"sent only to https":      func(cfg *Config) { cfg.PartnerEndpoints = []string{"http://127.0.0.1:1"} },
		"cannot be used together": func(cfg *Config) { cfg.AccessKeyID = "id" },
		"no token file":           func(cfg *Config) { cfg.Workload.TokenFile = "" },
		"role/USER":               func(cfg *Config) { cfg.Workload.RoleARN = "orders" },
	} {
		cfg := Config{
			Endpoints: []string{"https://127.0.0.1:1"},
			Region:    "east",
			Workload:  &Workload{RoleARN: protocol.RoleARN("1", "orders"), TokenFile: "token"},
		}
		change(&cfg)
		if _, err := New(cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want %q", err, want)
		}
	}
}

// A user may put the token itself into the variable for the token's file. The error must not print it.
func TestTokenInPlaceOfItsFileIsNotPrinted(t *testing.T) {
	const token = "eyJhbGciOiJFUzI1NiJ9.Y2xhaW1z.c2lnbmF0dXJl"
	_, err := WorkloadFromEnv(func(string) string { return token })
	if err == nil || strings.Contains(err.Error(), token) {
		t.Errorf("got the error %v; want one without the token", err)
	}
}

func TestAccessKeyInTheEnvironmentWinsOverAWorkload(t *testing.T) {
	for _, name := range []string{"MERIDIAN_CA", "MERIDIAN_CA_FILE", "MERIDIAN_PAIR", "MERIDIAN_PARTNER_ENDPOINT"} {
		t.Setenv(name, "")
	}
	t.Setenv("MERIDIAN_ENDPOINT", "https://127.0.0.1:1")
	t.Setenv(protocol.EnvRoleARN, protocol.RoleARN("1", "orders"))
	t.Setenv(protocol.EnvTokenFile, "token")
	for _, accessKey := range []string{"", "id"} {
		t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_ID", accessKey)
		t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_SECRET", accessKey)
		if cfg, err := ConfigFromEnv(); err != nil || (cfg.Workload == nil) != (accessKey != "") {
			t.Errorf("with the access key %q: got the workload %v and the error %v", accessKey, cfg.Workload, err)
		}
	}
}

func TestWorkloadFromEnvHasEverySetting(t *testing.T) {
	environment := map[string]string{
		protocol.EnvRoleARN:     "role",
		protocol.EnvTokenFile:   "file",
		protocol.EnvProviderARN: "provider",
		protocol.EnvSessionName: "name",
	}
	got, err := WorkloadFromEnv(func(name string) string { return environment[name] })
	want := Workload{RoleARN: "role", TokenFile: "file", ProviderARN: "provider", SessionName: "name"}
	if err != nil || got == nil || *got != want {
		t.Errorf("got the workload %+v and the error %v, want %+v", got, err, want)
	}
}

// The response to an exchange has a secret but no session token. The call fails, and must not hand that secret to its
// caller, who may log the response.
func TestResponseOfAFailedExchangeIsNotPassedOn(t *testing.T) {
	simulate(t, "no session token", func(p *simPair) {
		setHandlers(respondWith(http.StatusOK, `{"Credentials":{"AccessKeySecret":"`+testSecret+`"}}`), p.own...)
		c := p.client(p.own, asWorkload)
		resp, err := c.Call(p.Context(), protocol.ActionEncrypt, nil, nil)
		if !errors.Is(err, errMalformedResponse) {
			p.Errorf("got the error %v, want a malformed response", err)
		}
		if len(resp.Body) > 0 {
			p.Errorf("the response has the body %q, want none", resp.Body)
		}
	})
}

func asWorkload(cfg *Config) {
	cfg.AccessKeyID = ""
	cfg.Secret = nil
	cfg.Workload = &Workload{RoleARN: protocol.RoleARN("1", "orders"), Token: "trusted"}
}

// A workload has a session when its region fails. It must use that session in the partner, because its token may have
// expired since.
func TestSessionIsKeptWhenACallMovesToThePartner(t *testing.T) {
	simulate(t, "the region responds with 503", func(p *simPair) {
		region := new(sessionRegion)
		setHandlers(region.ServeHTTP, p.own...)
		setHandlers(region.ServeHTTP, p.partner...)
		region.Client = p.client(p.own, func(cfg *Config) {
			p.withPartner(cfg)
			asWorkload(cfg)
			cfg.Now = region.now
		})
		region.wantSession(p.T, 1)
		setHandlers(respondWith(http.StatusServiceUnavailable, unavailableBody), p.own...)
		region.wantSession(p.T, 1)
	})
}

// A program that signs requests itself needs all of the session, and its expiry to know when to ask again.
func TestCurrentSessionOfAWorkloadHasEveryField(t *testing.T) {
	r := newSessionRegion(t, nil)
	got, err := r.CurrentSession(t.Context())
	want := Session{AccessKeyID: "STS.1", Secret: []byte(testSecret), Token: "session-1", Expires: r.now().Add(time.Hour)}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("got the error %v and a session that differs (-want +got):\n%s", err, diff)
	}
}
