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
	wait   func() error // waits for the exit, once; see waitOnce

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

// start starts the command line with one extra argument. The process gets a pipe for its standard input only if input
// is true. start returns [migrate.ErrStopped] once kill has been called.
func (l *launcher) start(arg string, input bool) (*process, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.killed {
		return nil, migrate.ErrStopped
	}
	p, err := l.startLocked(arg, input)
	if err == nil {
		l.all = append(l.all, p)
	}
	return p, err
}

// kill kills all processes and prevents new ones from starting.
func (l *launcher) kill() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.killed = true
	for _, p := range l.all {
		p.signal(syscall.SIGKILL)
	}
}

// startLocked runs the command through /bin/sh in its own process group, with arg as its last argument and a pipe from
// its stdout. If input is set, the process also gets a pipe to its stdin.
func (l *launcher) startLocked(arg string, input bool) (*process, error) {
	p := &process{name: fmt.Sprintf("%q %s", l.command, arg)}
	p.cmd = exec.Command("/bin/sh", "-c", l.command+` "$@"`, "sh", arg)
	p.cmd.Env = l.env
	p.cmd.Stderr = l.stderr
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	p.cmd.WaitDelay = killDelay
	p.wait = sync.OnceValue(p.waitOnce)
	var err error
	if input {
		p.stdin, err = p.cmd.StdinPipe()
		if err != nil {
			return nil, err
		}
	}
	stdout, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p.stdout = bufio.NewReaderSize(stdout, 64<<10)
	p.output = stdout
	if err := p.cmd.Start(); err != nil {
		return nil, fmt.Errorf("%s: %w", p.name, err)
	}
	return p, nil
}

// waitOnce waits for the process to exit. Its output must have been read to the end or no longer be needed. A nonzero
// status is an error unless stop has signaled the process.
func (p *process) waitOnce() error {
	err := p.cmd.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.exited = true
	// ErrWaitDelay means that the process succeeded but left a descendant that holds its standard error open.
	if err == nil || p.stopped || errors.Is(err, exec.ErrWaitDelay) {
		return nil
	}
	return fmt.Errorf("%s: %w", p.name, err)
}

// stop sends SIGTERM to the process group, and SIGKILL after killDelay. It does not wait for the exit.
func (p *process) stop() {
	p.mu.Lock()
	if p.signalLocked(syscall.SIGTERM) {
		p.stopped = true
	}
	p.mu.Unlock()
	time.AfterFunc(killDelay, func() {
		p.signal(syscall.SIGKILL)
		_ = p.output.Close() // a process that has left the group may hold the other end
	})
}

// drain discards the remaining output and waits for the process to exit.
func (p *process) drain() error {
	go func() { _, _ = io.Copy(io.Discard, p.stdout) }() // ends when wait closes the pipe
	return p.wait()
}

// wasStopped reports whether stop has signaled the process.
func (p *process) wasStopped() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stopped
}

// signal sends a signal to the process group, unless wait has already seen the process exit.
func (p *process) signal(l syscall.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.signalLocked(l)
}

// signalLocked is like signal for a caller that holds mu. It reports whether the signal was delivered.
func (p *process) signalLocked(l syscall.Signal) bool {
	return !p.exited && syscall.Kill(-p.cmd.Process.Pid, l) == nil
}

// finish closes the process's standard input, which must be a pipe, and waits for it to exit. If that takes longer than
// grace, finish stops the process and returns an error.
func (p *process) finish(grace time.Duration) error {
	err := p.stdin.Close()
	late := time.AfterFunc(grace, p.stop)
	defer late.Stop()
	waitErr := p.drain()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stopped && waitErr == nil {
		return fmt.Errorf("%s did not exit after its input was closed", p.name)
	}
	return errors.Join(err, waitErr)
}

// stopAfter stops the process when grace has passed after ctx is done, so that a hung program cannot block the run. The
// returned function cancels this if ctx is not yet done.
func (p *process) stopAfter(ctx context.Context, grace time.Duration) (cancelStop func() bool) {
	return context.AfterFunc(ctx, func() { time.AfterFunc(grace, p.stop) })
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
