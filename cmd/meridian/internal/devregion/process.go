package devregion

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"meridian/cmd/meridian/internal/cli/process"
	"meridian/store/bounded"
)

// Launcher starts server processes that do not outlive this process. On Linux the kernel kills them when this process
// dies, and elsewhere they stop when the pipe that process.ParentPipe names closes.
type Launcher struct {
	Binary string   // the meridian executable
	Env    []string // the servers' environment; nil means that of this process
	Args   []string // extra arguments for each server, such as --set

	once       sync.Once
	err        error
	pipeWriter *os.File // closed only by Close or when this process dies
	pipeReader *os.File // inherited by the servers
	inode      uint64
	starts     chan func()
	stopped    chan struct{}
}

// setUp creates the parent pipe and the OS thread that starts all processes, once. The kernel sends the parent-death
// signal when the starting thread exits, so that thread must live as long as the Launcher.
func (l *Launcher) setUp() error {
	l.once.Do(func() {
		l.pipeReader, l.pipeWriter, l.err = os.Pipe()
		if l.err != nil {
			return
		}
		info, err := l.pipeReader.Stat()
		if err != nil {
			l.err = err
			return
		}
		l.inode = info.Sys().(*syscall.Stat_t).Ino
		l.starts = make(chan func())
		l.stopped = make(chan struct{})
		go func() {
			runtime.LockOSThread() // never unlocked: the thread ends with the goroutine
			defer close(l.stopped)
			for start := range l.starts {
				start()
			}
		}()
	})
	return l.err
}

// Close closes the parent pipe and ends the starting thread, which terminates any remaining servers. Stop them first. A
// later Start or Close panics.
func (l *Launcher) Close() {
	if l.setUp() != nil {
		return
	}
	close(l.starts)
	<-l.stopped
	_ = l.pipeWriter.Close() // a pipe: nothing to lose
	_ = l.pipeReader.Close() // likewise
}

// Process is a server process, running or exited.
type Process struct {
	Node *Node
	cmd  *exec.Cmd
	done chan struct{}
	err  error // the result of Wait, valid once done is closed
}

// Start starts the server of a node and does not wait until it is ready. Its output is appended to the node's log file.
func (l *Launcher) Start(n *Node) (*Process, error) {
	return l.StartCommand(n, append([]string{l.Binary, "server", "--config", n.ConfigFile}, l.Args...))
}

// StartCommand is like Start for another command line, such as a join, or a server under a tracer.
func (l *Launcher) StartCommand(n *Node, line []string) (*Process, error) {
	if err := l.setUp(); err != nil {
		return nil, err
	}
	logFile, err := os.OpenFile(n.LogFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer logFile.Close() // the process has its own copy

	cmd := exec.Command(line[0], line[1:]...)
	cmd.Stdout = logFile
	cmd.Stderr = logFile
	cmd.ExtraFiles = []*os.File{l.pipeReader}
	cmd.Env = l.Env
	if cmd.Env == nil {
		cmd.Env = os.Environ()
	}
	cmd.Env = append(slices.Clip(cmd.Env), process.ParentPipe+"=3:"+strconv.FormatUint(l.inode, 10))
	dieWithParent(cmd)

	started := make(chan error)
	l.starts <- func() { started <- cmd.Start() }
	if err := <-started; err != nil {
		return nil, fmt.Errorf("node %s: %w", n.ID, err)
	}
	p := &Process{Node: n, cmd: cmd, done: make(chan struct{})}
	go func() {
		p.err = cmd.Wait()
		close(p.done)
	}()
	return p, nil
}

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Done returns a channel that is closed when the process has exited.
func (p *Process) Done() <-chan struct{} { return p.done }

// Running reports whether the process has not exited yet.
func (p *Process) Running() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// ExitStatus waits for the process to exit and describes how it did, for example "exit status 1".
func (p *Process) ExitStatus() string {
	<-p.done
	if p.err == nil {
		return "exit status 0"
	}
	return p.err.Error()
}

// Kill sends SIGKILL and waits for the process to exit.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill() // it fails only if the process has already exited
	<-p.done
}

// Signal sends a signal to the process. It does nothing if the process has exited.
func (p *Process) Signal(s os.Signal) {
	_ = p.cmd.Process.Signal(s) // it fails only if the process has already exited
}

// StopAll sends SIGTERM to all processes and kills those that are still running after grace. It returns the nodes that
// had to be killed.
func StopAll(processes []*Process, grace time.Duration) (killed []*Node) {
	for _, p := range processes {
		p.Signal(syscall.SIGTERM)
	}
	deadline := time.After(grace)
	for i, p := range processes {
		select {
		case <-p.done:
		case <-deadline:
			for _, late := range processes[i:] {
				if late.Running() {
					killed = append(killed, late.Node)
					late.Kill()
				}
			}
			return killed
		}
	}
	return nil
}

// WaitReady waits until every process has been able to decrypt once. If a process exits before that, it fails
// immediately with the tail of that node's log. If ctx is done, the error names the nodes that are not ready.
func WaitReady(ctx context.Context, processes []*Process) error {
	client := &http.Client{Timeout: 2 * time.Second}
	defer client.CloseIdleConnections()
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	waiting := processes
	for {
		var pending []*Process
		var reasons []string
		for _, p := range waiting {
			if !p.Running() {
				return fmt.Errorf(
					"node %s exited before it was ready (%s)%s", p.Node.ID, p.ExitStatus(), p.Node.LogTail(),
				)
			}
			if reason := p.Node.notReadyReason(ctx, client); reason != "" {
				pending = append(pending, p)
				reasons = append(reasons, p.Node.ID+": "+reason)
			}
		}
		waiting = pending
		if len(waiting) == 0 {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("not ready: %s", strings.Join(reasons, "; "))
		case <-ticker.C:
		}
	}
}

// notReadyReason queries the node's /readyz. It returns "" if the node is ready.
func (n *Node) notReadyReason(ctx context.Context, client *http.Client) string {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.OpsURL()+"/readyz", nil)
	if err != nil {
		return err.Error()
	}
	resp, err := client.Do(req)
	if err != nil {
		return "no response yet"
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, 1024))
	if err != nil {
		return err.Error()
	}
	if resp.StatusCode == http.StatusOK {
		return ""
	}
	return strings.TrimSpace(string(text))
}

// LogTail returns the last five lines of the node's log, formatted to be appended to a message, or "" if there is no
// log.
func (n *Node) LogTail() string {
	text, err := readTail(n.LogFile, 64<<10)
	if err != nil || len(text) == 0 {
		return ""
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return "; last lines of " + n.LogFile + ":\n  " + strings.Join(lines[max(0, len(lines)-5):], "\n  ")
}

// readTail reads up to maxBytes from the end of a file.
func readTail(path string, maxBytes int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, err
	}
	return bounded.Read(io.NewSectionReader(f, max(0, size-maxBytes), maxBytes), path, int(maxBytes))
}
