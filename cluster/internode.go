package cluster

import (
	"context"
	"encoding/json"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/api/protocol"
	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/transport"
)

type peerClients struct {
	self        string
	transport   *transport.Transport
	localStatus func() protocol.NodeStatus
}

func newPeerClients(self string, t *transport.Transport, localStatus func() protocol.NodeStatus) *peerClients {
	return &peerClients{self: self, transport: t, localStatus: localStatus}
}

// internode answers the other nodes of the region. Who may ask for what is
// settled before, by admitted.
type internode struct {
	clusterpb.UnimplementedInternodeServer
	node *Node
}

// peer returns the client for calls to another node. All of them fail once the
// transport is closed.
func (c *peerClients) client(id string) clusterpb.InternodeClient {
	conn, err := c.transport.Client(id)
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

func (s *internode) Describe(_ context.Context, _ *clusterpb.DescribeRequest) (*clusterpb.DescribeResponse, error) {
	data, err := json.Marshal(s.node.Status())
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}
	return &clusterpb.DescribeResponse{StatusJson: data}, nil
}

// Greet serves the handshake between the voters that form a region.
func (s *internode) Greet(ctx context.Context, r *clusterpb.GreetRequest) (*clusterpb.GreetResponse, error) {
	return s.node.formation.Greet(ctx, r)
}

// CompareState returns this node's state hash at the sender's index.
func (s *internode) CompareState(ctx context.Context, r *clusterpb.CompareStateRequest) (*clusterpb.CompareStateResponse, error) {
	return s.node.comparer.CompareState(ctx, r)
}

// Recall serves a query for node-local data.
func (s *internode) Recall(ctx context.Context, r *clusterpb.RecallRequest) (*clusterpb.RecallResponse, error) {
	return s.node.queries.serveRecall(ctx, r)
}

// FetchState streams a snapshot to a node that has lost its state.
func (s *internode) FetchState(r *clusterpb.FetchStateRequest, stream grpc.ServerStreamingServer[clusterpb.FetchStateResponse]) error {
	return s.node.snapshots.FetchState(r, stream)
}
