//go:build e2e

package e2e

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
)

// A server is stopped under load. Each request either gets a response, or its connection is refused.
func TestStopLosesNoRequest(t *testing.T) {
	t.Parallel()
	r := harness.StartRegions(t, 1, 1, "shutdown.grace=10s") // long enough for a write to a slow disk
	region := r.Layout.Regions[0]
	node := region.Nodes[0]
	id := harness.CreateKey(t, r.Client(region))
	// The clients connect first, because the kernel may reset a connection that arrives as the listener closes.
	connected := make([]*client.Client, 8)
	for i := range connected {
		connected[i] = r.Client(region)
		harness.Must[struct{}](t, connected[i], "DescribeKey", map[string]string{"KeyId": id})
	}
	var clients sync.WaitGroup
	var completed atomic.Int64
	for _, c := range connected {
		clients.Go(func() {
			for {
				_, err := c.Call(t.Context(), "EnableKey", map[string]string{"KeyId": id}, nil)
				if errors.Is(err, syscall.ECONNREFUSED) {
					return
				}
				if err != nil {
					t.Error(err)
					return
				}
				completed.Add(1)
				time.Sleep(time.Millisecond) // so that connections are idle at times
			}
		})
	}
	if !clitest.Eventually(func() bool { return completed.Load() >= 100 }) {
		t.Error("the load does not get responses")
	}
	r.Stop(node)
	clients.Wait()
}

// One server stops cleanly, starts without its root key, and unseals when the key returns.
func TestServerLifecycle(t *testing.T) {
	t.Parallel()
	r := harness.StartRegions(t, 1, 1)
	region := r.Layout.Regions[0]
	node := region.Nodes[0]
	c := r.Client(region)
	id := harness.CreateKey(t, c)
	blob := harness.Must[harness.CryptResponse](t, c, "Encrypt",
		map[string]string{"KeyId": id, "Plaintext": "aGVsbG8="}).CiphertextBlob

	// The node starts serving a few milliseconds before it logs that it is ready.
	if !clitest.Eventually(func() bool { return slices.Contains(harness.LogEvents(t, node), "server_ready") }) {
		t.Error("the log never says that the server is ready")
	}
	r.Stop(node)
	events := harness.LogEvents(t, node)
	for _, want := range []string{"server_starting", "listening", "server_ready", "server_stopping", "server_stopped"} {
		if !slices.Contains(events, want) {
			t.Errorf("the log has no event %q: %v", want, events)
		}
	}

	// Without its root key, the node stays healthy, reports that it is sealed, and rejects cryptographic calls.
	rootKey := filepath.Join(region.Dir, "root.key")
	away := rootKey + ".away"
	if err := os.Rename(rootKey, away); err != nil {
		t.Fatal(err)
	}
	r.Start(node)
	var last string
	if !clitest.Eventually(func() bool {
		status, body := harness.TryGet(node.OpsURL() + "/readyz")
		last = body
		return status == http.StatusServiceUnavailable && strings.Contains(body, "sealed")
	}) {
		t.Fatalf("readiness without a root key: %q", last)
	}
	if status, body := r.Get(node, "/healthz"); status != http.StatusOK {
		t.Errorf("health without a root key: %d %s; want http.StatusOK", status, body)
	}
	if !clitest.Eventually(func() bool {
		_, err := c.Call(t.Context(), "Decrypt", map[string]string{"CiphertextBlob": blob}, nil)
		var response *client.Error
		return errors.As(err, &response) && response.Status == http.StatusServiceUnavailable
	}) {
		t.Error("Decrypt does not return 503 while the node is sealed")
	}

	// When the root key is back, the node unseals by itself.
	if err := os.Rename(away, rootKey); err != nil {
		t.Fatal(err)
	}
	r.WaitReady(node)
	decrypted := harness.Must[harness.CryptResponse](t, c, "Decrypt", map[string]string{"CiphertextBlob": blob})
	if decrypted.Plaintext != "aGVsbG8=" {
		t.Errorf("the earlier ciphertext decrypts to %q, want aGVsbG8=", decrypted.Plaintext)
	}

	// The server does not start if other users can read its root key.
	r.Stop(node)
	if err := os.Chmod(rootKey, 0o644); err != nil {
		t.Fatal(err)
	}
	r.Start(node)
	<-r.Running[node].Done()
	if got := r.Running[node].ExitStatus(); got != "exit status 1" {
		t.Errorf(`with a root key open to others the server ended with %s; want "exit status 1"`, got)
	}
}

