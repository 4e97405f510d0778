//go:build measure

package measure

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"meridian/cluster/access/oidc"
	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/loadgen"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
)

const (
	podSubject  = "system:serviceaccount:production:payments"
	issuerKeyID = "first"
)

// pod simulates a Kubernetes workload. It has an OIDC token, with which it may sign in as a Meridian user.
type pod struct {
	*user
	token string
	key   *oidctest.Key
}

func newPod(r *harness.Regions) *pod {
	p := &pod{user: newUser(r)}
	root := r.Client(p.region)
	key := oidctest.NewRSAKey(r.T, issuerKeyID, 2048)
	harness.MustMeridian[struct{}](r.T, root, protocol.ActionCreateIssuer, map[string]string{
		"IssuerName": "cluster", "IssuerUrl": oidctest.URL, "Audiences": oidctest.Audience, "Keys": oidctest.KeySet(r.T, key),
	})
	harness.MustMeridian[struct{}](r.T, root, protocol.ActionAddUserTrust, map[string]string{
		"UserName": p.name, "Issuer": "cluster", "Subject": podSubject,
	})
	claims := oidctest.Claims(podSubject, time.Now())
	*claims.Expiry += 3600
	p.token = key.Sign(r.T, claims)
	p.key = key
	return p
}

// asPerson returns a copy of the pod that authenticates as a person, with an ID token from a second OIDC issuer. The
// person belongs to a group that may sign in as the pod's user. 10,000 other people of that issuer are banned from
// signing in, so that the benchmark includes the cost of checking the list of bans.
func (p pod) asPerson() *pod {
	t := p.regions.T
	call := func(action string, params map[string]string) {
		harness.MustMeridian[struct{}](t, p.regions.Client(p.region), action, params)
	}
	call(protocol.ActionCreateIssuer, map[string]string{
		"IssuerName": "company", "IssuerUrl": oidctest.URL, "Audiences": oidctest.Audience, "Keys": oidctest.KeySet(t, p.key),
		"NameClaim": "email",
	})
	call(protocol.ActionAddUserTrust, map[string]string{"UserName": p.name, "Issuer": "company", "Claims": `["groups=admins"]`})
	for range 100 {
		var people []string
		for range 100 {
			people = append(people, strconv.Quote(rand.Text()))
		}
		call(protocol.ActionLockOutPeople, map[string]string{"Issuer": "company", "People": "[" + strings.Join(people, ",") + "]"})
	}
	p.token = p.key.Sign(t, oidctest.Claims("f81d4fae-7dec-11d0-a765-00a0c91e6bf6", time.Now()),
		`{"email": "ada.lovelace@example.com", "email_verified": true, "groups": ["staff", "admins"]}`)
	return &p
}

// exchangeRequest returns the wire bytes of a request that exchanges an OIDC token for temporary credentials.
func (p *pod) exchangeRequest(token string) []byte {
	body := url.Values{
		"Action":          {protocol.ActionAssumeRoleWithOIDC},
		"Version":         {protocol.STSVersion},
		"Format":          {"JSON"},
		"RoleArn":         {protocol.RoleARN(devregion.Account, p.name)},
		"RoleSessionName": {"credentials-go-1798430400000000"},
		"OIDCToken":       {token},
	}.Encode()
	return fmt.Appendf(nil, "POST / HTTP/1.1\r\nHost: %s\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s",
		p.region.Nodes[0].API, formType, len(body), body)
}

// newSessions exchanges the pod's OIDC token for count sessions. It also returns the server's CPU time per exchange.
func (p *pod) newSessions(count int) ([]loadgen.Key, measured) {
	sessions := make([]loadgen.Key, count)
	requests := slices.Repeat([][]byte{p.exchangeRequest(p.token)}, count)
	return sessions, p.sendEach(requests, func(i int, body []byte) error {
		var response struct {
			Credentials struct{ AccessKeyId, AccessKeySecret, SecurityToken string }
		}
		err := json.Unmarshal(body, &response)
		got := response.Credentials
		sessions[i] = loadgen.Key{
			ID: got.AccessKeyId, Secret: crypto.Secret(got.AccessKeySecret), SessionToken: got.SecurityToken, Signature: client.V3,
		}
		return err
	})
}

