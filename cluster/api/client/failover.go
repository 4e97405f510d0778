package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"meridian/cluster/protocol"
)

// probeInterval is how long calls skip an unreachable region before one of them tries it again.
const probeInterval = 5 * time.Second

// FailoverError is the error of a call that found the client's own region unreachable and also failed in the region of
// [Config.Failover] or [Config.PartnerEndpoints]. It unwraps to Second, so errors.As finds the failover region's
// [*Error], and it matches [ErrUnreachable] only if both regions are unreachable. Do not conclude from Second that a key
// no longer exists: it may just have no replica in the failover region.
//
// If a partner lacks the key, the error unwraps to First instead, because the call may succeed once that region is back.
type FailoverError struct {
	First  error // from the client's own region
	Second error // from the failover region

	firstEndpoints, secondEndpoints string
	needsFirst                      bool // the second region cannot take the place of the first
}

// Error returns the endpoints and the error of each region.
func (e *FailoverError) Error() string {
	return fmt.Sprintf("the region at %s is unreachable: %v; the failover region at %s also failed: %v",
		e.firstEndpoints, e.First, e.secondEndpoints, e.Second)
}

// Unwrap returns e.Second, or e.First if a partner lacks the key.
func (e *FailoverError) Unwrap() error {
	if e.needsFirst {
		return e.First
	}
	return e.Second
}

// worksInReplica reports whether the call has the same result in every region that holds its key.
func (call *apiCall) worksInReplica() bool {
	switch call.action {
	case protocol.ActionDecrypt, protocol.ActionBatchDecrypt,
		protocol.ActionAsymmetricDecrypt, protocol.ActionAsymmetricVerify:
		return call.version == protocol.KMSVersion
	case protocol.ActionVerifyMac:
		return call.version == protocol.MeridianVersion || call.version == protocol.KMSVersion
	}
	return false
}

// forReplica returns the call with a key ARN replaced by its key id or alias, because a region rejects the ARNs of
// other regions. It does not modify the caller's parameters.
func (call *apiCall) forReplica() *apiCall {
	other := *call
	if keyRef, ok := call.params["KeyId"]; ok {
		other.params = maps.Clone(call.params)
		other.params["KeyId"] = protocol.WithoutRegion(keyRef)
	}
	return &other
}

// callWithFailover calls the client's own region, and the failover region if that is unreachable. During an outage, it
// calls them in the opposite order.
func (c *Client) callWithFailover(ctx context.Context, call *apiCall, out any) (Response, error) {
	skip, isProbe := c.outage.admit()
	if skip {
		return c.callSecondRegionFirst(ctx, call, out)
	}
	resp, firstErr := c.callRegion(ctx, call, c.asFirstRegion(ctx, c.cfg.Failover), out)
	c.outage.record(ctx, firstErr, isProbe)
	if !errors.Is(firstErr, ErrUnreachable) {
		return resp, firstErr
	}
	if errors.Is(firstErr, errLostAttempt) { // a silent second region must leave time for another attempt here
		return c.callSecondRegionFirst(ctx, call, out)
	}
	return c.callSecondRegion(ctx, call, firstErr, out)
}

// secondRegion returns the client of the partner or the failover region, and the call as that region gets it.
func (c *Client) secondRegion(call *apiCall) (*Client, *apiCall) {
	if c.partner != nil {
		return c.partner, call.failingOverFrom(c.cfg.Region)
	}
	return c.cfg.Failover, call.forReplica()
}

// mayServeAfter reports whether the client's own region may get a call after the second region's result. That holds
// for any error of a failover region, but not for a partner's definite response about the key.
func (c *Client) mayServeAfter(ctx context.Context, err error) bool {
	if err == nil || ctx.Err() != nil {
		return false
	}
	return c.partner == nil || errors.Is(err, ErrUnreachable) || lacksKey(err) || errors.Is(err, errNotConnected)
}

