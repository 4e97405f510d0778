//go:build e2e

package e2e

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
	"meridian/store/seal"
)

// reload sends SIGHUP to each node, and waits until the node logs one more occurrence of the given event.
func reload(r *harness.Regions, event string, nodes ...*devregion.Node) {
	r.T.Helper()
	for _, n := range nodes {
		count := func() int {
			return len(slices.DeleteFunc(harness.LogEvents(r.T, n), func(e string) bool { return e != event }))
		}
		before := count()
		r.Running[n].Signal(syscall.SIGHUP)
		if !clitest.Eventually(func() bool { return count() > before }) {
			r.T.Fatalf("%s logged %v, want another %s", n.ID, harness.LogEvents(r.T, n), event)
		}
	}
}

// A server gets SIGHUP before it has read its configuration, and must still become ready. The configuration file is a
// named pipe, so the server blocks there until the test writes to it.
func TestServerSurvivesSIGHUPDuringItsStart(t *testing.T) {
	t.Parallel()
	r := harness.PrepareRegions(t, 1, 1)
	node := r.Layout.Nodes()[0]
	whole := node.ConfigFile + ".whole"
	if err := os.Rename(node.ConfigFile, whole); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(whole)
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mkfifo(node.ConfigFile, 0o600); err != nil {
		t.Fatal(err)
	}
	r.Start(node)
	var pipe *os.File
	if !clitest.Eventually(func() bool {
		pipe, err = os.OpenFile(node.ConfigFile, os.O_WRONLY|syscall.O_NONBLOCK, 0) // fails until the server opens the pipe
		return err == nil
	}) {
		t.Fatalf("opening the configuration pipe still fails with %v; want the node to read it", err)
	}
	defer pipe.Close()
	r.Running[node].Signal(syscall.SIGHUP)
	// Put the regular file back in place of the pipe, for the reload that the signal triggers.
	if err := os.Rename(whole, node.ConfigFile); err != nil {
		t.Fatal(err)
	}
	if _, err := pipe.Write(text); err != nil {
		t.Fatal(err)
	}
	pipe.Close()
	r.WaitReady(node)
}

