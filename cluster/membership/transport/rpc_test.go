package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"

	"meridian/cluster/membership/clusterpb"
)

// Node a's connection to node b has failed, and is in a long backoff. Node b then connects to node a, which shows that
// it is up. Node a must dial it again immediately.
func TestNodeThatConnectsIsDialedWithoutBackoff(t *testing.T) {
	ca := newTestCA(t, "r1")
	a, _ := open(t, ca.config("a"))
	b, _ := open(t, ca.config("b"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	// Node a's gRPC connection to node b fails once, and then backs off for longer than the test lasts.
	dials := make(chan struct{}, 2)
	shared, err := grpc.NewClient("passthrough:///b",
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: time.Hour, MaxDelay: time.Hour}}),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
			dials <- struct{}{}
			return nil, errors.New("b has not started")
		}),
	)
	if err != nil {
		t.Fatal(err)
	}
	a.mu.Lock()
	a.clients["b"] = shared
	a.mu.Unlock()
	shared.Connect()
	<-dials
	awaitBackoff(ctx, t, shared)

	conn, err := connect(t, b, "a", a.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := clusterpb.NewInternodeClient(conn).ReadIndex(ctx, &clusterpb.ReadIndexRequest{}); err != nil {
		t.Fatal(err)
	}
	select {
	case <-dials:
	case <-ctx.Done():
		t.Error("b has connected, but a does not dial it")
	}
}

// Two nodes that start together dial each other concurrently. So the method redial, which runs when a peer connects,
// can overlap with the first dial to that peer. The test repeats that overlap, and relies on the race detector to find
// a data race.
func TestNodeConnectsDuringTheFirstDialToIt(t *testing.T) {
	cfg := newTestCA(t, "r1").config("a")
	cfg.Locate = func(string) (string, bool) { return "", false }
	a, _ := open(t, cfg)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	for i := range 100 {
		peer := fmt.Sprint("n", i)
		shared, err := a.Client(peer)
		if err != nil {
			t.Fatal(err)
		}
		var accepted sync.WaitGroup
		accepted.Go(func() { a.redial(peer) })
		shared.Connect()
		awaitBackoff(ctx, t, shared)
		accepted.Wait()
		a.Disconnect(peer)
	}
}

func awaitBackoff(ctx context.Context, t *testing.T, conn *grpc.ClientConn) {
	t.Helper()
	for state := conn.GetState(); state != connectivity.TransientFailure; state = conn.GetState() {
		if !conn.WaitForStateChange(ctx, state) {
			t.Fatalf("the connection stays in the state %v", state)
		}
	}
}

func TestRPCServerTakesOnlyAuthenticatedConnections(t *testing.T) {
	raw := new(net.TCPConn)
	credentials := new(preAuthenticated)
	const want = "transport: connection was not authenticated"
	if conn, _, err := credentials.ServerHandshake(raw); conn != nil || fmt.Sprint(err) != want {
		t.Errorf("a plain connection: got the error %v, want only %q", err, want)
	}
	_, info, err := credentials.ServerHandshake(&peerConn{Conn: raw, nodeID: "a"})
	if err != nil {
		t.Fatalf("an authenticated connection: %v", err)
	}
	if got := info.(authInfo).nodeID; got != "a" {
		t.Errorf("the sender is %q, want a", got)
	}
}

// The listener's method deliver hands a connection to the gRPC server, and blocks until the server accepts it. Here the
// server accepts only one of two connections. Closing the listener must unblock the call for the other.
func TestClosingTheRPCListenerEndsAWaitingDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := newRPCListener(nil)
		results := make(chan error, 2)
		for range 2 {
			go func() { results <- listener.deliver(new(peerConn)) }()
		}
		if _, err := listener.Accept(); err != nil {
			t.Fatal(err)
		}
		if err := <-results; err != nil {
			t.Errorf("the delivery that was accepted returned %v, want nil", err)
		}
		synctest.Wait()
		if err := listener.Close(); err != nil {
			t.Fatal(err)
		}
		if err := <-results; !errors.Is(err, net.ErrClosed) {
			t.Errorf("the waiting delivery returned %v, want net.ErrClosed", err)
		}
	})
}
