package user

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
)

func TestOnlyConflictsAreRetried(t *testing.T) {
	for failure, want := range map[error]int{nil: 1, io.EOF: 1, errBeingCreated: maxConflictAttempts} {
		synctest.Test(t, func(t *testing.T) {
			attempts := 0
			err := retryConflicts(t.Context(), func() error {
				attempts++
				return failure
			})
			if !errors.Is(err, failure) || attempts != want {
				t.Errorf("got %v after %d attempts, want %v after %d", err, attempts, failure, want)
			}
		})
	}
}
