package kms

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/cenkalti/backoff/v7"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
)

// StartHandover starts the part of the client's region in the handover with h's ID and To.
func (c *Client) StartHandover(ctx context.Context, partner string, h protocol.Handover) error {
	_, err := c.send(ctx, protocol.ActionHandOverRegion, handoverParams(partner, h))
	return err
}

// CancelHandover cancels a handover from the client's region to its partner.
func (c *Client) CancelHandover(ctx context.Context, h protocol.Handover) error {
	_, err := c.send(ctx, protocol.ActionHandOverRegion, handoverParams(h.To, h).set("Cancel", "true"))
	return err
}

func handoverParams(partner string, h protocol.Handover) params {
	return params{"Region": partner, "To": h.To, "HandoverId": strconv.FormatInt(h.ID, 10)}
}

const (
	// MaxHandoverWait is how long a change waits for a handover.
	MaxHandoverWait       = 10 * time.Minute
	handoverRetryInterval = 500 * time.Millisecond
)

// awaitHandover repeats a call while a handover pauses it. That is safe, because a paused write has no effect.
func (c *Client) awaitHandover(ctx context.Context, call func() (ResponseInfo, error)) (ResponseInfo, error) {
	info, err := call()
	if !c.Retry || !isPaused(err) {
		return info, err
	}
	if c.OnPaused != nil {
		c.OnPaused(err)
	}
	interval := backoff.NewConstantBackOff(handoverRetryInterval)
	info, err = backoff.Retry(ctx, func() (ResponseInfo, error) {
		info, err := call()
		if !isPaused(err) {
			err = backoff.Permanent(err)
		}
		return info, err
	}, backoff.WithBackOff(interval), backoff.WithMaxElapsedTime(MaxHandoverWait))
	return info, backoff.LastError(err)
}

// errMoving stands for the error that a change would get during a handover.
var errMoving = clierr.Fail(clierr.ExitUnavailable, errors.New("a handover between the paired regions has paused changes"))

// TurnToHomeOfUser reads a user, and turns to its home if the client can. It first waits for a running handover, which
// would otherwise give a new policy of the user another home.
func (c *Client) TurnToHomeOfUser(ctx context.Context, name string) (u User, err error) {
	_, err = c.awaitHandover(ctx, func() (_ ResponseInfo, err error) {
		u, err = c.GetUser(ctx, name)
		if err == nil && u.Pairing.IsPaired() && c.TurnTo(u.Pairing.Home) {
			u, err = c.GetUser(ctx, name)
		}
		if err == nil && u.Pairing.IsMoving() {
			err = errMoving
		}
		return ResponseInfo{}, err
	})
	return u, err
}

func isPaused(err error) bool {
	apiErr, ok := errors.AsType[*client.Error](err)
	return ok && apiErr.Details.Reason == protocol.ReasonHandover || errors.Is(err, errMoving)
}

// warnIfFormerHome warns, once for each command, if a new object has its home in a region that has handed over.
func (c *Client) warnIfFormerHome(created *Pairing) {
	if c.Pair == nil || created == nil || created.HandedOverTo == "" {
		return
	}
	c.Pair.warnFormerHome.Do(func() {
		c.Pair.Warn("%[1]s has handed over to %[2]s, but is the home of the new object, which %[2]s therefore cannot "+
			"change. Hand over to %[2]s again to move it, and from now on pass --region %[2]s or use settings from there.",
			created.Home, created.HandedOverTo)
	})
}
