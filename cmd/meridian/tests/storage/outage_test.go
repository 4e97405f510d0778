//go:build faults

package storage

import (
	"errors"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// A node that is not ready closes connections, so that clients move to another node. Here all disks freeze, so no node
// is ready, while 150 clients retry four times a second. They must get 503s without a new TLS handshake for every
// retry: on average, each client may make at most ten handshakes.
func TestOutageOfAllNodesCausesFewHandshakes(t *testing.T) {
	const clients, outage, maxPerClient = 150, 20 * time.Second, 10
	r := newRegion(t, "east", frozen)
	k := r.nodes[0].newKey()
	var handshakes, rejected atomic.Int64
	trace := &httptrace.ClientTrace{TLSHandshakeStart: func() { handshakes.Add(1) }}
	decrypt := func(c *client.Client) error {
		return k.Decrypt(httptrace.WithClientTrace(t.Context(), trace), c)
	}
	var fleet []*client.Client
	for i := range clients {
		fleet = append(fleet, r.newClient(r.nodes[i%len(r.nodes)]))
		must.OK(t, decrypt(fleet[i]))
	}
	handshakes.Store(0)

	thaw := frozen.apply(r, r.nodes)
	callers := harness.NewLoad(t)
	for _, c := range fleet {
		callers.Every(250*time.Millisecond, func() {
			if harness.ErrorResponse(decrypt(c)).Status == http.StatusServiceUnavailable {
				rejected.Add(1)
			}
		})
	}
	time.Sleep(noticeLimit + outage)
	callers.Stop()
	thaw()
	got := handshakes.Load()
	t.Logf("summary: outage of all nodes: %d clients, %d calls with 503, %d handshakes", clients, rejected.Load(), got)
	if got < clients || got > maxPerClient*clients {
		t.Errorf("%d clients made %d handshakes; want 1 to %d for each client", clients, got, maxPerClient)
	}
	if calls := rejected.Load(); calls < 2*got {
		t.Errorf("%d calls got a 503; want at least twice the %d handshakes", calls, got)
	}
	for _, c := range fleet {
		must.OK(t, eventually(func() error { return decrypt(c) }))
	}
}

// In a handover, a region transfers the ownership of the replicated keys to its partner region. If the partner's disks
// are full, both the handover and its dry run are rejected. The handover succeeds once space is freed.
func TestHandoverToAFullRegionIsRefused(t *testing.T) {
	t.Parallel()
	first := newRegion(t, firstRegion, fault{})
	second := newRegion(t, secondRegion, full)
	pair(t, first, second)
	k := first.nodes[0].newKey()
	awaitReadyPair(first)
	description, err := second.nodes[0].meridian("region", "describe", "--with-access-key")
	must.OK(t, err)
	handOver := func(flags string) error {
		n := first.nodes[0]
		pipe := n.command("sh", "-c", `printf %s "$0" | "$@"`, description)
		args := strings.Fields("region handover - --to " + secondRegion + " " + flags)
		_, err := harness.RunContext(t.Context(), pipe, n.Node, args...)
		return err
	}

	// Fill the second region's disks, and wait until its status says that it no longer accepts writes.
	free := full.apply(second, second.nodes)
	must.OK(t, eventually(func() error {
		status, err := second.status()
		if err == nil && status.Writes == "taken" {
			err = errors.New(describe(status))
		}
		return err
	}))
	for _, flags := range []string{"--dry-run", "--yes --reason test"} {
		if err := handOver(flags); err == nil || !strings.Contains(err.Error(), "rejects writes") {
			t.Errorf("a handover with %s returned %v; want an error that says that the region rejects writes", flags, err)
		}
	}
	free()
	must.OK(t, eventually(func() error { return handOver("--yes --reason test") }))
	must.OK(t, second.nodes[0].callOnKey("EnableKey", k.id))
}
