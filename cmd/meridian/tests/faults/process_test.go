//go:build faults

package faults

import (
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"meridian/cmd/meridian/internal/devregion"
	"meridian/store/storetest/must"
)

// process is a running or ended program.
type process struct {
	*devregion.Process
	pid   int // the server's pid, even if it runs under strace
	began time.Time
}

// launch starts a command on a host, with its output appended to the host's log.
func (r *region) launch(n *host, line []string) *process {
	r.t.Helper()
	p, err := r.launcher.StartCommand(&n.Node, line)
	must.OK(r.t, err)
	return &process{Process: p, pid: p.PID(), began: time.Now()}
}

// dead reports whether the server has exited, even if it is still a zombie that strace has not reaped.
func (p *process) dead() bool {
	text, err := os.ReadFile("/proc/" + strconv.Itoa(p.pid) + "/stat")
	if err != nil {
		return true
	}
	_, state, _ := strings.Cut(string(text), ") ")
	return strings.HasPrefix(state, "Z") || !p.Running()
}

// signal sends a signal to the server, unless it has exited.
func (p *process) signal(s syscall.Signal) {
	if p.Running() {
		_ = syscall.Kill(p.pid, s)
	}
}

// kill sends SIGKILL to the server, and waits until it and any tracer have exited.
func (p *process) kill() {
	p.signal(syscall.SIGKILL)
	if p.pid != p.PID() {
		select {
		case <-p.Done(): // strace exits too, after writing its log.
		case <-time.After(5 * time.Second):
			p.Kill()
		}
	}
	<-p.Done()
}