// The test follows the documented steps to replace root's access key, and then only its secret, while clients make
// calls. No call may fail, and afterwards the old credentials must be rejected.
func TestRootAccessKeyIsRotatedWithoutAFailedCall(t *testing.T) {
	t.Parallel()
	r := harness.StartRegions(t, 1, 3)
	region := r.Layout.Regions[0]
	ca, err := os.ReadFile(region.CAFile)
	if err != nil {
		t.Fatal(err)
	}
	as := func(id, secret string, nodes ...*devregion.Node) *client.Client {
		cfg := client.Config{AccessKeyID: id, Secret: crypto.Secret(secret), CA: ca}
		for _, n := range nodes {
			cfg.Endpoints = append(cfg.Endpoints, n.Endpoint())
		}
		c, err := client.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	configure := func(root string) {
		t.Helper()
		for _, n := range region.Nodes {
			text, err := os.ReadFile(n.ConfigFile)
			if err != nil {
				t.Fatal(err)
			}
			before, _, _ := strings.Cut(string(text), "\naccess:")
			_, after, found := strings.Cut(string(text), "\nbootstrap:")
			if !found || len(before) > strings.Index(string(text), "\nbootstrap:") {
				t.Fatalf("the test needs the section access directly before bootstrap in the configuration:\n%s", text)
			}
			if err := os.WriteFile(n.ConfigFile, []byte(before+"\naccess: {root: "+root+"}\nbootstrap:"+after), 0o600); err != nil {
				t.Fatal(err)
			}
			reload(r, "access_reloaded", n)
		}
	}
	secretFile := func(name, secret string) string {
		t.Helper()
		if err := os.WriteFile(filepath.Join(region.Dir, name), []byte(secret+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		return "file://" + filepath.Join(region.Dir, name)
	}

	id, secret := devregion.AccessKeyID, devregion.AccessKeySecret
	was := secretFile("first.secret", secret)
	for _, next := range []struct{ id, secret string }{
		{"another", "the secret of another key"},
		{"another", "another secret of that key"},
	} {
		ref := secretFile(next.secret[:7]+next.secret[len(next.secret)-3:], next.secret)
		ctx, stop := context.WithCancel(t.Context())
		var callers sync.WaitGroup
		for _, n := range region.Nodes {
			c := as(id, secret, n)
			callers.Go(func() {
				for ctx.Err() == nil {
					if _, err := c.Call(t.Context(), "ListKeys", nil, nil); err != nil {
						t.Errorf("a call with the previous access key failed: %v", err)
						return
					}
					time.Sleep(time.Millisecond)
				}
			})
		}
		// While clients use the old credentials, configure the new ones and keep the old ones as "previous".
		configure("{id: " + next.id + ", secret: \"" + ref + "\", previous: {id: " + id + ", secret: \"" + was + "\"}}")
		for _, n := range region.Nodes {
			if _, err := as(next.id, next.secret, n).Call(t.Context(), "ListKeys", nil, nil); err != nil {
				t.Errorf("%s rejects the new access key: %v", n.ID, err)
			}
		}
		// Once the clients have stopped using the old credentials, remove them.
		stop()
		callers.Wait()
		configure("{id: " + next.id + ", secret: \"" + ref + "\"}")
		for _, n := range region.Nodes {
			var apiErr *client.Error
			if _, err := as(id, secret, n).Call(t.Context(), "ListKeys", nil, nil); !errors.As(err, &apiErr) || apiErr.Status >= 500 {
				t.Errorf("%s: a call with the old access key returned %v, want it rejected", n.ID, err)
			}
		}
		id, secret, was = next.id, next.secret, ref
	}

	// If the new secret is invalid, the current one stays in use.
	secretFile(filepath.Base(was), "short")
	reload(r, "access_reload_failed", region.Nodes[0])
	if _, err := as(id, secret, region.Nodes[0]).Call(t.Context(), "ListKeys", nil, nil); err != nil {
		t.Errorf("after the reload of an invalid secret, the current one fails: %v", err)
	}
}

// The cluster's CA file is corrupted while a server runs. On SIGHUP, the server must log that the reload failed. Once
// the file is restored, the next reload must log no such failure.
func TestClusterCAIsReloaded(t *testing.T) {
	t.Parallel()
	r := harness.StartRegions(t, 1, 1)
	node := r.Layout.Nodes()[0]
	path := filepath.Join(r.Layout.Regions[0].Dir, "cluster-ca.pem")
	good, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte("no certificate"), 0o600); err != nil {
		t.Fatal(err)
	}
	reload(r, "cluster_certificate_reload_failed", node)
	if err := os.WriteFile(path, good, 0o600); err != nil {
		t.Fatal(err)
	}
	failed := len(harness.LogEvents(t, node))
	reload(r, "config_reloaded", node)
	if slices.Contains(harness.LogEvents(t, node)[failed:], "cluster_certificate_reload_failed") {
		t.Error("the reload still fails after the CA file was restored")
	}
}

// A running server reports a wrong root key and keeps serving. After a restart it stays sealed, until the right key is
// restored and it reloads.
func TestServerUnsealsOnceTheRightRootKeyIsRestored(t *testing.T) {
	t.Parallel()
	r := harness.StartRegions(t, 1, 1)
	region := r.Layout.Regions[0]
	node := region.Nodes[0]
	rootKey := filepath.Join(region.Dir, "root.key")
	right, err := os.ReadFile(rootKey)
	if err != nil {
		t.Fatal(err)
	}
	other := filepath.Join(t.TempDir(), "root.key")
	if err := seal.GenerateFile(other); err != nil {
		t.Fatal(err)
	}
	wrong, err := os.ReadFile(other)
	if err != nil {
		t.Fatal(err)
	}
	write := func(text []byte) {
		t.Helper()
		if err := os.WriteFile(rootKey, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	write(wrong)
	reload(r, "root_key_wrong", node)
	r.WaitReady(node)
	r.Stop(node)
	r.Start(node)
	if !clitest.Eventually(func() bool {
		status, body := harness.TryGet(node.OpsURL() + "/readyz")
		return status == http.StatusServiceUnavailable && strings.Contains(body, "sealed")
	}) {
		t.Fatal("the server is not sealed, although it has a wrong root key")
	}
	write(right)
	reload(r, "config_reloaded", node)
	r.WaitReady(node)
}
