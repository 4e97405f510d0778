package table

import (
	"context"
	"time"

	"github.com/cenkalti/backoff/v5"
)

const (
	// outageTimeout is how long to wait for an unreachable server or a locked table.
	outageTimeout = 2 * time.Minute
	// openTimeout replaces outageTimeout before any work has been done.
	openTimeout = 10 * time.Second
	// batchTries is the number of attempts for a batch that conflicts with other writers. After that its rows are
	// tried one by one, so that a permanently locked row does not hold up the others.
	batchTries = 2
	// rowTries is the number of attempts for a single row.
	rowTries = 4
	// readTries is the number of attempts for a read.
	readTries = 10
	// statementTimeout limits a statement that finds its rows by key.
	statementTimeout = time.Minute
)

// retryPolicy limits the retries of a database operation.
type retryPolicy struct {
	tries   int // attempts that may end in a conflict or cancellation; 0 for no limit
	timeout time.Duration
	// until, if not nil, stops the retries when it is done. It does not cancel an attempt in progress.
	until context.Context
}

// policyWithTries returns a policy that allows n conflicts or cancellations, or any number if n is 0. Connection errors
// do not count as tries. The policy also ends after outageTimeout, or when the run is stopped.
func (t *Table) policyWithTries(n int) retryPolicy { return retryPolicy{n, outageTimeout, t.run} }

// retry calls do with backoff until it succeeds, fails permanently, or exhausts the policy. do must be idempotent.
func retry[T any](ctx context.Context, db database, p retryPolicy, do func() (T, error)) (T, error) {
	if p.until == nil {
		p.until = ctx
	}
	pauses := backoff.NewExponentialBackOff()
	pauses.InitialInterval = 20 * time.Millisecond
	pauses.MaxInterval = 5 * time.Second
	busy := 0
	return backoff.Retry(p.until, func() (T, error) {
		v, err := do()
		if err == nil {
			return v, nil
		}
		switch db.classify(err) {
		case classConnection:
			return v, err
		case classConflict, classCanceled:
			busy++
			if p.tries == 0 || busy < p.tries {
				return v, err
			}
		}
		return v, backoff.Permanent(err)
	}, backoff.WithBackOff(pauses), backoff.WithMaxElapsedTime(p.timeout))
}
