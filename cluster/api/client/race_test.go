package client

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/protocol"
)

// Every node of the client's region is "silent": it drops packets or is frozen, so that a call gets neither a response
// nor an error. The fallback region (a paired region, or one with replicas of the keys) must serve the first call
// within silenceLimit, and the next call immediately.
//
// The client gets there by a "race": after a short wait for a silent node, it also dials the other nodes and the
// fallback region.
func TestSilentRegionDelaysOnlyOneCall(t *testing.T) {
	for name, fault := range map[string]func(*simPair, *Client){
		"packets dropped": func(p *simPair, _ *Client) { silence(p.own...) },
		"processes frozen": func(p *simPair, _ *Client) {
			for _, n := range p.own {
				n.frozen.Store(true)
			}
		},
		"pooled connections": func(p *simPair, c *Client) {
			p.fillPool(c)
			silence(p.own...)
		},
		"one node refuses": func(p *simPair, _ *Client) {
			p.own[1].refusing.Store(true)
			silence(p.own[0], p.own[2])
		},
		"a node of the partner too": func(p *simPair, _ *Client) {
			silence(p.own...)
			silence(p.partner[0])
		},
	} {
		test := func(p *simPair, c *Client) {
			fault(p, c)
			p.wantServed(c, protocol.ActionDecrypt, silenceLimit, p.partner...)
			p.wantServed(c, protocol.ActionDecrypt, 0, p.partner...)
			p.wantRequests(2, p.partner...)
		}
		simulate(t, "partner/"+name, func(p *simPair) { test(p, p.pairClient()) })
		simulate(t, "replica/"+name, func(p *simPair) {
			test(p, p.client(p.own, func(cfg *Config) { cfg.Failover = p.client(p.partner, nil) }))
		})
	}
}

// The client's own region drops all packets. However long the caller's deadline is, the partner must serve the call
// within silenceLimit.
func TestSilentRegionDoesNotUseUpADeadline(t *testing.T) {
	for _, deadline := range []time.Duration{3 * time.Second, 5 * time.Second, 8 * time.Second, time.Minute} {
		simulate(t, deadline.String(), func(p *simPair) {
			silence(p.own...)
			ctx, cancel := context.WithTimeout(p.Context(), deadline)
			defer cancel()
			began := time.Now()
			_, err := p.pairClient().Call(ctx, protocol.ActionEncrypt, nil, nil)
			if took := time.Since(began); err != nil || took > silenceLimit {
				p.Errorf("got %v after %v, want a response within %v", err, took, silenceLimit)
			}
		})
	}
}

// A workload's client exchanges an OIDC token for temporary credentials (a session). Here it needs its first session,
// or a renewal, while its own region is unresponsive. It must get the session from the partner region within
// silenceLimit. If the client's own region is merely slow, a write must still go to that region.
func TestWorkloadDoesNotWaitForASilentRegion(t *testing.T) {
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("token"), 0o600); err != nil {
		t.Fatal(err)
	}
	newWorkload := func(p *simPair) *Client {
		// The clock of the simulation starts at 2000-01-01T00:00:00Z, so these credentials last one hour.
		for _, n := range slices.Concat(p.own, p.partner) {
			n.handler.set(respondWith(200, `{"Credentials":{"AccessKeyId":"id","AccessKeySecret":"`+testSecret+
				`","SecurityToken":"token","Expiration":"2000-01-01T01:00:00Z"}}`))
		}
		return p.client(p.own, func(cfg *Config) {
			p.withPartner(cfg)
			cfg.AccessKeyID = ""
			cfg.Secret = nil
			cfg.Workload = &Workload{RoleARN: "acs:ram::1234567890123456:role/app", TokenFile: token}
		})
	}
	simulate(t, "concurrent first calls", func(p *simPair) {
		silence(p.own...)
		c := newWorkload(p)
		var calls sync.WaitGroup
		for range 4 {
			calls.Go(func() { p.wantServed(c, protocol.ActionEncrypt, silenceLimit, p.partner...) })
		}
		calls.Wait()
		p.wantRequests(1+4, p.partner...) // one shared token exchange, and the four calls
	})
	simulate(t, "a write waits for a slow region", func(p *simPair) {
		slowDown(p.own...)
		c := newWorkload(p)
		var call sync.WaitGroup
		call.Go(func() { p.wantServed(c, protocol.ActionEncrypt, silenceLimit, p.partner...) })
		synctest.Wait()
		p.wantServed(c, protocol.ActionCreateKey, silenceLimit+slowHandshake, p.own...)
		call.Wait()
	})
	simulate(t, "renewal", func(p *simPair) {
		c := newWorkload(p)
		p.wantServed(c, protocol.ActionEncrypt, 0, p.own...)
		time.Sleep(50 * time.Minute) // The session lasts an hour, and is due for renewal.
		silence(p.own...)
		p.wantServed(c, protocol.ActionEncrypt, silenceLimit, p.partner...)
	})
}

