package raftlog

import (
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/base/disk"
	"meridian/store/storetest/must"
)

// An append hangs for three seconds, and the log is then idle. AppendTime must grow only during the append.
func TestAppendTimeGrowsOnlyDuringAnAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := &faultyLog{block: make(chan struct{})}
		l := &Log{backend: backend, watchdog: disk.NewWatchdog(time.Hour, nil)}
		done := make(chan error)
		go func() { done <- l.StoreLogs(nil) }()
		time.Sleep(3 * time.Second)
		if got := l.AppendTime(); got != 3*time.Second {
			t.Errorf("during the append, AppendTime is %v; want 3s", got)
		}
		close(backend.block)
		must.OK(t, <-done)
		time.Sleep(time.Minute)
		if got := l.AppendTime(); got != 3*time.Second {
			t.Errorf("a minute after the append, AppendTime is %v; want 3s", got)
		}
	})
}
