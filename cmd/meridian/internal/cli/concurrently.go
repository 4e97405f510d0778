package cli

import (
	"context"

	"golang.org/x/sync/errgroup"
)

// maxConcurrentCalls is large enough that a thousand keys in a distant region take less than a minute.
const maxConcurrentCalls = 32

// Concurrently calls do for each item, several at a time, and returns each item's error. Once ctx has ended, the
// remaining items fail without a call. --explain-api makes one call at a time, so that it prints the requests in order.
func Concurrently[T any](ctx context.Context, s *Session, items []T, do func(i int, item T) error) []error {
	errs := make([]error, len(items))
	var group errgroup.Group
	group.SetLimit(maxConcurrentCalls)
	if s.Explain {
		group.SetLimit(1)
	}
	for i, item := range items {
		errs[i] = ctx.Err()
		if errs[i] == nil {
			group.Go(func() error {
				errs[i] = do(i, item)
				return nil
			})
		}
	}
	_ = group.Wait() // errs holds the errors
	return errs
}