// If a write's node does not accept the connection, the client also dials the other nodes of its region, and sends the
// write once. It never dials the partner, even if the whole region is unresponsive.
func TestWriteRacesOnlyWithinItsRegion(t *testing.T) {
	simulate(t, "two silent nodes", func(p *simPair) {
		silence(p.own[:2]...)
		c := p.pairClient()
		p.wantServed(c, protocol.ActionCreateKey, raceDelay, p.own[2])
		p.wantServed(c, protocol.ActionCreateKey, 0, p.own[2])
		p.wantRequests(2, p.own...)
	})
	simulate(t, "a silent region", func(p *simPair) {
		silence(p.own...)
		began := time.Now()
		_, err := p.pairClient().Call(p.Context(), protocol.ActionCreateKey, nil, nil)
		took := time.Since(began)
		if !errors.Is(err, ErrUnreachable) || errors.Is(err, ErrOutcomeUnknown) || took > raceDelay+dialTimeout {
			p.Fatalf("got %v after %v, want ErrUnreachable after one timeout", err, took)
		}
		for i, n := range p.own {
			if strings.Count(err.Error(), n.url) != 1 || p.partner[i].dials.Load() != 0 {
				p.Errorf("got %v; want %s named once, and no connection to the partner", err, n.url)
			}
		}
	})
	simulate(t, "cancelled after the first timeout", func(p *simPair) {
		silence(p.own...)
		ctx, cancel := context.WithCancel(p.Context())
		time.AfterFunc(dialTimeout+raceDelay/2, cancel)
		_, err := p.pairClient().Call(ctx, protocol.ActionCreateKey, nil, nil)
		if !errors.Is(err, context.Canceled) || errors.Is(err, ErrUnreachable) {
			p.Errorf("got %v, want only context.Canceled", err)
		}
	})
	simulate(t, "a connection as the race ends", func(p *simPair) {
		// The first node connects a millisecond before the second. The trace hook then delays the request, which already
		// has its connection. The write must still be sent only once.
		ctx := httptrace.WithClientTrace(p.Context(), &httptrace.ClientTrace{
			GotConn: func(httptrace.GotConnInfo) { time.Sleep(time.Second) },
		})
		p.own[0].latency.Store(int64(raceDelay + time.Millisecond))
		p.own[1].latency.Store(int64(2 * time.Millisecond))
		if _, err := p.client(p.own[:2], nil).Call(ctx, protocol.ActionCreateKey, nil, nil); err != nil {
			p.Error(err)
		}
		p.wantRequests(1, p.own...)
	})
}

// When another node connects first, the client abandons its attempt at the slow node. The test marks an attempt as
// abandoned with conn.forbid. That attempt must not send its request even if it gets a connection, or a write could run
// twice.
func TestAbandonedAttemptSendsNoRequest(t *testing.T) {
	simulate(t, "write", func(p *simPair) {
		c := p.client(p.own, nil)
		var conn connTracker
		conn.forbid()
		_, err := c.roundTrip(p.Context(), c.endpoints[0], &conn, &apiCall{action: protocol.ActionCreateKey}, nil)
		if !errors.Is(err, errNotConnected) {
			p.Errorf("got %v, want errNotConnected", err)
		}
		synctest.Wait()
		p.wantRequests(0, p.own...)
	})
}

