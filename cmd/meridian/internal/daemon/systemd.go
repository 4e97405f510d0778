package daemon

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

// notifySocketEnv is the environment variable in which systemd names its sd_notify socket. If it is unset, no
// notifications are sent.
const notifySocketEnv = "NOTIFY_SOCKET"

const (
	// maxStartWait is how long `systemctl start` is kept waiting for things outside this node's control: other nodes,
	// or the root key. A node that restarts in a healthy region is ready within a second or two.
	maxStartWait = 10 * time.Second
	// pollIntervalStarting and pollIntervalStarted are the intervals between readiness checks before and after systemd
	// is told that the server has started.
	pollIntervalStarting = 20 * time.Millisecond
	pollIntervalStarted  = time.Second
	// notifyTimeout bounds each notification, so that the server can exit even if systemd hangs.
	notifyTimeout = time.Second
)

// isUnderSystemd reports whether systemd expects notifications from this process.
func isUnderSystemd() bool { return os.Getenv(notifySocketEnv) != "" }

// systemdNotifier reports the server's state to systemd with the sd_notify protocol. Without systemd its methods have
// no effect.
type systemdNotifier struct {
	log *slog.Logger

	mu             sync.Mutex
	lastStatus     string // the last status that was delivered
	readySent      bool   // READY=1 was delivered, or is no longer needed
	exiting        bool   // the final status was sent and must not be overwritten
	lastSendFailed bool
}

// notifyStatus sends the status text if it has changed and the server is not exiting.
func (n *systemdNotifier) notifyStatus(text string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.exiting && text != n.lastStatus && n.send("STATUS="+text) {
		n.lastStatus = text
	}
}

// notifyReady tells systemd, once, that the start is complete. It does nothing if the server is exiting. After a failed
// send, the next call tries again.
func (n *systemdNotifier) notifyReady() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.readySent = n.readySent || n.exiting || n.send("READY=1")
}

// notifyStopping tells systemd that a graceful shutdown has begun.
func (n *systemdNotifier) notifyStopping() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.exiting = true
	n.send("STOPPING=1", "STATUS=stopping")
}

// notifyFailed tells systemd why the server is exiting. `systemctl status` shows the reason until the next start.
func (n *systemdNotifier) notifyFailed(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.exiting = true
	n.send(failedStatus(err))
}

func failedStatus(err error) string {
	if isPermanent(err) {
		return "STATUS=cannot start: " + joinLines(err)
	}
	return "STATUS=failed: " + joinLines(err)
}

// sdNotify sends a message to systemd's socket, if there is one. A path that begins with @ is an abstract socket.
func sdNotify(text string) error {
	path := os.Getenv(notifySocketEnv)
	if path == "" {
		return nil
	}
	conn, err := net.Dial("unixgram", path)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetWriteDeadline(time.Now().Add(notifyTimeout)) // never fails on an open socket
	_, err = conn.Write([]byte(text))
	return err
}

// send sends the lines as one notification and reports whether that succeeded. Only the first of consecutive failures
// is logged. The caller holds n.mu.
func (n *systemdNotifier) send(lines ...string) bool {
	err := sdNotify(strings.Join(lines, "\n"))
	if err != nil && !n.lastSendFailed {
		n.log.Warn("Failed to notify systemd.", "event", "notify_failed", "error", err.Error())
	}
	n.lastSendFailed = err != nil
	return err == nil
}

// reportReadiness polls the node's readiness until ctx is done or, without systemd, until the node is ready. It logs
// when the node can decrypt for the first time and keeps systemd's status text up to date.
//
// systemd is told that the server has started once the node can decrypt, so that a rolling restart never takes down two
// nodes. It is also told so after maxStartWait of waiting for other nodes. Otherwise a script that starts the nodes one
// by one would block forever on the first node of a new region, or of a region that lost power.
func (s *server) reportReadiness(ctx context.Context) {
	start := time.Now()
	var waitingSince time.Time // when the node began to depend on other nodes or the root key
	wasReady := false
	interval := pollIntervalStarting
	for {
		err := s.ops.checkReady(ctx)
		if ctx.Err() != nil {
			return
		}
		text := s.statusText(err)
		if failed := s.fileStatus().NotReloaded; len(failed) > 0 {
			text += "; reload failed: " + strings.Join(failed, ", ")
		}
		s.systemd.notifyStatus(text)
		if err == nil && !wasReady {
			wasReady = true
			s.log.Info("The node can decrypt.", "event", "server_ready", "after_ms", time.Since(start).Milliseconds())
		}
		if waitingSince.IsZero() && !errors.Is(err, errStarting) {
			waitingSince = time.Now()
		}
		waitedTooLong := !waitingSince.IsZero() && time.Since(waitingSince) >= maxStartWait
		if wasReady || waitedTooLong {
			s.systemd.notifyReady()
			interval = pollIntervalStarted
		}
		if wasReady && !isUnderSystemd() {
			return
		}
		select {
		case <-time.After(interval):
		case <-ctx.Done():
			return
		}
	}
}

// startReportingReadiness runs reportReadiness in a goroutine. The returned function stops it and waits for it.
func (s *server) startReportingReadiness(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { s.reportReadiness(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// statusText returns the status line for systemd. notReady is the result of the readiness check.
func (s *server) statusText(notReady error) string {
	if notReady != nil {
		return "not ready: " + joinLines(notReady) // the same text as /readyz
	}
	status := (*s.ops.node.Load()).Status()
	if status.Role == "follower" && status.LeaderID != "" {
		return "ready, follower of " + status.LeaderID
	}
	return "ready, " + status.Role
}
