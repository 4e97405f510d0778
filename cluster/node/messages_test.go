package node_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/store"
)

// sends is a counter of the writes to all connections between the nodes of a region, for Raft and for RPCs. Each
// message takes at least one write.
type sends struct{ count atomic.Int64 }

// attach configures a node so that its writes are counted, both on the connections that it dials and on those that it
// accepts.
func (s *sends) attach(_ int, c *node.Config) {
	asDeployed(0, c)
	dial, listen := c.Transport.Dial, c.Transport.Listen
	c.Transport.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return countedConn{conn, s}, nil
	}
	c.Transport.Listen = func(network, address string) (net.Listener, error) {
		l, err := listen(network, address)
		if err != nil {
			return nil, err
		}
		return countedListener{l, s}, nil
	}
}

type countedConn struct {
	net.Conn
	sends *sends
}

func (c countedConn) Write(p []byte) (int, error) {
	c.sends.count.Add(1)
	return c.Conn.Write(p)
}

type countedListener struct {
	net.Listener
	sends *sends
}

func (l countedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return countedConn{conn, l.sends}, nil
}

// A follower that reads and encrypts constantly sends about as few messages as an idle one: only lease renewals and
// heartbeats. As a control, linearizable reads must show up in the same count.
func TestReadsSendNothing(t *testing.T) {
	if testing.Short() {
		t.Skip("skipped with -short: this test is too slow under the race detector")
	}
	clustertest.Simulate(t, func(t *testing.T) {
		var messages sends
		r := clustertest.New(t, clustertest.Options{Configure: messages.attach})
		ctx := within(t, time.Minute)
		key, err := clustertest.CreateKey(ctx, r.Node(0), regionName)
		if err != nil {
			t.Fatal(err)
		}
		follower := r.Node(r.Follower())
		seal := func(o node.ReadOptions) {
			t.Helper()
			if err := follower.ReadWith(ctx, o, func(v *store.View) error {
				k, err := v.Key(key)
				if err != nil {
					return err
				}
				x, err := follower.Cipher(v, k, k.PrimaryVersion)
				if err == nil {
					x.Seal(nil, make([]byte, 32), nil)
				}
				return err
			}); err != nil {
				t.Fatal(err)
			}
		}
		seal(node.ReadOptions{}) // A first call loads the key, before the counting begins.

		const span = 2 * time.Second
		during := func(f func(end time.Time)) (perSecond float64) {
			before, began := messages.count.Load(), time.Now()
			f(began.Add(span))
			return float64(messages.count.Load()-before) / time.Since(began).Seconds()
		}
		idle := during(func(end time.Time) { time.Sleep(time.Until(end)) })
		reads := 0
		busy := during(func(end time.Time) {
			for time.Now().Before(end) {
				seal(node.ReadOptions{})
				reads++
				time.Sleep(100 * time.Microsecond)
			}
		})
		readsPerSecond := float64(reads) / span.Seconds()
		t.Logf("%.0f messages a second without reads, %.0f beside %.0f reads a second", idle, busy, readsPerSecond)
		if busy > 2*idle || busy > readsPerSecond/10 {
			t.Errorf("%.0f messages a second during %.0f reads a second, and %.0f when idle; want at most %.0f",
				busy, readsPerSecond, idle, min(2*idle, readsPerSecond/10))
		}

		const asked = 200
		before := messages.count.Load()
		for range asked {
			seal(node.ReadOptions{Linearizable: true})
		}
		if sent := messages.count.Load() - before; sent < asked {
			t.Errorf("%d linearizable reads sent %d messages; want at least one each", asked, sent)
		}
	})
}
