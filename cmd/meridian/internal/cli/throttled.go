package cli

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/cenkalti/backoff/v5"

	"meridian/cluster/api/client"
)

// throttledTries is how often a call is made that a busy node puts off, a second after each refusal, as nodes ask for.
const throttledTries = 10

// untilTaken makes a call again while the region says to come later: it has done nothing of it then, be it a write or not.
func untilTaken(ctx context.Context, call func() (client.Response, error)) (client.Response, error) {
	return backoff.Retry(ctx, func() (client.Response, error) {
		resp, err := call()
		var answer *client.Error
		if err != nil && (!errors.As(err, &answer) || answer.Status != http.StatusTooManyRequests) {
			err = backoff.Permanent(err)
		}
		return resp, err
	}, backoff.WithBackOff(backoff.NewConstantBackOff(time.Second)), backoff.WithMaxTries(throttledTries))
}