// encryptWithEach makes one small Encrypt call with each of these access keys or sessions.
func (u *user) encryptWithEach(keys []loadgen.Key) measured {
	call := u.encrypt(smallSize)
	var requests [][]byte
	for _, key := range keys {
		requests = append(requests, loadgen.NewSigner(u.region.Nodes[0].API, key, call).Append(nil, time.Now()))
	}
	return u.sendEach(requests, func(int, []byte) error { return nil })
}

// sendEach sends each request once over TLS, and passes each response's body to the given function. All requests must
// succeed.
func (u *user) sendEach(requests [][]byte, receive func(i int, body []byte) error) measured {
	t := u.regions.T
	node := u.region.Nodes[0]
	endpoint := loadgen.Endpoint{Address: node.API, TLS: harness.TLSConfig(t, u.region)}
	connections := min(tlsRound.Connections, len(requests))
	send := func(first int) error {
		conn, err := loadgen.Dial(t.Context(), endpoint)
		if err != nil {
			return err
		}
		defer conn.Close()
		for i := first; i < len(requests); i += connections {
			status, body, err := conn.Do(requests[i], clitest.Timeout)
			if err != nil || status != http.StatusOK {
				return fmt.Errorf("request %d: status %d, body %s, error %v", i, status, body, err)
			}
			if err := receive(i, body); err != nil {
				return err
			}
		}
		return nil
	}
	before := cpu(u.regions, node)
	var senders sync.WaitGroup
	for first := range connections {
		senders.Go(func() {
			if err := send(first); err != nil {
				t.Error(err)
			}
		})
	}
	senders.Wait()
	return measured{cpu: (cpu(u.regions, node) - before) / time.Duration(len(requests))}
}

// BenchmarkSessions compares the server's CPU time for an Encrypt that is signed with a session (temporary credentials)
// with that for one signed with the same user's access key. It also measures the first call of a session, which the
// node has not cached yet, and the token exchange that creates a session.
func BenchmarkSessions(b *testing.B) {
	p := newPod(harness.StartRegions(b, 1, 1, "aws.enabled=true"))
	sessions, _ := p.newSessions(1)
	session := *p.user
	session.accessKey = sessions[0]
	logins, _ := p.asPerson().newSessions(1)
	login := *p.user
	login.accessKey = logins[0]
	waitUntilIdle(p.regions)
	compare := func(name string, withSession, withAccessKey func() measured) {
		results := alternate(withSession, withAccessKey)
		reportRatio(b, name, cpuMicroseconds, results[0], results[1])
	}
	compare("v3", session.encryptOverTLS(client.V3), p.encryptOverTLS(client.V3))
	compare("login", login.encryptOverTLS(client.V3), p.encryptOverTLS(client.V3))
	compare("v1", session.encryptOverTLS(client.V1), p.encryptOverTLS(client.V1))
	compare("aws", session.encryptThroughAWS, p.encryptThroughAWS)
	compare("noise", p.encryptOverTLS(client.V3), p.encryptOverTLS(client.V3))

	// A node caches a session's temporary credentials at their first use. To measure cache misses, each call needs a new
	// session.
	var exchanges series
	firstCalls := func() measured {
		sessions, exchange := p.newSessions(int(tlsRound.Count))
		exchanges = append(exchanges, exchange)
		return p.encryptWithEach(sessions)
	}
	accessKey := p.accessKey
	accessKey.Signature = client.V3
	results := alternate(firstCalls, func() measured {
		// The other side of this comparison must first create its sessions, which leaves the server with garbage to collect
		// and audit records to compress. To be fair, create as many sessions before the calls with the access key.
		p.newSessions(int(tlsRound.Count))
		return p.encryptWithEach(slices.Repeat([]loadgen.Key{accessKey}, int(tlsRound.Count)))
	})
	reportRatio(b, "uncached", cpuMicroseconds, results[0], results[1])
	reportRatio(b, "exchange", cpuMicroseconds, exchanges[1:], results[1])
}

