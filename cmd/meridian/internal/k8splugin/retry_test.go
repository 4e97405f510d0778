package k8splugin

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/api/client"
)

// The deadline passes during a retry, which therefore fails with a bare timeout. The Kubernetes API server must get the
// error of the attempt before, because that names the cause.
func TestRetryThatTimesOutReturnsThePreviousError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		attempts := 0
		_, err := retry(ctx, func() (string, error) {
			attempts++
			if attempts == 1 {
				return "", client.ErrUnreachable
			}
			<-ctx.Done()
			return "", ctx.Err()
		})
		if !errors.Is(err, client.ErrUnreachable) {
			t.Errorf("got %v; want client.ErrUnreachable", err)
		}
		if attempts != 2 {
			t.Errorf("got %d attempts; want 2", attempts)
		}
	})
}

func TestDeadlineEndsTheWaitForARetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = retryInterval / 2
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		began := time.Now()
		_, err := retry(ctx, func() (string, error) { return "", client.ErrUnreachable })
		if !errors.Is(err, client.ErrUnreachable) {
			t.Errorf("got %v; want client.ErrUnreachable", err)
		}
		if took := time.Since(began); took != timeout {
			t.Errorf("retry returned after %v; want %v", took, timeout)
		}
	})
}
