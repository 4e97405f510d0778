package client

import (
	"context"
	"errors"
	"time"
)

// errLostAttempt tags an outage that may be no more than a lost or slow connection attempt. A Service or a NAT can send
// all packets of one connection to a node that is gone, while the next connection works.
var errLostAttempt = errors.New("a connection attempt timed out")

// mayBeLostAttempt reports whether one or two of a region's endpoints timed out while connecting. More are no accident.
func mayBeLostAttempt(failures []error) bool {
	timeouts := 0
	for _, err := range failures {
		if errors.Is(err, errNotConnected) && isTimeout(err) && !errors.Is(err, errSilent) {
			timeouts++
		}
	}
	return timeouts == 1 || timeouts == 2
}

// isWorthReconnecting reports whether no region could serve a call, perhaps only because of a lost attempt. A write
// with such an error has had no effect.
func isWorthReconnecting(err error) bool {
	if !errors.Is(err, ErrUnreachable) || errors.Is(err, ErrOutcomeUnknown) {
		return false
	}
	both, hasFailedOver := errors.AsType[*FailoverError](err)
	return errors.Is(err, errLostAttempt) || hasFailedOver && errors.Is(both.First, errLostAttempt)
}

// call is callRegions, repeated within Config.Timeout after a lost connection attempt. Only cryptographic calls and
// their lookups are repeated more than once, so that commands which ask several regions soon report a silent one.
func (c *Client) call(ctx context.Context, call *apiCall, out any) (Response, error) {
	deadline := time.Now().Add(c.cfg.Timeout)
	resp, err := c.callRegions(ctx, call, out)
	if c.cfg.HasOthers || !isWorthReconnecting(err) {
		return resp, err
	}
	if !call.stream { // a download outlives this function
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}
	for ctx.Err() == nil {
		next, errNext := c.callRegions(ctx, call, out)
		isOutOfTime := errors.Is(ctx.Err(), context.DeadlineExceeded) && errors.Is(errNext, context.DeadlineExceeded)
		if isOutOfTime && !errors.Is(errNext, ErrOutcomeUnknown) {
			break // the earlier error says more
		}
		if !isWorthReconnecting(errNext) || !call.worksInPartner() {
			return next, errNext
		}
	}
	return resp, err
}
