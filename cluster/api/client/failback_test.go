package client

import (
	"net/http"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/protocol"
)

const (
	failbackLimit = 15 * time.Second
	farRoundTrip  = 250 * time.Millisecond
)

var respondUnavailable = respondWith(http.StatusServiceUnavailable, unavailableBody)

// failedOverClient returns a client that has left its first endpoint, which still returns 503.
func (p *simPair) failedOverClient() *Client {
	c := p.client(p.own, func(cfg *Config) { cfg.Timeout = DefaultTimeout })
	p.own[0].handler.set(respondUnavailable)
	p.wantServed(c, protocol.ActionEncrypt, time.Second, p.own[1:]...)
	return c
}

// respondTo returns a handler that responds to one action with body, and passes the others on.
func respondTo(action, body string, others http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Acs-Action") == action {
			respondWith(http.StatusOK, body)(w, r)
		} else {
			others(w, r)
		}
	}
}

// The other nodes are far away, and calls are so rare that each needs a new connection. No call may go to the first
// node while that does not serve. Once it does, the client must return without the help of a call.
func TestClientReturnsToItsFirstEndpointOnceItServes(t *testing.T) {
	const root = `{"IdentityType":"Account"}`
	for name, handler := range map[string]http.HandlerFunc{
		"sealed":   respondUnavailable,
		"hung":     hang,
		"no lease": respondTo(protocol.ActionGetCallerIdentity, okBody, respondUnavailable),
		"sealed, for root": respondTo(protocol.ActionGetCallerIdentity, root,
			respondTo(protocol.ActionDescribeRegions, okBody, respondUnavailable)),
	} {
		simulate(t, name, func(p *simPair) {
			for _, n := range p.own[1:] {
				n.latency.Store(int64(2 * farRoundTrip))
			}
			c := p.failedOverClient()
			p.own[0].handler.set(handler)
			for range 3 {
				time.Sleep(time.Minute + time.Second)
				p.wantServed(c, protocol.ActionEncrypt, 2*farRoundTrip, p.own[1])
			}

			p.own[0].handler.set(respondWith(http.StatusOK, okBody))
			time.Sleep(failbackLimit)
			requests := p.own[0].requests.Load()
			p.wantServed(c, protocol.ActionEncrypt, 0, p.own[0])
			time.Sleep(time.Minute)
			p.wantRequests(requests+1, p.own[0]) // the checks have ended
		})
	}
}

func TestHungCheckLeavesTheConnectionsOfCallsOpen(t *testing.T) {
	simulate(t, "for 30 seconds", func(p *simPair) {
		c := p.failedOverClient()
		p.own[0].handler.set(hang)
		time.Sleep(30 * time.Second)
		p.wantServed(c, protocol.ActionEncrypt, 0, p.own[1])
		if got := p.own[1].dials.Load(); got != 1 {
			p.Errorf("the calls opened %d connections, want 1", got)
		}
	})
}

// A linked region may call only SyncKeys, so its check would be denied.
func TestLinkDoesNotCheckItsFirstEndpoint(t *testing.T) {
	simulate(t, "after a failover", func(p *simPair) {
		c := p.client(p.own, func(cfg *Config) { cfg.AccessKeyID = protocol.LinkKeyPrefix + "east" })
		p.own[0].handler.set(respondUnavailable)
		p.wantServed(c, protocol.ActionSyncKeys, 0, p.own[1])
		time.Sleep(time.Minute)
		p.wantRequests(1, p.own[0])
	})
}

func TestChecksOfTheFirstEndpointEnd(t *testing.T) {
	simulate(t, "at a rejection", func(p *simPair) {
		p.failedOverClient()
		p.own[0].handler.set(respondWith(http.StatusForbidden, deniedBody))
		time.Sleep(time.Minute)
		p.wantRequests(2, p.own[0]) // the call and one check
	})
	simulate(t, "at Close, although a call outlives it", func(p *simPair) {
		c := p.failedOverClient()
		p.own[0].handler.set(hang)
		p.own[1].handler.set(respondAfter(time.Second))
		time.Sleep(probeInterval)
		var call sync.WaitGroup
		call.Go(func() { p.wantServed(c, protocol.ActionEncrypt, time.Second, p.own[1]) })
		synctest.Wait()

		began := time.Now()
		c.Close()
		if took := time.Since(began); took != 0 {
			p.Errorf("Close took %v, want no time", took)
		}
		call.Wait()
		time.Sleep(time.Minute)
		p.wantRequests(2, p.own[0]) // the first call and one check
	})
	simulate(t, "when the client is dropped", func(p *simPair) {
		checks := new(failback)
		checks.start(new(Client))
		runtime.GC()
		time.Sleep(probeInterval)
		synctest.Wait()
		if checks.isRunning.Load() {
			p.Error("the checks continue, want them ended")
		}
	})
}

// The nodes are 250 ms away, and hold a read for 4 s or a write for 8 s during an election. The client must wait.
func TestCallWaitsForAFarElection(t *testing.T) {
	for action, hold := range map[string]time.Duration{
		protocol.ActionEncrypt:   4 * time.Second,
		protocol.ActionCreateKey: 8 * time.Second,
	} {
		simulate(t, action, func(p *simPair) {
			for _, n := range p.own {
				n.latency.Store(int64(2 * farRoundTrip))
			}
			setHandlers(respondAfter(hold+farRoundTrip), p.own...)
			p.wantServed(p.pairClient(), action, hold+3*farRoundTrip, p.own[0])
			p.wantRequests(1, p.own...)
		})
	}
}
