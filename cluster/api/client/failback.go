package client

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"time"
	"weak"

	"meridian/cluster/protocol"
)

// failback returns a client to its first endpoint, which is usually the nearest, once that serves again.
type failback struct {
	isRunning atomic.Bool
	probe     backgroundProbe
}

// start checks the first endpoint of c every probeInterval, unless that is already happening. The goroutine has only a
// weak pointer, so it also ends if a program drops the client without closing it.
func (f *failback) start(c *Client) {
	isLink := strings.HasPrefix(c.cfg.AccessKeyID, protocol.LinkKeyPrefix) // a linked region may call only SyncKeys
	if isLink || f.isRunning.Load() || !f.isRunning.CompareAndSwap(false, true) {
		return
	}
	client := weak.Make(c)
	f.probe.start(func(ctx context.Context) {
		defer f.isRunning.Store(false)
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(probeInterval):
			}
			if c := client.Value(); c == nil || c.tryFailback(ctx) {
				return
			}
		}
	})
}

// stop ends the checks for good, so that a call that outlives Close does not start them again.
func (f *failback) stop() {
	f.probe.mu.Lock()
	f.probe.isClosed = true
	f.probe.mu.Unlock()
	f.probe.stop()
}

// tryFailback makes the first endpoint current if it serves. It reports whether the checks should end, which they also
// do if the credentials no longer work: more checks would only fill the audit log. The next call starts them again.
func (c *Client) tryFailback(ctx context.Context) (isDone bool) {
	signer, ok := c.currentSigner()
	if !ok || c.current.Load() == 0 {
		return true
	}
	var conn connTracker
	err := c.checkServes(ctx, c.endpoints[0], signer, &conn)
	c.endpoints[0].isFailing.Store(err != nil && conn.isConnected())
	if err == nil {
		c.current.Store(0)
		return true
	}
	apiErr, isResponse := errors.AsType[*Error](err)
	return isResponse && apiErr.Code != CodeHTTP && apiErr.Status < http.StatusTooManyRequests
}

// currentSigner returns credentials that last for a check. It never exchanges a workload's token.
func (c *Client) currentSigner() (_ *credentials, ok bool) {
	if c.cfg.Workload == nil {
		signer, err := c.cfg.signer()
		return signer, err == nil
	}
	s := c.session.Load()
	if s == nil || s.expires.Sub(c.cfg.Now()) < probeInterval {
		return nil, false
	}
	return &s.credentials, true
}

// checkServes returns nil if node has a lease and is not sealed. It needs no permission. It bypasses Client.attempt,
// which after a timeout would close the idle connections that calls are using.
func (c *Client) checkServes(ctx context.Context, node *endpoint, signer *credentials, conn *connTracker) error {
	ctx, cancel := context.WithTimeout(ctx, min(2*c.cfg.Timeout, probeInterval))
	defer cancel()
	node = &endpoint{url: node.url} // a race must not count these responses
	var caller struct{ IdentityType string }
	call := &apiCall{action: protocol.ActionGetCallerIdentity, version: STSVersion, signer: signer}
	if _, err := c.roundTrip(ctx, node, conn, call, &caller); err != nil {
		return err
	}
	call = &apiCall{action: protocol.ActionDescribeRegions, version: DefaultVersion, signer: signer}
	if caller.IdentityType == "Account" { // root gets the regions even from a node that is sealed or has no lease
		call = &apiCall{action: protocol.ActionGetTransportKey, version: MeridianVersion, signer: signer}
	}
	_, err := c.roundTrip(ctx, node, conn, call, nil)
	return err
}
