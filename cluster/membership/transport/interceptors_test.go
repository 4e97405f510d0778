package transport

import (
	"context"
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"meridian/cluster/membership/clusterpb"
)

// panickingServer panics at every call.
type panickingServer struct {
	clusterpb.UnimplementedInternodeServer
}

func (panickingServer) Ack(context.Context, *clusterpb.AckRequest) (*clusterpb.AckResponse, error) {
	panic("ack of " + "nothing")
}

func (panickingServer) FetchState(
	_ *clusterpb.FetchStateRequest, s grpc.ServerStreamingServer[clusterpb.FetchStateResponse],
) error {
	panic("state for " + Sender(s.Context()))
}

// panickingPair starts two nodes, and returns the first node's client for the second, whose handlers panic.
func panickingPair(t *testing.T, configure func(*Config)) clusterpb.InternodeClient {
	t.Helper()
	ca := newTestCA(t, "r1")
	a, _ := open(t, ca.config("a"))
	cfg := ca.config("b")
	configure(&cfg)
	b, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	clusterpb.RegisterInternodeServer(b.Server(), panickingServer{})
	b.Start()
	t.Cleanup(func() { _ = b.Close() })
	conn, err := connect(t, a, "b", b.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	return clusterpb.NewInternodeClient(conn)
}

func fetch(ctx context.Context, c clusterpb.InternodeClient) error {
	stream, err := c.FetchState(ctx, &clusterpb.FetchStateRequest{})
	if err == nil {
		_, err = stream.Recv()
	}
	return err
}

func TestPanicOfACallIsReported(t *testing.T) {
	reports := make(chan error, 2)
	c := panickingPair(t, func(cfg *Config) { cfg.Panicked = func(err error) { reports <- err } })
	_, err := c.Ack(t.Context(), &clusterpb.AckRequest{})
	if status.Code(err) != codes.Internal {
		t.Errorf("the unary call returned %v, want Internal", err)
	}
	got := (<-reports).Error()
	if !strings.Contains(got, "Internode/Ack: ack of nothing") || !strings.Contains(got, "interceptors_test.go") {
		t.Errorf("the report is %q, want the method, the panic's value and its stack", got)
	}
	if err := fetch(t.Context(), c); status.Code(err) != codes.Internal {
		t.Errorf("the stream returned %v, want Internal", err)
	}
	if got := (<-reports).Error(); !strings.Contains(got, "FetchState: state for a") {
		t.Errorf(`report %q; want it to contain "FetchState: state for a"`, got)
	}
}

func TestCallsThatAreNotAdmittedDoNotRun(t *testing.T) {
	c := panickingPair(t, func(cfg *Config) {
		cfg.Admit = func(nodeID, method string) error {
			return status.Errorf(codes.PermissionDenied, "%s, %s", nodeID, method)
		}
	})
	_, err := c.Ack(t.Context(), &clusterpb.AckRequest{})
	for method, err := range map[string]error{"Ack": err, "FetchState": fetch(t.Context(), c)} {
		want := "a, /meridian.cluster.v1.Internode/" + method
		if status.Code(err) != codes.PermissionDenied || !strings.Contains(err.Error(), want) {
			t.Errorf("%s returned %v, want PermissionDenied with %q", method, err, want)
		}
	}
}

func TestCallWithoutAnAuthenticatedSenderDoesNotRun(t *testing.T) {
	from := func(p *peer.Peer) context.Context { return peer.NewContext(t.Context(), p) }
	noSender := status.Error(codes.Unauthenticated, "no sender")
	for name, tc := range map[string]struct {
		ctx  context.Context
		want error
	}{
		"an authenticated node":      {from(&peer.Peer{AuthInfo: authInfo{nodeID: "a"}}), nil},
		"no peer":                    {t.Context(), noSender},
		"a peer without credentials": {from(new(peer.Peer)), noSender},
		"a peer without a node id":   {from(&peer.Peer{AuthInfo: authInfo{}}), noSender},
	} {
		hasRun := false
		handle := func(context.Context, any) (any, error) {
			hasRun = true
			return nil, nil
		}
		_, err := new(Transport).interceptUnary(tc.ctx, nil, new(grpc.UnaryServerInfo), handle)
		if !errors.Is(err, tc.want) {
			t.Errorf("%s: got the error %v, want %v", name, err, tc.want)
		}
		if want := tc.want == nil; hasRun != want {
			t.Errorf("%s: the handler has run: %t, want %t", name, hasRun, want)
		}
	}
}
