package user

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/kms"
)

const (
	maxConflictAttempts = 30
	conflictBackoffStep = 100 * time.Millisecond
)

// retryConflicts repeats attempt, with a random backoff, while it loses against a concurrent command. Each attempt must
// read the state again.
func retryConflicts(ctx context.Context, attempt func() error) error {
	for n := 1; ; n++ {
		err := attempt()
		if !isConflict(err) || n == maxConflictAttempts {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(rand.N(time.Duration(n) * conflictBackoffStep)):
		}
	}
}

func isConflict(err error) bool {
	return errors.Is(err, kms.ErrPolicyChanged) || errors.Is(err, errDirectoryLocked) ||
		errors.Is(err, errBeingCreated) ||
		kms.HasErrorCode(err, protocol.CodeEntityAlreadyExistsUser) ||
		kms.HasErrorCode(err, protocol.CodeEntityAlreadyExistsPolicy) ||
		kms.HasErrorCode(err, protocol.CodeEntityAlreadyExistsUserPolicy)
}
