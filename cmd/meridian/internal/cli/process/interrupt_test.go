package process

import (
	"os"
	"os/signal"
	"syscall"
	"testing"
)

// The command nohup makes a process ignore SIGHUP. A long command must then survive the closing of its terminal.
func TestIgnoredHangupStaysIgnored(t *testing.T) {
	signal.Ignore(syscall.SIGHUP)
	defer func() { // signal.Reset does not undo signal.Ignore, but installing a handler does.
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
		signal.Reset(syscall.SIGHUP)
	}()
	_, stop := CancelOnHangup(t.Context())
	defer stop()
	if !signal.Ignored(syscall.SIGHUP) {
		t.Error("CancelOnHangup has installed a handler; want SIGHUP to stay ignored")
	}
}
