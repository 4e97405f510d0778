package admission

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/node/raftlog"
	"meridian/cluster/protocol"
	"meridian/store/storetest/must"
)

// region simulates the voters a and b, which have only an Admitter and call each other without a network. Their
// recorded addresses are a:1 and b:1.
type region struct {
	t         *testing.T
	listening sync.Map // address -> *Admitter
	leader    protocol.Peer
	running   sync.WaitGroup
}

// start starts a new run of a node, which responds to handshakes but is not admitted yet.
func (r *region) start(id, address string, log *raftlog.Log) *Admitter {
	peers := openPeerList(r.t, log, "a", "b")
	a := NewAdmitter(Config{
		Self:      id,
		Address:   address,
		Heartbeat: time.Hour,
		Peers:     peers,
		Log:       log,
		Logger:    slog.New(slog.DiscardHandler),
		Go:        func(f func(context.Context)) { r.running.Go(func() { f(r.t.Context()) }) },
		Leader:    func() protocol.Peer { return r.leader },
		Barrier:   func(context.Context) error { return nil },
		Connect: func(peer, address string) (*grpc.ClientConn, error) {
			if address == "" {
				address = peers.AddressOf(peer)
			}
			return r.connect(id, address)
		},
	})
	r.listening.Store(address, a)
	return a
}

// connect returns a connection that passes each call directly to the node at an address, and so never dials.
func (r *region) connect(sender, address string) (*grpc.ClientConn, error) {
	call := func(
		ctx context.Context, _ string, request, reply any, _ *grpc.ClientConn, _ grpc.UnaryInvoker, _ ...grpc.CallOption,
	) (err error) {
		if err := ctx.Err(); err != nil {
			return err
		}
		node, ok := r.listening.Load(address)
		if !ok {
			return status.Error(codes.Unavailable, "connection refused")
		}
		var response proto.Message = node.(*Admitter).Identify()
		if enter, ok := request.(*clusterpb.EnterRequest); ok {
			if response, err = node.(*Admitter).HandleHandshake(ctx, sender, enter); err != nil {
				return err
			}
		}
		proto.Merge(reply.(proto.Message), response)
		return nil
	}
	return grpc.NewClient("passthrough:///unused",
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithUnaryInterceptor(call))
}

// admit waits until a node is admitted, and all its handshakes have ended.
func (r *region) admit(a *Admitter) {
	r.t.Helper()
	err := a.WaitForAdmission(r.t.Context(), func(string) {})
	r.running.Wait()
	must.OK(r.t, err)
}

// handshake sends the handshake of one node to another.
func (r *region) handshake(from, to *Admitter) *clusterpb.EnterResponse {
	r.t.Helper()
	reply := from.handshake(r.t.Context(), protocol.Peer{ID: to.cfg.Self})
	must.OK(r.t, reply.err)
	return reply.EnterResponse
}
