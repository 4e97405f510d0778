package process

import (
	"os/signal"
	"syscall"
	"testing"
)

// The command nohup makes a process ignore SIGHUP. A long command must then survive the closing of its terminal.
func TestIgnoredHangupStaysIgnored(t *testing.T) {
	signal.Ignore(syscall.SIGHUP)
	defer signal.Reset(syscall.SIGHUP)
	_, stop := CancelOnHangup(t.Context())
	defer stop()
	if !signal.Ignored(syscall.SIGHUP) {
		t.Error("CancelOnHangup has installed a handler; want SIGHUP to stay ignored")
	}
}