// A node starts to drop all packets while the client has idle connections to it. Encrypt is retried on another node,
// and those connections are closed. A write ends with an unknown outcome, and is not retried. Either way, the next call
// goes straight to another node.
func TestPooledConnectionGoesSilent(t *testing.T) {
	simulate(t, "a read moves on", func(p *simPair) {
		c := p.pairClient()
		p.fillPool(c)
		silence(p.own[0])
		p.wantServed(c, protocol.ActionEncrypt, silenceLimit, p.own[1:]...)
		p.wantServed(c, protocol.ActionCreateKey, 0, p.own[1:]...)
		synctest.Wait()
		if open := p.own[0].open.Load(); open != 0 {
			p.Errorf("%d connections to the silent node are open, want 0", open)
		}
	})
	simulate(t, "a write is not repeated", func(p *simPair) {
		c := p.pairClient()
		p.fillPool(c)
		silence(p.own[0])
		if _, err := c.Call(p.Context(), protocol.ActionCreateKey, nil, nil); !errors.Is(err, ErrOutcomeUnknown) {
			p.Errorf("got %v, want ErrOutcomeUnknown", err)
		}
		p.wantRequests(0, p.own[1:]...)
		p.wantServed(c, protocol.ActionCreateKey, 0, p.own[1:]...)
	})
}

// Two nodes of the client's region drop all packets, and the third has a certificate for another host name. That points
// to a wrong configuration and not to an outage, so the call must return the certificate error and not fail over.
func TestUntrustedNodeAmongSilentOnesRulesOutThePartner(t *testing.T) {
	for untrusted := range 3 {
		simulate(t, fmt.Sprint("node ", untrusted), func(p *simPair) {
			silence(p.own...)
			p.own[untrusted].silent.Store(false)
			p.own[untrusted].url = "https://other.test:1"
			_, err := p.pairClient().Call(p.Context(), protocol.ActionEncrypt, nil, nil)
			if !errors.As(err, new(x509.HostnameError)) || errors.Is(err, ErrUnreachable) {
				p.Errorf("got %v, want the certificate's error and not ErrUnreachable", err)
			}
			p.wantRequests(0, p.partner...)
		})
	}
}

// The client checks whether a node is alive by opening a connection to it. That check must choose its HTTP proxy by the
// node's full URL, including the port, as a call does. The proxy here rejects everything.
func TestConnectionCheckUsesTheSameProxyAsACall(t *testing.T) {
	proxy := newFakeNode(t, respondWith(http.StatusForbidden, ""))
	c := newClient(t, nil, "https://kms.example.invalid:9410")
	c.http.Transport.(*http.Transport).Proxy = func(r *http.Request) (*url.URL, error) {
		if r.URL.Port() != "9410" {
			return nil, errors.New("the port is missing")
		}
		return url.Parse(proxy.URL)
	}
	err := c.checkConnection(t.Context(), c.endpoints[0].url)
	if err == nil || proxy.requests.Load() != 1 {
		t.Errorf("got %v, want the proxy's rejection", err)
	}
}

