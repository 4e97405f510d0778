package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"time"
)

// notifySocket is the variable by which systemd names the socket that it listens on; without it nobody is told anything.
const notifySocket = "NOTIFY_SOCKET"

const (
	// startPatience is how long `systemctl start` waits for what does not lie with this node: other nodes, or its root key.
	// Started again in a region that works, a node can decrypt within a second or two.
	startPatience = 10 * time.Second
	// announceStart and announceOn are the times between two looks, before and after systemd counts the server as started.
	announceStart = 20 * time.Millisecond
	announceOn    = time.Second
	// notifyLimit bounds each word to systemd: if that hangs, the server has to end all the same.
	notifyLimit = time.Second
)

// announce tells the log when the node can decrypt for the first time, and systemd what the node does, until ctx ends.
//
// The server counts as started once it can decrypt: who restarts one node after another never takes two away. But it also does
// after startPatience of waiting for others. The first node of a new region, or of one that lost its power, would else
// keep whoever starts the nodes in a row from ever starting the next.
func (s *server) announce(ctx context.Context) {
	began := time.Now()
	var waits time.Time // since when only others can help
	decrypts := false
	pause := announceStart
	for {
		err := s.ops.notReady(ctx)
		if ctx.Err() != nil {
			return
		}
		s.supervisor.status(s.describe(err))
		if err == nil && !decrypts {
			decrypts = true
			s.log.Info("The node can decrypt.", "event", "server_ready", "after_ms", time.Since(began).Milliseconds())
		}
		if waits.IsZero() && !errors.Is(err, errStarting) {
			waits = time.Now()
		}
		if decrypts || !waits.IsZero() && time.Since(waits) >= startPatience {
			s.supervisor.started()
			pause = announceOn
		}
		if decrypts && !supervised() {
			return
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
}

// announcing runs announce until the function is called that it returns.
func (s *server) announcing(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { s.announce(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// describe says in a few words what the node does, given why it is not ready.
func (s *server) describe(notReady error) string {
	if notReady != nil {
		return "not ready: " + joinLines(notReady) // as /readyz answers
	}
	status := (*s.ops.node.Load()).Status()
	if status.Role == "follower" && status.LeaderID != "" {
		return "ready, follower of " + status.LeaderID
	}
	return "ready, " + status.Role
}

// supervised says whether systemd wants to be told.
func supervised() bool { return os.Getenv(notifySocket) != "" }

// supervisor is systemd, or nobody.
type supervisor struct {
	log *slog.Logger

	mu     sync.Mutex
	told   string // the status that it has
	up     bool   // it counts the server as started
	ending bool   // the status is that of the end
	deaf   bool   // it could not be told the last time
}

// status tells what the node does, if that is new.
func (v *supervisor) status(text string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !v.ending && text != v.told && v.tell("STATUS="+text) {
		v.told = text
	}
}

// started tells once that the start is over.
func (v *supervisor) started() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.up = v.up || v.ending || v.tell("READY=1")
}

// stopping tells that the server ends as it should.
func (v *supervisor) stopping() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.ending = true
	v.tell("STOPPING=1", "STATUS=stopping")
}

// failed tells why the server ends; `systemctl status` shows it until the next start.
func (v *supervisor) failed(err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.ending = true
	v.tell(failedStatus(err))
}

func failedStatus(err error) string {
	if lasts(err) {
		return "STATUS=refuses to start: " + joinLines(err)
	}
	return "STATUS=failed: " + joinLines(err)
}

// notify sends a text to systemd, if that listens. A path that begins with @ is one without a file.
func notify(text string) error {
	path := os.Getenv(notifySocket)
	if path == "" {
		return nil
	}
	conn, err := net.Dial("unixgram", path)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetWriteDeadline(time.Now().Add(notifyLimit)) // never fails on an open socket
	_, err = conn.Write([]byte(text))
	return err
}

// tell sends lines, and says whether they went out. Of failures in a row the log gets the first.
func (v *supervisor) tell(lines ...string) bool {
	err := notify(strings.Join(lines, "\n"))
	if err != nil && !v.deaf {
		v.log.Warn("The supervisor could not be told.", "event", "notify_failed", "error", err.Error())
	}
	v.deaf = err != nil
	return err == nil
}
