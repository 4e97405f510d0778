package transport

import (
	"errors"
	"net"
	"testing"
	"time"

	"meridian/store/storetest/tier"
)

// openStreams returns the transport of node a, and two Raft streams that it has opened to node b.
func openStreams(t *testing.T) (a *Transport, streams [2]net.Conn) {
	ca := newTestCA(t, "r1")
	b, _ := open(t, ca.config("b"))
	cfg := ca.config("a")
	cfg.PeerID = func(address string) (string, bool) { return address, true }
	cfg.Locate = func(string) (string, bool) { return b.Addr().String(), false }
	a, _ = open(t, cfg)
	for i := range streams {
		var err error
		if streams[i], err = a.Raft().Dial("b", 0); err != nil {
			t.Fatal(err)
		}
	}
	return a, streams
}

// startRequest begins a request as Raft does.
func startRequest(stream net.Conn) error {
	_ = stream.SetDeadline(time.Now().Add(time.Hour)) // If the stream is broken, Write reports that.
	_, err := stream.Write([]byte("request"))
	return err
}

// Node b has moved. No connection to its old address may be used again, or stay registered once Raft has closed it.
func TestDisconnectDropsAllConnectionsToANode(t *testing.T) {
	tier.Slow(t)
	a, streams := openStreams(t)
	old, err := a.Client("b")
	if err != nil {
		t.Fatal(err)
	}
	a.Disconnect("b")
	if next, err := a.Client("b"); err != nil || next == old {
		t.Errorf("Client returned the closed connection, or the error %v; want a new connection", err)
	}
	for _, stream := range streams {
		if _, err := stream.Write([]byte("request")); !errors.Is(err, ErrBroken) {
			t.Errorf("a write returned %v; want ErrBroken", err)
		}
		_ = stream.Close() // It reports that the stream is broken.
	}
	if got := len(a.raft.conns); got != 0 {
		t.Errorf("%d closed streams are still registered; want none", got)
	}
	for range a.tracked.Range {
		t.Error("a closed connection is still tracked")
	}
}

// A request times out on one stream. The idle stream to the same node has probably died too, and must fail
// immediately instead of costing another timeout.
func TestFailedRequestExpiresTheOtherStreamsToANode(t *testing.T) {
	tier.Slow(t)
	_, streams := openStreams(t)
	if err := streams[0].SetDeadline(time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	if _, err := streams[0].Read(make([]byte, 1)); !errors.Is(err, ErrBroken) {
		t.Fatalf("a read after the deadline returned %v; want ErrBroken", err)
	}
	if err := startRequest(streams[1]); !errors.Is(err, ErrBroken) {
		t.Errorf("a request on the other stream returned %v; want ErrBroken", err)
	}
}
