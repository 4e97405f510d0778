//go:build faults

package faults

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"meridian/store/storetest/must"
)

// tracer is an strace process that is attached to a running server, and injects faults into its system calls.
type tracer struct {
	cmd  *exec.Cmd
	out  string
	done chan struct{}
}

// trace attaches strace to a node, and returns once the tracing is in effect. It traces the given system calls on the
// given files. The remaining arguments are passed to strace, for example to inject a fault.
func (r *run) trace(n *host, calls string, files []string, args ...string) *tracer {
	r.Helper()
	t := &tracer{out: fmt.Sprintf("%s.strace.%d", n.LogFile, time.Now().UnixNano()), done: make(chan struct{})}
	command := []string{"-f", "-p", fmt.Sprint(n.proc.pid), "-o", t.out, "-e", "trace=" + calls}
	for _, f := range files {
		command = append(command, "-P", f)
	}
	t.cmd = exec.Command("strace", append(command, args...)...)
	var output strings.Builder
	t.cmd.Stderr = &output
	t.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	must.OK(r, t.cmd.Start())
	go func() {
		_ = t.cmd.Wait()
		close(t.done)
	}()
	attached := eventually(10*time.Second, func() bool { return tracedBy(n.proc.pid) == t.cmd.Process.Pid || t.ended() })
	// The injected fault may kill the server, and so end strace, before the check above sees it attached.
	if attached && t.ended() {
		attached = strings.Contains(output.String(), " attached") && eventually(5*time.Second, n.proc.dead)
	}
	if !attached {
		t.detach()
		r.Fatalf("strace does not trace %s: %s", n.ID, output.String())
	}
	return t
}

func (t *tracer) ended() bool {
	select {
	case <-t.done:
		return true
	default:
		return false
	}
}

// detach stops strace, which ends the injection of faults.
func (t *tracer) detach() {
	_ = t.cmd.Process.Signal(syscall.SIGINT)
	select {
	case <-t.done:
	case <-time.After(5 * time.Second):
		_ = t.cmd.Process.Kill()
		<-t.done
	}
}

// kill ends strace at once, without waiting for an injected delay to end.
func (t *tracer) kill() {
	_ = t.cmd.Process.Kill()
	<-t.done
}

// injected counts the system calls that strace has made to fail, or has delayed.
func (t *tracer) injected() int {
	text, _ := os.ReadFile(t.out)
	return strings.Count(string(text), "(INJECTED)") + strings.Count(string(text), "(DELAYED)")
}

// tracedBy returns the pid of a process's tracer, or 0 unless all of its threads are traced.
func tracedBy(pid int) int {
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	if err != nil {
		return 0
	}
	var by int
	for _, thread := range threads {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%s/status", pid, thread.Name()))
		if err != nil {
			return 0
		}
		_, rest, _ := strings.Cut(string(text), "TracerPid:")
		var tracer int
		if _, err := fmt.Sscan(rest, &tracer); err != nil || tracer == 0 {
			return 0
		}
		by = tracer
	}
	return by
}