// A node exchanges an OIDC token for 100,000 sessions (temporary credentials), and serves a call with each. It must
// keep serving other callers, stay below memoryBound, and write nothing to the Raft log for the sessions.
func TestFloodOfSessions(t *testing.T) {
	const count = 100_000
	f := startFlooded(t, 1)
	p := newPod(f.Regions)
	// On a busy host, a new node may still be committing the last Raft commands that set up its region.
	const maxStartupCommands = 3
	before := appliedIndexOf(f.Regions, f.node)
	f.wantServedDuring(func() {
		sessions, _ := p.newSessions(count)
		p.encryptWithEach(sessions)
		p.encryptWithEach(sessions[:count/10]) // the node has evicted these from its cache
	})
	if after := appliedIndexOf(f.Regions, f.node); before == 0 || after > before+maxStartupCommands {
		t.Errorf("the applied index went from %.0f to %.0f; want no command for an exchange", before, after)
	}
}

// While a node rejects a flood of invalid OIDC tokens, a pod with a valid token still gets sessions and encrypts.
func TestFloodOfBadExchanges(t *testing.T) {
	claims := oidctest.Claims(podSubject, time.Now())
	forger := oidctest.NewRSAKey(t, issuerKeyID, 2048)
	large := claims
	large.Audience = slices.Repeat([]string{"a"}, oidc.MaxTokenBytes/6)
	for _, tc := range []struct{ name, token, code string }{
		{"wrong signature", forger.Sign(t, claims), protocol.CodeExchangeDenied},
		{"unknown key", oidctest.NewKey(t, "unknown").Sign(t, claims), protocol.CodeExchangeDenied},
		{"many claims", forger.Sign(t, large), protocol.CodeExchangeDenied},
		{"too long", strings.Repeat("a", 3*oidc.MaxTokenBytes), protocol.CodeOIDCTokenInvalid},
	} {
		t.Run(tc.name, func(t *testing.T) {
			f := startFlooded(t, 1, highConnectionLimit)
			p := newPod(f.Regions)
			request := p.exchangeRequest(tc.token)
			rejected := fmt.Sprintf("requests_total{action=%q,code=%q}", protocol.ActionAssumeRoleWithOIDC, tc.code)
			var stopPod, stopFlood func()
			f.wantServedDuring(func() {
				stopPod = f.restartPod(p)
				stopFlood = f.startAttack(attack{protocol: "http/1.1", first: request, drip: request}, f.node.API, floodSize)
				f.await("the node rejects the flood's tokens", func() bool { return f.metric(rejected) >= floodSize })
			}, apiCall{action: "CreateKey"})
			stopPod()
			stopFlood()
			t.Logf("the node rejected %.0f tokens", f.metric(rejected))
			f.awaitRelease()
		})
	}
}

// restartPod keeps starting a client that connects, exchanges the pod's token and encrypts. None of that may fail.
func (f *flooded) restartPod(p *pod) (stop func()) {
	tokenFile := filepath.Join(f.T.TempDir(), "token")
	f.check(os.WriteFile(tokenFile, []byte(p.token), 0o600))
	_, cfg := f.clientOf(devregion.AccessKeyID, client.V3)
	cfg.AccessKeyID = ""
	cfg.Secret = nil
	cfg.Workload = &client.Workload{RoleARN: protocol.RoleARN(devregion.Account, p.name), TokenFile: tokenFile}
	call := p.encrypt(smallSize)
	return repeatInBackground(f.T, 1, 20*time.Millisecond, func(context.Context) {
		c, err := client.New(*cfg)
		if err == nil {
			defer c.Close()
			_, err = c.Call(f.T.Context(), call.Action, call.Params, nil)
		}
		if err != nil {
			f.T.Errorf("a pod's call failed: %v", err)
		}
	})
}
