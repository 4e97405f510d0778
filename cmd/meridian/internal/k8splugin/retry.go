package k8splugin

import (
	"context"
	"errors"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
)

const (
	// AttemptTimeout is the advised limit for one attempt at one node. A request on a new connection takes three round
	// trips, or 750 ms to the farthest site. Within the API server's default timeout, a call can first wait for two
	// nodes that hang, or for three if the next one is near. Nodes that refuse or drop connections cost less.
	AttemptTimeout = 900 * time.Millisecond
	// defaultCallTimeout is the API server's default timeout. It applies to a call without a deadline.
	defaultCallTimeout = 3 * time.Second
	// responseMargin ends a call before its deadline, so that the API server logs the reason and not a bare timeout.
	responseMargin = 100 * time.Millisecond
	retryInterval  = 100 * time.Millisecond
)

// withCallTimeout returns a context that ends in time for an error to reach the caller.
func withCallTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(defaultCallTimeout)
	}
	return context.WithDeadline(ctx, deadline.Add(-responseMargin))
}

// retry repeats a call of the client until its result is definite or ctx ends. Each call tries every node once, which
// is not enough during a leader election.
func retry[T any](ctx context.Context, call func() (T, error)) (T, error) {
	var previous error
	for {
		result, err := call()
		if err != nil && ctx.Err() != nil && previous != nil {
			return result, previous // The last round was cut short, so the one before says more.
		}
		if !isTransient(err) {
			return result, err
		}
		previous = err
		select {
		case <-ctx.Done():
			return result, err
		case <-time.After(retryInterval):
		}
	}
}

func isTransient(err error) bool {
	if errors.Is(err, client.ErrUnreachable) {
		return true
	}
	apiErr, ok := errors.AsType[*client.Error](err)
	return ok && apiErr.Code == protocol.CodeRejectedThrottling
}
