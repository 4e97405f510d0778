package raftnet

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"meridian/cluster/membership/transport"
)

// deadEnd is a stream layer whose peers cannot be reached.
type deadEnd struct{ dials chan time.Time }

func (d deadEnd) Accept() (net.Conn, error) { return nil, net.ErrClosed }
func (d deadEnd) Close() error              { return nil }
func (d deadEnd) Addr() net.Addr            { return &net.TCPAddr{} }
func (d deadEnd) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	d.dials <- time.Now()
	return nil, fmt.Errorf("%w: connection refused", transport.ErrUnreachable)
}

// The node is the leader in term 7. A request to an unreachable peer must be retried until the peer is back, the node
// is deposed, or retryTimeout has passed. A request is not retried if it belongs to another term, or fails with any
// other error.
func TestReplicationWaitsForAPeerInsteadOfFailing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var leads, failing atomic.Bool
		leads.Store(true)
		failing.Store(true)
		p := &Transport{
			NetworkTransport: new(raft.NetworkTransport), // IsShutdown needs this, and reports false.
			cfg: Config{
				Leading: func(term uint64) bool { return leads.Load() && term == 7 },
			},
		}
		sent := 0
		send := func() error {
			sent++
			if failing.Load() {
				return transport.ErrUnreachable
			}
			return nil
		}

		// The peer comes back after 20 s.
		started := time.Now()
		go func() { time.Sleep(20 * time.Second); failing.Store(false) }()
		if err := p.retry(7, send); err != nil {
			t.Fatal(err)
		}
		if waited := time.Since(started); waited < 20*time.Second || waited > 20*time.Second+2*retryInterval {
			t.Errorf("the peer came back after 20s, and was reached after %v; want between %v and %v",
				waited, 20*time.Second, 20*time.Second+2*retryInterval)
		}

		// The peer is down again. A request of an earlier term is sent only once.
		failing.Store(true)
		sent = 0
		if err := p.retry(6, send); !errors.Is(err, transport.ErrUnreachable) || sent != 1 {
			t.Errorf("a request of an earlier term returned %v after %d attempts; want ErrUnreachable after 1", err, sent)
		}

		// The node is deposed after a second.
		started = time.Now()
		go func() { time.Sleep(time.Second); leads.Store(false) }()
		if err := p.retry(7, send); err == nil || time.Since(started) > 2*time.Second {
			t.Errorf("a deposed leader's request returned %v after %v; want an error within %v",
				err, time.Since(started), 2*time.Second)
		}

		// The node leads again, and the peer stays down.
		leads.Store(true)
		started = time.Now()
		if err := p.retry(7, send); err == nil || time.Since(started) > 2*retryTimeout {
			t.Errorf("a request to a peer that stays down returned %v after %v; want an error within %v",
				err, time.Since(started), 2*retryTimeout)
		}

		// Another kind of error is returned without a retry.
		broken := errors.New("connection reset")
		if err := p.retry(7, func() error { return broken }); !errors.Is(err, broken) {
			t.Errorf("a request that failed after it was sent returned %v; want %v", err, broken)
		}
	})
}

func TestHeartbeatsAreNotRetried(t *testing.T) {
	layer := deadEnd{dials: make(chan time.Time, 16)}
	net := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: layer, Timeout: time.Second, Logger: hclog.NewNullLogger(),
	})
	defer net.Close()
	p := &Transport{heartbeats: net, cfg: Config{Leading: func(uint64) bool { return true }}}
	err := p.AppendEntries("b", "b:1", &raft.AppendEntriesRequest{Term: 7}, new(raft.AppendEntriesResponse))
	if !errors.Is(err, transport.ErrUnreachable) || len(layer.dials) != 1 {
		t.Errorf("heartbeat: %v after %d attempts, want one", err, len(layer.dials))
	}
}

// smallPackets is a raft.StreamLayer on which large writes fail before the time until.
type smallPackets struct {
	pipes
	until time.Time
}

func (s smallPackets) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	near, far := net.Pipe()
	s.accepted <- far
	return smallPacketStream{near, s.until}, nil
}

type smallPacketStream struct {
	net.Conn
	until time.Time
}

func (s smallPacketStream) Write(p []byte) (int, error) {
	if len(p) > 1500 && time.Now().Before(s.until) {
		time.Sleep(slowTimeout)
		return 0, transport.ErrBroken
	}
	return s.Conn.Write(p)
}

// Large writes to a follower fail for five minutes. The transport must hide that from Raft by retrying, and succeed
// soon after writes work again. If Raft saw the failures, each would double its backoff, which could delay the
// follower's recovery by up to ten seconds.
func TestRaftSeesNoFailureWhileLargePacketsAreLost(t *testing.T) {
	large := make([]byte, 8000)
	for name, send := range map[string]func(*Transport) error{
		"entries": func(tr *Transport) error {
			request := &raft.AppendEntriesRequest{Term: 7, Entries: []*raft.Log{{Data: large}}}
			return tr.AppendEntries("b", "b", request, new(raft.AppendEntriesResponse))
		},
		"a snapshot": func(tr *Transport) error {
			request := &raft.InstallSnapshotRequest{Term: 7, Size: int64(len(large))}
			return tr.InstallSnapshot("b", "b", request, new(raft.InstallSnapshotResponse), bytes.NewReader(large))
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			repaired := time.Now().Add(5 * time.Minute)
			tr := New(Config{
				Streams: smallPackets{pipes{accepted: make(chan net.Conn)}, repaired},
				Timeout: time.Second,
				Logger:  hclog.NewNullLogger(),
				Leading: func(uint64) bool { return true },
			})
			defer tr.Close()
			go func() {
				for {
					select {
					case <-t.Context().Done():
						return
					case rpc := <-tr.NetworkTransport.Consumer():
						var err error
						if rpc.Reader != nil {
							_, err = io.Copy(io.Discard, rpc.Reader)
						}
						rpc.Respond(new(raft.InstallSnapshotResponse), err)
					}
				}
			}()
			if err := send(tr); err != nil || time.Since(repaired) > slowTimeout+retryInterval {
				t.Errorf("%s: got %v, %v after the repair; want success within %v",
					name, err, time.Since(repaired), slowTimeout)
			}
		})
	}
}
