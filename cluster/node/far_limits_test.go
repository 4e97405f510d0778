package node_test

import (
	"context"
	"io"
	"net"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/node/settings"
	"meridian/store"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// farthestRoundTrip is the longest supported distance between two nodes, plus a little jitter.
const farthestRoundTrip = 260 * time.Millisecond

// placeFarthest gives a node the default timing, and puts it farthestRoundTrip away from all others.
func placeFarthest(_ int, c *node.Config) {
	c.Timing = settings.Timing{}
	dial := c.Transport.Dial
	c.Transport.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		select {
		case <-time.After(farthestRoundTrip): // TCP's handshake
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		remote, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		local, relay := net.Pipe()
		go copyDelayed(remote, relay)
		go copyDelayed(relay, remote)
		return local, nil
	}
}

// copyDelayed delivers each chunk half a round trip after it was sent. It closes to when from has ended.
func copyDelayed(to io.WriteCloser, from io.Reader) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, 1024)
	defer close(chunks)
	go func() {
		defer func() { _ = to.Close() }() // the other direction may have closed it
		for c := range chunks {
			time.Sleep(time.Until(c.due))
			_, _ = to.Write(c.data) // the other direction notices a broken connection
		}
	}()
	for {
		data := make([]byte, 4<<10)
		n, err := from.Read(data)
		if err != nil {
			return
		}
		chunks <- chunk{data[:n], time.Now().Add(farthestRoundTrip / 2)}
	}
}

// A restarted node has no connections yet. It must be admitted, and its first requests must reach all members in time.
func TestFarthestNodeRestartsAndReachesAllMembers(t *testing.T) {
	tier.Slow(t)
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Configure: placeFarthest})
		i := r.Follower()
		must.OK(t, r.Stop(i))
		must.OK(t, r.Start(i))
		r.WaitReady()

		n := r.Node(i)
		members, err := n.Members(t.Context())
		must.OK(t, err)
		for _, m := range members {
			if m.Error != "" {
				t.Errorf("the status of %s fails with %q, want no error", m.ID, m.Error)
			}
		}
		if _, ok := n.ClockOffset(t.Context()); !ok {
			t.Error("the clock check has no result, want one")
		}
		_, err = clustertest.CreateKey(t.Context(), n, "cn-test-1")
		must.OK(t, err)
		must.OK(t, n.ReadWith(t.Context(), node.ReadOptions{Linearizable: true}, func(*store.View) error { return nil }))
	})
}

func TestLeadershipMovesToTheFarthestNode(t *testing.T) {
	tier.Slow(t)
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{Configure: placeFarthest})
		for range 3 {
			time.Sleep(5 * time.Second)
			target := r.Follower()
			must.OK(t, r.Node(r.Leader()).TransferTo(t.Context(), r.Node(target)))
			time.Sleep(5 * time.Second)
			if got := r.Leader(); got != target {
				t.Fatalf("node %d leads, want node %d", got, target)
			}
		}
	})
}
