package transport

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"

	"meridian/cluster/internal/clusterpb"
)

func TestNodeThatConnectsIsDialedWithoutBackoff(t *testing.T) {
	ca := newTestCA(t, "r1")
	a, _ := open(t, ca.config("a"))
	b, _ := open(t, ca.config("b"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	// The shared connection to b fails once, and then backs off for longer than the test lasts.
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
	for state := shared.GetState(); state != connectivity.TransientFailure; state = shared.GetState() {
		if !shared.WaitForStateChange(ctx, state) {
			t.Fatalf("the connection stays in the state %v", state)
		}
	}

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
