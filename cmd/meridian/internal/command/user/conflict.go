package user

import (
	"context"
	"errors"
	"time"

	"github.com/cenkalti/backoff/v7"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/kms"
)

const maxConflictAttempts = 30

// retryConflicts repeats attempt, with a random backoff, while it loses against a concurrent command. Each attempt must
// read the state again.
func retryConflicts(ctx context.Context, attempt func() error) error {
	pauses := &backoff.ExponentialBackOff{
		InitialInterval: 50 * time.Millisecond, MaxInterval: time.Second, Multiplier: 1.5, RandomizationFactor: 1,
	}
	_, err := backoff.Retry(ctx, func() (struct{}, error) {
		err := attempt()
		if !isConflict(err) {
			err = backoff.Permanent(err)
		}
		return struct{}{}, err
	}, backoff.WithBackOff(pauses), backoff.WithMaxTries(maxConflictAttempts))
	return backoff.LastError(err)
}

func isConflict(err error) bool {
	return errors.Is(err, kms.ErrPolicyChanged) || errors.Is(err, errDirectoryLocked) ||
		errors.Is(err, errBeingCreated) ||
		kms.HasErrorCode(err, protocol.CodeEntityAlreadyExistsUser) ||
		kms.HasErrorCode(err, protocol.CodeEntityAlreadyExistsPolicy) ||
		kms.HasErrorCode(err, protocol.CodeEntityAlreadyExistsUserPolicy)
}
