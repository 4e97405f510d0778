package cluster

import (
	"context"
	"encoding/json"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/internal/clusterpb"
	"meridian/store"
)

// internode answers the other nodes of the region. Who may ask for what is
// settled before, by admitted.
type internode struct {
	clusterpb.UnimplementedInternodeServer
	node *Node
}

// peer returns the client for calls to another node. All of them fail once the
// transport is closed.
func (n *Node) peer(id string) clusterpb.InternodeClient {
	conn, err := n.transport.Client(id)
	if err != nil {
		return clusterpb.NewInternodeClient(noConnection{err})
	}
	return clusterpb.NewInternodeClient(conn)
}

// noConnection fails each call with the reason why there is none.
type noConnection struct{ reason error }

func (c noConnection) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return c.reason
}

func (c noConnection) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, c.reason
}

var errForming = status.Error(codes.Unavailable, "the node does not take part in Raft yet")

// isPassing tells errors that an election, a stop or a peer that is away explain.
func isPassing(err error) bool {
	for _, passing := range []error{errNotLeading, errNoLeader, ErrStopped, store.ErrClosed, context.Canceled, context.DeadlineExceeded} {
		if errors.Is(err, passing) {
			return true
		}
	}
	switch status.Code(err) { // of a call to another node
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled:
		return true
	}
	return false
}

func (s *internode) Describe(_ context.Context, _ *clusterpb.DescribeRequest) (*clusterpb.DescribeResponse, error) {
	data, err := json.Marshal(s.node.Status())
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}
	return &clusterpb.DescribeResponse{StatusJson: data}, nil
}
