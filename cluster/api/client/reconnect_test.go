package client

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"meridian/cluster/protocol"
)

// serviceClient has one endpoint for each region, as with two Kubernetes Services.
func (p *simPair) serviceClient() *Client {
	return p.client(p.own[:1], func(cfg *Config) {
		cfg.Timeout = DefaultTimeout
		cfg.Region = "east"
		cfg.PartnerEndpoints = urlsOf(p.partner[:1])
	})
}

// The region has a single endpoint, and the first connection to it hangs because its SYN or TLS handshake is dropped.
// The client cannot fail over, because there is no partner region or the partner is down. So it must dial again, and
// send the request exactly once.
func TestLostConnectionAttemptFailsNoCall(t *testing.T) {
	for _, action := range []string{protocol.ActionDecrypt, protocol.ActionCreateKey} {
		for _, partner := range []string{"no", "silent", "refusing"} {
			for _, lost := range []string{"SYN", "handshake"} {
				simulate(t, fmt.Sprintf("%s, %s partner, lost %s", action, partner, lost), func(p *simPair) {
					c := p.serviceClient()
					if partner == "no" {
						c = p.client(p.own[:1], nil)
					}
					p.partner[0].silent.Store(partner == "silent")
					p.partner[0].refusing.Store(partner == "refusing")
					if lost == "SYN" {
						p.own[0].lostDials.Store(1)
					} else {
						p.own[0].forgotten.Store(1)
					}
					p.wantServed(c, action, DefaultTimeout, p.own[0])
					p.wantRequests(1, p.own...)
				})
			}
		}
	}
	simulate(t, "a short deadline", func(p *simPair) {
		silence(p.partner...)
		p.own[0].lostDials.Store(1)
		ctx, cancel := context.WithTimeout(p.Context(), 3*time.Second)
		defer cancel()
		if _, err := p.serviceClient().Call(ctx, protocol.ActionDecrypt, nil, nil); err != nil {
			p.Error(err)
		}
	})
}

// Both regions drop all packets. Decrypt keeps dialing until the client's timeout, and a write gives up after two dial
// timeouts. Both return ErrUnreachable.
func TestReconnectingEndsAtTheTimeout(t *testing.T) {
	for action, want := range map[string]time.Duration{
		protocol.ActionDecrypt:   DefaultTimeout,
		protocol.ActionCreateKey: 2 * dialTimeout,
	} {
		simulate(t, action, func(p *simPair) {
			silence(p.own[0], p.partner[0])
			began := time.Now()
			_, err := p.serviceClient().Call(p.Context(), action, nil, nil)
			if took := time.Since(began); !errors.Is(err, ErrUnreachable) || took != want {
				p.Errorf("got %v after %v, want ErrUnreachable after %v", err, took, want)
			}
		})
	}
}
