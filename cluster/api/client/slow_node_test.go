package client

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/protocol"
)

// slowCall is a slow node's response time. It is far longer than raceDelay, after which the client checks whether the
// node is still alive.
const slowCall = 8 * time.Second

// clientOfSlowNode returns a client with idle connections to its first node. That node's responses take the duration
// slowCall.
func (p *simPair) clientOfSlowNode() *Client {
	c := p.pairClient()
	p.fillPool(c)
	p.own[0].handler.set(respondAfter(slowCall))
	return c
}

// A node takes eight seconds to respond. The client must wait, and not send the request elsewhere, as long as the node
// shows signs of life: it accepts a new connection, even slowly, or actively refuses one.
func TestSlowNodeKeepsItsCall(t *testing.T) {
	for name, change := range map[string]func(*simNode){
		"slow call":      func(*simNode) {},
		"slow handshake": func(n *simNode) { n.latency.Store(int64(time.Second)) },
		"shutting down":  func(n *simNode) { n.refusing.Store(true) },
	} {
		simulate(t, name, func(p *simPair) {
			c := p.clientOfSlowNode()
			change(p.own[0])
			p.wantServed(c, protocol.ActionEncrypt, slowCall, p.own[0])
			p.wantRequests(filledPoolSize+1, p.own...) // the requests that opened the pool's connections, plus this call once
		})
	}
}

// A write has been sent to a node that is slow both to respond and to accept new connections, so it looks dead. The
// client must wait for it anyway, because repeating the write on another node could apply it twice.
func TestWriteWaitsForItsSlowNode(t *testing.T) {
	simulate(t, "other nodes connect first", func(p *simPair) {
		c := p.clientOfSlowNode()
		p.own[0].latency.Store(int64(slowCall))
		p.wantServed(c, protocol.ActionCreateKey, slowCall, p.own[0])
	})
}

func TestSlowHandshakeIsAwaitedIfNoOtherNodeCanServe(t *testing.T) {
	simulate(t, "an untrusted node rules out the partner", func(p *simPair) {
		const handshake = 2 * time.Second
		p.own[0].latency.Store(int64(handshake))
		p.own[1].url = "https://other.test:1" // a host name that the node's certificate does not cover
		p.wantServed(p.client(p.own[:2], p.withPartner), protocol.ActionEncrypt, handshake, p.own[0])
	})
	simulate(t, "the faster nodes are unavailable", func(p *simPair) {
		const handshake = time.Second
		p.own[0].latency.Store(int64(handshake))
		setHandlers(respondWith(503, unavailableBody), p.own[1:]...)
		p.wantServed(p.pairClient(), protocol.ActionEncrypt, handshake, p.own[0])
	})
}

// Connecting to the client's own region takes a second, while connecting to the partner region is instant. The client
// fails over only after silenceLimit, which is longer than a second. So its own region must serve the call.
func TestDistantRegionIsPreferredToANearPartner(t *testing.T) {
	const handshake = time.Second
	moveAway := func(p *simPair) {
		for _, n := range p.own {
			n.latency.Store(int64(handshake))
		}
	}
	simulate(t, "all nodes respond", func(p *simPair) {
		moveAway(p)
		p.wantServed(p.pairClient(), protocol.ActionEncrypt, handshake, p.own[0])
	})
	simulate(t, "the first node is silent", func(p *simPair) {
		moveAway(p)
		silence(p.own[0])
		// The call takes two handshakes: one to find a live node, and another to open the call's connection.
		p.wantServed(p.pairClient(), protocol.ActionEncrypt, raceDelay+2*handshake, p.own[1:]...)
	})
}

// Responses to other calls prove that a node is alive, so the client need not test it with a new connection.
func TestNodeThatServesOtherCallsGetsNoHandshake(t *testing.T) {
	simulate(t, "beside a slow call", func(p *simPair) {
		c := p.clientOfSlowNode()
		var call sync.WaitGroup
		call.Go(func() { p.wantServed(c, protocol.ActionEncrypt, slowCall, p.own[0]) })
		synctest.Wait()

		const quickCall = raceDelay / 2
		p.own[0].handler.set(respondAfter(quickCall))
		for range slowCall/quickCall + 1 { // until the slow call has ended
			p.wantServed(c, protocol.ActionEncrypt, raceDelay, p.own[0])
		}
		call.Wait()
		if got := p.own[0].dials.Load(); got != filledPoolSize {
			p.Errorf("got %d connections, want only the %d of the pool", got, filledPoolSize)
		}
	})
}

// CheckPolicy may read every key. It can take until the caller's deadline, and is not cut short by Config.Timeout.
func TestCheckPolicyMayTakeUntilTheCallersDeadline(t *testing.T) {
	simulate(t, "twice the timeout", func(p *simPair) {
		c := p.client(p.own, func(cfg *Config) { cfg.Timeout = 10 * time.Second })
		setHandlers(respondAfter(20*time.Second), p.own...)
		ctx, cancel := context.WithTimeout(p.Context(), time.Minute)
		defer cancel()
		if _, err := c.CallMeridian(ctx, protocol.ActionCheckPolicy, nil, nil); err != nil {
			p.Errorf("got the error %v, want none", err)
		}
	})
}