// The subtests share a region of three servers.
func TestServersOfARegion(t *testing.T) {
	t.Parallel()
	r := harness.StartRegions(t, 1, 3, "shutdown.grace=20s")
	region := r.Layout.Regions[0]

	t.Run("metrics identify the leader", func(t *testing.T) {
		var leader *devregion.Node
		onlyLeaderSaysSo := func() bool { // An election can interfere, so the check is repeated.
			leader = r.Leader(region)
			if _, err := r.Client(region).Call(t.Context(), "CreateKey", nil, nil); err != nil {
				return false
			}
			for _, n := range region.Nodes {
				_, text := r.Get(n, "/metrics")
				want := "meridian_raft_is_leader 0"
				if n == leader {
					want = "meridian_raft_is_leader 1"
				}
				if !strings.Contains(text, "\n"+want+"\n") {
					return false
				}
			}
			return true
		}
		if !clitest.Eventually(onlyLeaderSaysSo) {
			t.Errorf("meridian_raft_is_leader is not 1 on %s and 0 on the others", leader.ID)
		}
		for _, n := range region.Nodes {
			_, text := r.Get(n, "/metrics")
			for _, family := range []string{
				"go_goroutines",
				"process_resident_memory_bytes",
				`meridian_certificate_not_after_seconds{listener="api"}`,
				`meridian_certificate_not_after_seconds{listener="cluster"}`,
			} {
				if !strings.Contains(text, family) {
					t.Errorf("%s has no family %s", n.ID, family)
				}
			}
		}
		_, text := r.Get(leader, "/metrics")
		for _, family := range []string{"raft_apply", "raft_commitTime", "raft_fsm_apply"} {
			if !strings.Contains(text, "\n"+family) && !strings.Contains(text, "_"+family) {
				t.Errorf("the leader shows no family %s", family)
			}
		}
	})

	t.Run("data files are private and core dumps are off", func(t *testing.T) {
		for _, n := range region.Nodes {
			err := filepath.WalkDir(n.DataDir, func(path string, d fs.DirEntry, err error) error {
				if err != nil {
					return err
				}
				info, err := d.Info()
				if err == nil && info.Mode().Perm()&0o077 != 0 {
					t.Errorf("%s has the mode %04o; want no permissions for the group or others",
						path, info.Mode().Perm())
				}
				return err
			})
			if err != nil {
				t.Error(err)
			}
			limits, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(r.Running[n].PID()), "limits"))
			if err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(strings.Join(strings.Fields(string(limits)), " "), "Max core file size 0 0") {
				t.Errorf("%s may dump core", n.ID)
			}
		}
	})

	t.Run("a reload reports settings that it cannot apply", func(t *testing.T) {
		n := region.Nodes[0]
		config, err := os.ReadFile(n.ConfigFile)
		if err != nil {
			t.Fatal(err)
		}
		reload := func(text, event string) {
			t.Helper()
			if err := os.WriteFile(n.ConfigFile, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			r.Running[n].Signal(syscall.SIGHUP)
			if !clitest.Eventually(func() bool { return slices.Contains(harness.LogEvents(t, n), event) }) {
				t.Errorf("no event %s: %v", event, harness.LogEvents(t, n))
			}
		}
		// The setting memory.gogc takes effect only after a restart, and "loud" is not a log level.
		reload(string(config)+"log: {level: debug}\nmemory: {gogc: 300}\n", "config_needs_restart")
		reload(string(config)+"log: {level: loud}\n", "config_reload_failed")
		if !slices.Contains(harness.LogEvents(t, n), "certificate_reloaded") {
			t.Error("the certificate was not reloaded")
		}
		if err := os.WriteFile(n.ConfigFile, config, 0o600); err != nil {
			t.Fatal(err)
		}
		r.WaitReady(n)
	})

	t.Run("a stopping server finishes its requests", func(t *testing.T) {
		// While there is no leader, a follower makes a call wait until the election ends. If the follower is told to
		// stop meanwhile, it must respond to that call before it exits.
		leader := r.Leader(region)
		survivors := harness.Others(region, leader)
		c := r.Client(region, survivors[0])
		id := harness.CreateKey(t, c)
		r.Kill(leader)
		type outcome struct {
			err  error
			took time.Duration
		}
		completed := make(chan outcome, 1)
		began := time.Now()
		go func() {
			_, err := c.Call(t.Context(), "Encrypt", map[string]string{
				"KeyId": id, "Plaintext": base64.StdEncoding.EncodeToString([]byte("held")),
			}, nil)
			completed <- outcome{err, time.Since(began)}
		}()
		if !clitest.Eventually(func() bool { return requestsInFlight(survivors[0]) > 0 || len(completed) > 0 }) {
			t.Fatal("the call did not arrive")
		}
		r.Stop(survivors[0])
		if o := <-completed; o.err != nil {
			t.Errorf("the call that was running failed after %s: %v; want no error", o.took, o.err)
		}
	})
}

// requestsInFlight returns the number of requests that a server is handling, or 0 if it does not respond.
func requestsInFlight(n *devregion.Node) (count int) {
	_, text := harness.TryGet(n.OpsURL() + "/metrics")
	_, rest, _ := strings.Cut(text, "\nmeridian_api_requests_in_flight ")
	_, _ = fmt.Sscan(rest, &count)
	return count
}
