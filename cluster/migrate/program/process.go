package program

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"meridian/cluster/migrate"
)

// exitGrace is the time that a process gets to exit by itself, and killDelay the time between SIGTERM and SIGKILL.
const (
	exitGrace = 10 * time.Second
	killDelay = 5 * time.Second
)

// process is a running instance of the user's program. It has its own process group, so that Ctrl-C in a terminal
// reaches only the run, which stops its processes when it no longer needs them.
type process struct {
	name   string // for error messages
	cmd    *exec.Cmd
	stdin  io.WriteCloser
	stdout *bufio.Reader
	output io.Closer    // the pipe under stdout
	wait   func() error // waits for the exit, once; returns an error for a nonzero status

	mu      sync.Mutex
	exited  bool
	stopped bool // SIGTERM was sent, so the exit status means nothing
}

// launcher starts processes of one shell command line and tracks them, so that all can be killed.
type launcher struct {
	command string
	env     []string // nil inherits this process's environment
	stderr  io.Writer

	mu     sync.Mutex
	all    []*process
	killed bool
}

// start starts the command line with one extra argument. It fails once kill has been called.
func (s *launcher) start(arg string, input bool) (*process, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.killed {
		return nil, migrate.ErrStopped
	}
	h, err := s.startLocked(arg, input)
	if err == nil {
		s.all = append(s.all, h)
	}
	return h, err
}

// kill kills all processes and prevents new ones from starting.
func (s *launcher) kill() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.killed = true
	for _, h := range s.all {
		h.signal(syscall.SIGKILL)
	}
}

func (s *launcher) startLocked(arg string, input bool) (*process, error) {
	h := &process{name: fmt.Sprintf("%q %s", s.command, arg)}
	h.cmd = exec.Command("/bin/sh", "-c", s.command+` "$@"`, "sh", arg)
	h.cmd.Env = s.env
	h.cmd.Stderr = s.stderr
	h.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	h.cmd.WaitDelay = killDelay
	h.wait = sync.OnceValue(h.waitOnce)
	var err error
	if input {
		h.stdin, err = h.cmd.StdinPipe()
		if err != nil {
			return nil, err
		}
	}
	stdout, err := h.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	h.stdout = bufio.NewReaderSize(stdout, 64<<10)
	h.output = stdout
	if err := h.cmd.Start(); err != nil {
		return nil, fmt.Errorf("%s: %w", h.name, err)
	}
	return h, nil
}

// waitOnce waits for the process to exit. Its output must have been read to the end or no longer be needed.
func (h *process) waitOnce() error {
	err := h.cmd.Wait()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.exited = true
	// ErrWaitDelay means that the process succeeded but left a descendant that holds its standard error open.
	if err == nil || h.stopped || errors.Is(err, exec.ErrWaitDelay) {
		return nil
	}
	return fmt.Errorf("%s: %w", h.name, err)
}

// stop sends SIGTERM to the process group, and SIGKILL after killDelay.
func (h *process) stop() {
	h.mu.Lock()
	if h.signalLocked(syscall.SIGTERM) {
		h.stopped = true
	}
	h.mu.Unlock()
	time.AfterFunc(killDelay, func() {
		h.signal(syscall.SIGKILL)
		_ = h.output.Close() // a process that has left the group may hold the other end
	})
}

// drain discards the remaining output and waits for the process to exit.
func (h *process) drain() error {
	go func() { _, _ = io.Copy(io.Discard, h.stdout) }() // ends when wait closes the pipe
	return h.wait()
}

// wasStopped reports whether stop has signaled the process.
func (h *process) wasStopped() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.stopped
}

// signal sends a signal to the process group, unless the process has exited.
func (h *process) signal(s syscall.Signal) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.signalLocked(s)
}

// signalLocked is like signal for a caller that holds mu. It reports whether the signal was delivered.
func (h *process) signalLocked(s syscall.Signal) bool {
	return !h.exited && syscall.Kill(-h.cmd.Process.Pid, s) == nil
}

// finish closes the process's standard input and waits for it to exit. It stops the process after grace.
func (h *process) finish(grace time.Duration) error {
	err := h.stdin.Close()
	late := time.AfterFunc(grace, h.stop)
	defer late.Stop()
	waitErr := h.drain()
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stopped && waitErr == nil {
		return fmt.Errorf("%s did not end after its input had", h.name)
	}
	return errors.Join(err, waitErr)
}

// stopAfter stops the process when grace has passed after ctx is done, so that a hung program cannot block the run. The
// returned function cancels this if ctx is not yet done.
func (h *process) stopAfter(ctx context.Context, grace time.Duration) (cancelStop func() bool) {
	return context.AfterFunc(ctx, func() { time.AfterFunc(grace, h.stop) })
}

// syncWriter serializes writes to a writer.
type syncWriter struct {
	mu sync.Mutex
	to io.Writer
}

func (w *syncWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.to.Write(p)
}
