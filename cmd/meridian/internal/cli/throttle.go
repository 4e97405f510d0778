package cli

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/cenkalti/backoff/v5"

	"meridian/cluster/api/client"
)

// maxThrottledAttempts limits the attempts of a throttled call. They are one second apart, as nodes normally request.
const maxThrottledAttempts = 10

// retryThrottled repeats a call while it fails with status 429, for at most maxThrottledAttempts attempts. That is safe
// even for a write, because a throttled request has no effect.
func retryThrottled(ctx context.Context, call func() (client.Response, error)) (client.Response, error) {
	return backoff.Retry(ctx, func() (client.Response, error) {
		resp, err := call()
		var apiErr *client.Error
		if err != nil && (!errors.As(err, &apiErr) || apiErr.Status != http.StatusTooManyRequests) {
			err = backoff.Permanent(err)
		}
		return resp, err
	}, backoff.WithBackOff(backoff.NewConstantBackOff(time.Second)), backoff.WithMaxTries(maxThrottledAttempts))
}
