package process

import (
	"context"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
)

// Interruptible returns a context that the first Ctrl-C or SIGTERM cancels. A second signal kills the process without
// waiting for the command. stop restores the default signal handling.
func Interruptible(ctx context.Context) (_ context.Context, stop context.CancelFunc) {
	ctx, stop = signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	return ctx, stop
}

// CancelOnHangup returns a context that SIGHUP cancels, unless the process ignores that signal, as it does under nohup.
// Further hangups have no effect until stop is called, because a closing terminal may send several.
func CancelOnHangup(ctx context.Context) (_ context.Context, stop context.CancelFunc) {
	if signal.Ignored(syscall.SIGHUP) {
		return context.WithCancel(ctx)
	}
	return signal.NotifyContext(ctx, syscall.SIGHUP)
}

// InterruptibleTwice is like Interruptible, but runs beforeExit before the second signal kills the process. If
// beforeExit causes the command to return, stop blocks, so that the process still dies from the signal and prints no
// error.
func InterruptibleTwice(ctx context.Context, beforeExit func()) (_ context.Context, stop context.CancelFunc) {
	ctx, stopNotify := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	var dying atomic.Bool
	context.AfterFunc(ctx, func() {
		defer stopNotify()
		if context.Cause(ctx) == context.Canceled { // the command finished without a signal
			return
		}
		signals := make(chan os.Signal, 1)
		signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
		go func() {
			second := (<-signals).(syscall.Signal)
			dying.Store(true)
			beforeExit()
			signal.Reset(os.Interrupt, syscall.SIGTERM)
			_ = syscall.Kill(os.Getpid(), second) // a process may always signal itself
		}()
	})
	return ctx, func() {
		stopNotify()
		if dying.Load() {
			select {} // wait for the signal to kill the process
		}
	}
}
