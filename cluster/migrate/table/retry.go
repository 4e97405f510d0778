package table

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cenkalti/backoff/v7"
)

const (
	// outageTimeout is how long to wait for an unreachable server or a locked table.
	outageTimeout = 2 * time.Minute
	// readOnlyTimeout is how long to wait for a server that has turned read-only to be replaced.
	readOnlyTimeout = 30 * time.Second
	// openTimeout replaces outageTimeout before any work has been done.
	openTimeout = 10 * time.Second
	// attemptTimeout limits one attempt at an operation, with all of its statements.
	attemptTimeout = 30 * time.Second
	// tableLockTimeout is how long a statement waits for a locked table while its transaction holds no row.
	tableLockTimeout = 2 * time.Second
	// idleTimeout is how long the server keeps the locks of a client that has stalled.
	idleTimeout = 5 * time.Second

	// rowTries is the number of attempts to write a single row.
	rowTries = 2
	// readTries is the number of attempts for a read.
	readTries = 10
)

// retryPolicy limits the retries of a database operation.
type retryPolicy struct {
	tries   int // attempts that may end in a conflict or cancellation; 0 for no limit
	timeout time.Duration
	// readOnlyTimeout is how long a read-only server is retried.
	readOnlyTimeout time.Duration
	// until, if not nil, stops the retries when it is done. It does not cancel an attempt in progress.
	until context.Context
	// onOutage, if not nil, is called for each attempt that finds the server unreachable or read-only.
	onOutage func(err error, isFirst bool)
}

// policyWithTries returns a policy that allows n conflicts or cancellations, or any number if n is 0. Connection errors
// do not count as tries. The policy also ends after outageTimeout, or when the run is stopped.
func (t *Table) policyWithTries(n int) retryPolicy {
	return retryPolicy{
		tries: n, timeout: outageTimeout, readOnlyTimeout: readOnlyTimeout, until: t.run, onOutage: t.noteOutage,
	}
}

// noteOutage counts and reports an outage, and makes the next attempt open a new connection.
func (t *Table) noteOutage(err error, isFirst bool) {
	t.outages.Add(1)
	t.db.dropConnections()
	if isFirst && t.OnOutage != nil {
		t.OnOutage(err)
	}
}

// Outages returns the number of attempts that found the server unreachable or read-only.
func (t *Table) Outages() int64 { return t.outages.Load() }

// retry calls do with backoff until it succeeds, fails permanently, or exhausts the policy. do must be idempotent.
func retry[T any](ctx context.Context, db database, p retryPolicy, do func(context.Context) (T, error)) (T, error) {
	if p.until == nil {
		p.until = ctx
	}
	pauses := backoff.NewExponentialBackOff()
	pauses.InitialInterval = 20 * time.Millisecond
	pauses.MaxInterval = 5 * time.Second
	started := time.Now()
	busy := 0
	outages := 0
	result, err := backoff.Retry(p.until, func() (T, error) {
		v, err := attempt(ctx, do)
		if err == nil {
			return v, nil
		}
		class := db.classify(err)
		switch {
		case class == classConnection, class == classReadOnly && time.Since(started) < p.readOnlyTimeout:
			outages++
			if p.onOutage != nil {
				p.onOutage(err, outages == 1)
			}
			return v, err
		case class == classConflict, class == classCanceled, errors.Is(err, errMiscount):
			busy++
			if p.tries == 0 || busy < p.tries {
				return v, err
			}
		}
		return v, backoff.Permanent(err)
	}, backoff.WithBackOff(pauses), backoff.WithMaxElapsedTime(p.timeout))
	return result, backoff.LastError(err)
}

// attempt calls do with a deadline. The drivers report a deadline or a cancellation in many ways, so attempt replaces
// their errors by that of the context.
func attempt[T any](ctx context.Context, do func(context.Context) (T, error)) (T, error) {
	limited, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	v, err := do(limited)
	switch {
	case err == nil || limited.Err() == nil:
		return v, err
	case ctx.Err() != nil:
		return v, ctx.Err()
	}
	return v, fmt.Errorf("the database did not respond within %s: %w", attemptTimeout, limited.Err())
}