// One region is slow to connect, so the call goes to the other region first. If that region lacks the key or is
// unavailable, the client must go back and wait for the slow one. If it denies the call, the denial is final.
func TestCallReturnsToARegionThatOnlyLostTheRace(t *testing.T) {
	for name, newClient := range map[string]func(*simPair) *Client{
		"partner": (*simPair).pairClient,
		"replica": func(p *simPair) *Client {
			return p.client(p.own, func(cfg *Config) { cfg.Failover = p.client(p.partner, nil) })
		},
	} {
		simulate(t, name+"/the second region lacks the key", func(p *simPair) {
			slowDown(p.own...)
			setHandlers(respondWith(404, notFoundBody), p.partner...)
			c := newClient(p)
			p.wantServed(c, protocol.ActionDecrypt, silenceLimit+slowHandshake, p.own...)
			p.wantServed(c, protocol.ActionDecrypt, 0, p.own...)
			p.wantRequests(1, p.partner...)
		})
		simulate(t, name+"/the second region is slow during an outage", func(p *simPair) {
			slowDown(p.partner...)
			setHandlers(respondWith(503, unavailableBody), p.own...)
			c := newClient(p)
			c.outage.record(p.Context(), ErrUnreachable, false)
			p.wantServed(c, protocol.ActionDecrypt, silenceLimit+slowHandshake, p.partner...)
		})
	}
	simulate(t, "the region stays silent until the deadline", func(p *simPair) {
		silence(p.own...)
		setHandlers(respondWith(404, notFoundBody), p.partner...)
		ctx, cancel := context.WithTimeout(p.Context(), 4*time.Second)
		defer cancel()
		_, err := p.client(p.own[:1], p.withPartner).Call(ctx, protocol.ActionDecrypt, nil, nil)
		if !errors.Is(err, ErrUnreachable) || !errors.Is(err, context.DeadlineExceeded) {
			p.Errorf("got %v, want both ErrUnreachable and context.DeadlineExceeded", err)
		}
	})
	simulate(t, "the partner's denial is final", func(p *simPair) {
		slowDown(p.own...)
		setHandlers(respondWith(403, deniedBody), p.partner...)
		if _, err := p.pairClient().Call(p.Context(), protocol.ActionDecrypt, nil, nil); err == nil {
			p.Error("got a response, want the denial")
		}
		p.wantRequests(0, p.own...)
	})
}

// A call hangs on a pooled connection, and new connections to that node fail at once because there is no route. The
// client must treat the node as down, and get its response from another within silenceLimit.
func TestReadLeavesANodeWithoutARoute(t *testing.T) {
	for _, failure := range []error{syscall.EHOSTUNREACH, syscall.ENETUNREACH, errNoRoute} {
		simulate(t, failure.Error(), func(p *simPair) {
			c := p.pairClient()
			p.fillPool(c)
			silence(p.own[0])
			p.own[0].dialError.Store(&failure)
			p.wantServed(c, protocol.ActionEncrypt, silenceLimit, p.own[1:]...)
		})
	}
}

// A NAT silently drops all four pooled connections to a healthy node. The first write times out with an unknown
// outcome, at the caller's deadline or at the client's own timeout. The client must then discard the whole pool, so
// that the next write succeeds at once on the same node.
func TestTimeoutClosesSilentConnectionsToALiveNode(t *testing.T) {
	for _, deadline := range []time.Duration{time.Second, time.Minute} {
		simulate(t, deadline.String(), func(p *simPair) {
			c := p.client(p.own, nil)
			p.fillPool(c)
			p.own[0].forgotten.Store(4)
			ctx, cancel := context.WithTimeout(p.Context(), deadline)
			defer cancel()
			if _, err := c.Call(ctx, protocol.ActionCreateKey, nil, nil); !errors.Is(err, ErrOutcomeUnknown) {
				p.Errorf("got %v, want ErrOutcomeUnknown", err)
			}
			p.wantServed(c, protocol.ActionCreateKey, time.Millisecond, p.own[0])
		})
	}
}

