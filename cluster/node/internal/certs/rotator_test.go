package certs

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/node/internal/lifecycle"
	"meridian/store/storepb"
)

// The node cannot read the region's CAs from its state. It must log each failure, and try again after RetryInterval,
// which is shorter than the time between two successful checks.
func TestFailedCheckIsLoggedAndRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const cause = "the node has no lease"
		var log bytes.Buffer
		life := new(lifecycle.State)
		life.Init(nil)
		rotator := NewRotator(new(Config), nil, Env{
			RetryInterval: time.Second,
			CanCheck:      func() bool { return true },
			BeforeCheck:   func() error { return nil },
			AfterCheck:    func() error { return nil },
			ReadDesired:   func(context.Context, uint64) (*storepb.Roster, error) { return nil, errors.New(cause) },
			Life:          life,
			LimitedLogger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		life.Go(rotator.Run)
		time.Sleep(2500 * time.Millisecond)
		life.Cancel()
		life.Wait()

		if got := strings.Count(log.String(), cause); got != 3 {
			t.Errorf("the log has %d failures after 2.5 seconds; want 3:\n%s", got, &log)
		}
		if status := rotator.Status(); status != nil {
			t.Errorf("got the status %+v; want none before the first complete check", status)
		}
	})
}