// callSecondRegion calls the second region after the client's own has failed with firstErr. If that region only lost a
// race, it gets the call again when the second cannot serve.
func (c *Client) callSecondRegion(ctx context.Context, call *apiCall, firstErr error, out any) (Response, error) {
	second, secondCall := c.secondRegion(call)
	secondResp, secondErr := second.callRegion(ctx, secondCall, second.asLastRegion(), out)
	if secondErr == nil {
		return secondResp, nil
	}
	if lostRace(firstErr) && c.mayServeAfter(ctx, secondErr) {
		resp, err := c.callRegion(ctx, call, c.asLastRegion(), out)
		c.outage.record(ctx, err, false)
		if !isUnanswered(err) {
			clear(secondResp.Body)
			return resp, err
		}
	}
	return secondResp, c.newFailoverError(firstErr, secondErr)
}

// callSecondRegionFirst calls the second region, and the client's own if the second cannot serve. Otherwise a short
// outage would keep failing the calls that only the client's own region can serve, such as those for a key without a
// replica. If the second region only lost a race, it gets the call again when the client's own is still unreachable.
func (c *Client) callSecondRegionFirst(ctx context.Context, call *apiCall, out any) (Response, error) {
	second, secondCall := c.secondRegion(call)
	secondResp, secondErr := second.callRegion(ctx, secondCall, second.asFirstRegion(ctx, c), out)
	if !c.mayServeAfter(ctx, secondErr) {
		return secondResp, secondErr
	}
	resp, firstErr := c.callRegion(ctx, call, c.asLastRegion(), out)
	c.outage.record(ctx, firstErr, false)
	if !isUnanswered(firstErr) {
		clear(secondResp.Body)
		return resp, firstErr
	}
	if lostRace(secondErr) && ctx.Err() == nil {
		return c.callSecondRegion(ctx, call, firstErr, out)
	}
	return secondResp, c.newFailoverError(firstErr, secondErr)
}

// isUnanswered reports whether a region was unreachable, or gave no definite response in time.
func isUnanswered(err error) bool {
	return errors.Is(err, ErrUnreachable) || errors.Is(err, context.DeadlineExceeded)
}

func (c *Client) newFailoverError(first, second error) error {
	return &FailoverError{
		First:           first,
		Second:          second,
		firstEndpoints:  strings.Join(c.cfg.Endpoints, ", "),
		secondEndpoints: strings.Join(cmp.Or(c.partner, c.cfg.Failover).cfg.Endpoints, ", "),
		needsFirst:      c.partner != nil && lacksKey(second),
	}
}

// asFirstRegion returns the options for a call that fails over to fallback if c's region is unreachable.
func (c *Client) asFirstRegion(ctx context.Context, fallback *Client) callOptions {
	return callOptions{timeout: c.timeoutWithReserve(ctx), fallback: fallback}
}

// asLastRegion returns the options for a call that has no other region to go to.
func (c *Client) asLastRegion() callOptions { return callOptions{timeout: c.cfg.Timeout} }

// timeoutWithReserve returns a timeout for one attempt that lets the client try all its endpoints in half of the time
// until the deadline of ctx. The other half is reserved for another region.
func (c *Client) timeoutWithReserve(ctx context.Context) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return c.cfg.Timeout
	}
	return min(c.cfg.Timeout, time.Until(deadline)/2/time.Duration(len(c.endpoints)))
}

// outageTracker is a circuit breaker. It remembers that a region is unreachable, so that only one call at a time, the
// probe, waits for that region.
type outageTracker struct {
	now func() time.Time

	mu        sync.Mutex
	nextProbe time.Time // zero while the region is reachable
	probing   bool
}

// admit decides whether a call skips the region, and whether it is the probe. A probe must call record.
func (t *outageTracker) admit() (skip, isProbe bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.nextProbe.IsZero():
		return false, false
	case t.probing || t.now().Before(t.nextProbe):
		return true, false
	}
	t.probing = true
	return false, true
}

// record notes the result of a call to the region. A call that its context ended says nothing about the region.
// began reports that the region counted as reachable before, and no longer does.
func (t *outageTracker) record(ctx context.Context, err error, isProbe bool) (began bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if isProbe {
		t.probing = false
	}
	switch {
	case errors.Is(err, ErrUnreachable):
		began = t.nextProbe.IsZero()
		t.nextProbe = t.now().Add(probeInterval)
	case err == nil || ctx.Err() == nil:
		t.nextProbe = time.Time{}
	}
	return began
}
