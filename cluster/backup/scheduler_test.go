package backup

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// While a node is not serving, it can provide neither a backup nor a revocation list. The scheduler must ask for each
// again every second. It must write no file and report no error, because the node already reports the cause.
func TestSchedulerWaitsWhileTheNodeIsNotServing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errNotServing := errors.New("the node is not serving")
		var backupAttempts, listAttempts atomic.Int32
		s := NewScheduler(Config{
			Logger: slog.New(slog.DiscardHandler),
			Now:    time.Now,
			Origin: func(context.Context) (Origin, error) {
				backupAttempts.Add(1)
				return Origin{}, errNotServing
			},
			List: func(context.Context) (*RevocationList, error) {
				listAttempts.Add(1)
				return nil, errNotServing
			},
		})
		dir := t.TempDir()
		s.SetSchedule(Schedule{Every: time.Hour, To: dir})
		go s.Run(t.Context())

		synctest.Wait()
		backupAttempts.Store(0)
		listAttempts.Store(0)
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if got := backupAttempts.Load(); got != 10 {
			t.Errorf("got %d attempts at a backup in 10 seconds; want 10", got)
		}
		if got := listAttempts.Load(); got != 10 {
			t.Errorf("got %d attempts at a revocation list in 10 seconds; want 10", got)
		}
		if got := s.Status().Error; got != "" {
			t.Errorf("the status has the error %q; want none", got)
		}
		if files := must(os.ReadDir(dir)); len(files) != 0 {
			t.Errorf("the directory has the files %v; want none", files)
		}
	})
}

// A shutdown cancels a running backup. The resulting error is no fault of the backup directory, and must not be
// reported.
func TestSchedulerReportsNoFailureDuringShutdown(t *testing.T) {
	s := NewScheduler(Config{Logger: slog.New(slog.DiscardHandler), Now: time.Now})
	ctx, shutDown := context.WithCancel(t.Context())
	shutDown()
	s.setResult(ctx, &s.errBackup, "a scheduled backup failed", ctx.Err())
	if got := s.Status().Error; got != "" {
		t.Errorf("the status has the error %q; want none", got)
	}
}
