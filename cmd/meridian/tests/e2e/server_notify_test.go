//go:build e2e

package e2e

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/sockettest"
	"meridian/cmd/meridian/tests/harness"
)

const (
	notifySocket = "NOTIFY_SOCKET"  // the variable by which systemd names its socket
	startupWait  = 10 * time.Second // how long a starting node waits for the others
)

// systemd is a fake that records one server's notifications.
type systemd struct {
	socket string
	mu     sync.Mutex
	lines  []string
}

func newSystemd(t *testing.T) *systemd {
	t.Helper()
	dir := sockettest.Dir(t)
	s := &systemd{socket: filepath.Join(dir, "notify")}
	c, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: s.socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	var reading sync.WaitGroup
	t.Cleanup(reading.Wait)
	t.Cleanup(func() { c.Close() })
	reading.Go(func() {
		for buffer := make([]byte, 64<<10); ; {
			n, err := c.Read(buffer)
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err != nil {
				t.Error(err)
				return
			}
			s.mu.Lock()
			s.lines = append(s.lines, strings.Split(string(buffer[:n]), "\n")...)
			s.mu.Unlock()
		}
	})
	return s
}

// environment returns the variables for a server that runs under this systemd.
func (s *systemd) environment() []string {
	return append(os.Environ(), notifySocket+"="+s.socket)
}

func (s *systemd) notifications() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.lines)
}

// wait waits for a notification that starts with the given text. It returns all notifications up to and including that
// one.
func (s *systemd) wait(t *testing.T, beginning string) []string {
	t.Helper()
	var before []string
	if !clitest.Eventually(func() bool {
		lines := s.notifications()
		i := slices.IndexFunc(lines, func(l string) bool { return strings.HasPrefix(l, beginning) })
		before = lines[:i+1]
		return i >= 0
	}) {
		t.Fatalf("systemd got %q, want a notification that starts with %q", s.notifications(), beginning)
	}
	return before
}

// startUnder starts a node's server under a systemd of its own.
func startUnder(r *harness.Regions, t *testing.T, n *devregion.Node) *systemd {
	t.Helper()
	s := newSystemd(t)
	r.Launcher.Env = s.environment()
	r.Start(n)
	return s
}

// An operator runs `systemctl start` on one host of a new region after the other. That command blocks until the node
// reports READY=1, so a node must report it even if the others have not started.
func TestNodesOfANewRegionCanStartOneAfterAnother(t *testing.T) {
	if testing.Short() {
		t.Skip("skipped with -short: this test is too slow under the race detector")
	}
	t.Parallel()
	r := harness.PrepareRegions(t, 1, 3)
	nodes := r.Layout.Nodes()

	began := time.Now()
	first := startUnder(r, t, nodes[0])
	first.wait(t, "STATUS=not ready: forming: waiting for "+nodes[1].ID+" (connection refused), "+
		nodes[2].ID+" (connection refused)")
	r.Running[nodes[0]].Signal(syscall.SIGHUP) // `systemctl reload` must not end the waiting server
	first.wait(t, "READY=1")
	if took := time.Since(began); took < startupWait {
		t.Errorf("the first node counts as started after %s, before it waited for the others", took)
	}
	startUnder(r, t, nodes[1]).wait(t, "READY=1")
	third := startUnder(r, t, nodes[2])
	if before := third.wait(t, "READY=1"); !strings.HasPrefix(before[len(before)-2], "STATUS=ready, ") {
		t.Errorf("the last node sent %q, want it to be ready to serve before READY=1", before)
	}
	first.wait(t, "STATUS=ready, ")

	r.Stop(nodes...)
	first.wait(t, "STATUS=stopping")
	sent := first.notifications()
	if !slices.Equal(sent[len(sent)-2:], []string{"STOPPING=1", "STATUS=stopping"}) {
		t.Errorf("a stopping node sent %q, want it to end with STOPPING=1 and STATUS=stopping", sent)
	}
}

// A node without its root key reports READY=1 to systemd, with a status that says why it is sealed. Once the key is
// back, its status changes to ready.
func TestSealedNodeCountsAsStarted(t *testing.T) {
	if testing.Short() {
		t.Skip("skipped with -short: this test is too slow under the race detector")
	}
	t.Parallel()
	r := harness.StartRegions(t, 1, 1)
	node := r.Layout.Nodes()[0]
	r.Stop(node)
	rootKey := filepath.Join(r.Layout.Regions[0].Dir, "root.key")
	if err := os.Rename(rootKey, rootKey+".away"); err != nil {
		t.Fatal(err)
	}
	s := startUnder(r, t, node)
	before := s.wait(t, "READY=1")
	if last := before[len(before)-2]; !strings.Contains(last, "sealed") || !strings.Contains(last, rootKey) {
		t.Errorf(`a sealed node counts as started with %q; want it to contain "sealed" and %q`, last, rootKey)
	}
	if err := os.Rename(rootKey+".away", rootKey); err != nil {
		t.Fatal(err)
	}
	s.wait(t, "STATUS=ready, leader")
}

// The buffer of systemd's notification socket is full, and is never read. The server must still become ready and stop
// cleanly.
func TestServerStartsAndStopsIfSystemdHangs(t *testing.T) {
	t.Parallel()
	dir := sockettest.Dir(t)
	socket := filepath.Join(dir, "notify")
	c, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	full, err := net.Dial("unixgram", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer full.Close()
	for err == nil {
		deadlineErr := full.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
		_, writeErr := full.Write([]byte("X=1"))
		err = errors.Join(deadlineErr, writeErr)
	}
	r := harness.PrepareRegions(t, 1, 1)
	r.Launcher.Env = append(os.Environ(), notifySocket+"="+socket)
	node := r.Layout.Nodes()[0]
	r.Start(node)
	r.WaitReady(node)
	r.Stop(node)
}

// `systemctl reload` only sends a signal, and cannot fail. The status text shows a failure until a reload succeeds.
func TestSystemdShowsAFailedReload(t *testing.T) {
	t.Parallel()
	r := harness.PrepareRegions(t, 1, 1)
	node := r.Layout.Nodes()[0]
	s := startUnder(r, t, node)
	s.wait(t, "STATUS=ready, leader")
	if err := os.Rename(node.ConfigFile, node.ConfigFile+".away"); err != nil {
		t.Fatal(err)
	}
	r.Running[node].Signal(syscall.SIGHUP)
	s.wait(t, "STATUS=ready, leader; reload failed: configuration")
	if err := os.Rename(node.ConfigFile+".away", node.ConfigFile); err != nil {
		t.Fatal(err)
	}
	r.Running[node].Signal(syscall.SIGHUP)
	if !clitest.Eventually(func() bool {
		sent := s.notifications()
		return sent[len(sent)-1] == "STATUS=ready, leader"
	}) {
		t.Errorf("systemd got %q, want the failure to end", s.notifications())
	}
}