// When a call is slow, the client opens an extra connection to check that the node is alive. Those checks must not add
// to the load of a node that is merely busy.
func TestRaceDoesNotAddToAnOverload(t *testing.T) {
	simulate(t, "calls share a check", func(p *simPair) {
		const count = 20
		p.own[0].handler.set(respondAfter(time.Second))
		c := p.pairClient()
		var calls sync.WaitGroup
		for range count {
			calls.Go(func() { p.wantServed(c, protocol.ActionEncrypt, time.Second, p.own[0]) })
			time.Sleep(time.Millisecond)
		}
		calls.Wait()
		if got := p.own[0].dials.Load(); got != count+1 {
			p.Errorf("got %d connections, want one for each of %d calls and one check", got, count)
		}
	})
	// The first node does not respond, so the client opens a connection to check that the second node is alive. Two
	// calls wait for that one check, and the call that started it times out first. The other call must still learn that
	// the check has succeeded.
	simulate(t, "a check outlasts the call that started it", func(p *simPair) {
		silence(p.own[0])
		p.own[1].latency.Store(int64(raceDelay))
		c := p.client(p.own[:2], nil)
		ctx, cancel := context.WithTimeout(p.Context(), raceDelay*3/2)
		defer cancel()
		var call sync.WaitGroup
		call.Go(func() { _, _ = c.Call(ctx, protocol.ActionEncrypt, nil, nil) })
		time.Sleep(time.Millisecond)
		p.wantServed(c, protocol.ActionEncrypt, 3*raceDelay, p.own[1])
		call.Wait()
	})
	// A write hangs at the first node, and new connections to both nodes time out. Meanwhile the first node serves an
	// Encrypt on a pooled connection, which shows that it is alive. So when the write times out, the client must keep
	// its pooled connections.
	simulate(t, "a node that responds keeps its pool", func(p *simPair) {
		c := p.client(p.own[:2], nil)
		p.fillPool(c)
		silence(p.own[1])
		p.own[0].dialError.Store(new(os.ErrDeadlineExceeded))
		slowDown(p.own[0])
		p.own[0].handler.set(hang)
		var call sync.WaitGroup
		call.Go(func() { _, _ = c.Call(p.Context(), protocol.ActionCreateKey, nil, nil) })
		time.Sleep(time.Second)
		p.own[0].handler.set(respondWith(200, okBody))
		p.wantServed(c, protocol.ActionEncrypt, 0, p.own[0])
		call.Wait()
		p.wantServed(c, protocol.ActionEncrypt, 0, p.own[0])
	})
}

// A call is waiting because the first node does not respond, and new connections to the second node are slow. Meanwhile
// the second node serves another call, which shows that it is alive. The waiting call must then go to that node, and
// not to the partner region.
func TestNodeThatRespondsToOtherCallsWins(t *testing.T) {
	for _, wasSent := range []bool{false, true} {
		simulate(t, fmt.Sprint("sent: ", wasSent), func(p *simPair) {
			c := p.client(p.own[:2], p.withPartner)
			if wasSent {
				p.fillPool(c)
			}
			callSecondNode := func() {
				c.current.Store(1)
				p.wantServed(c, protocol.ActionEncrypt, 0, p.own[1])
			}
			callSecondNode()
			c.current.Store(0)
			silence(p.own[0])
			slowDown(p.own[1])
			var call sync.WaitGroup
			call.Go(func() { p.wantServed(c, protocol.ActionEncrypt, silenceLimit, p.own[1]) })
			time.Sleep(time.Second)
			callSecondNode()
			call.Wait()
			p.wantRequests(0, p.partner...)
		})
	}
}

// The client sends the action SyncKeys to a node that has stopped responding, and the other nodes return 503. The
// unresponsive node may have applied the request, so the error must report an unknown outcome as well as the timeout.
func TestAbandonedSyncKeysHasAnUnknownOutcome(t *testing.T) {
	simulate(t, "no other node serves", func(p *simPair) {
		c := p.client(p.own, nil)
		p.fillPool(c)
		silence(p.own[0])
		setHandlers(respondWith(503, unavailableBody), p.own[1:]...)
		_, err := c.SendRows(p.Context(), protocol.ActionSyncKeys, nil, []byte{0}, new(struct{}))
		if !errors.Is(err, ErrOutcomeUnknown) || !errors.Is(err, context.DeadlineExceeded) {
			p.Errorf("got %v, want both ErrOutcomeUnknown and context.DeadlineExceeded", err)
		}
	})
}
