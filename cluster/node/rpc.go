package node

import (
	"context"
	"encoding/json"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/membership/transport"
	"meridian/cluster/node/internal/lease"
	"meridian/cluster/node/nodeerr"
)

// rpcServer serves the other nodes of the region. peers.Policy has authorized each call before it arrives here.
type rpcServer struct {
	clusterpb.UnimplementedInternodeServer
	node *Node
}

// Describe returns this node's status as JSON.
func (s *rpcServer) Describe(_ context.Context, _ *clusterpb.DescribeRequest) (*clusterpb.DescribeResponse, error) {
	data, err := json.Marshal(s.node.Status())
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}
	return &clusterpb.DescribeResponse{StatusJson: data}, nil
}

// Greet serves the handshake between the voters that form a region.
func (s *rpcServer) Greet(ctx context.Context, r *clusterpb.GreetRequest) (*clusterpb.GreetResponse, error) {
	return s.node.formation.ServeHandshake(ctx, r)
}

// CompareState returns this node's state hash at the sender's index.
func (s *rpcServer) CompareState(
	ctx context.Context, r *clusterpb.CompareStateRequest,
) (*clusterpb.CompareStateResponse, error) {
	return s.node.stateCheck.CompareState(ctx, r)
}

// Recall serves a query for node-local data.
func (s *rpcServer) Recall(ctx context.Context, r *clusterpb.RecallRequest) (*clusterpb.RecallResponse, error) {
	response, err := s.node.QueryPeer(ctx, s.node.cfg.NodeID, Topic(r.Topic), r.Question)
	return &clusterpb.RecallResponse{Topic: r.Topic, Answer: response}, err
}

// FetchState streams a snapshot to a node that has lost its state.
func (s *rpcServer) FetchState(
	r *clusterpb.FetchStateRequest, stream grpc.ServerStreamingServer[clusterpb.FetchStateResponse],
) error {
	return s.node.snapshots.FetchState(r, stream)
}

// Enter serves the admission handshake of a node that is starting or has no contact with a leader.
func (s *rpcServer) Enter(ctx context.Context, r *clusterpb.EnterRequest) (*clusterpb.EnterResponse, error) {
	// A wiped data directory must not respond: it would report that nothing has ever happened.
	if !s.node.identity.IsFormed() {
		return nil, nodeerr.ErrNotRunning
	}
	return s.node.gate.Load().HandleHandshake(ctx, transport.Sender(ctx), r)
}

// Identify reports which process of this node listens here.
func (s *rpcServer) Identify(context.Context, *clusterpb.IdentifyRequest) (*clusterpb.Run, error) {
	// A wiped data directory must not make the node that has the data look like a duplicate.
	if !s.node.identity.IsFormed() {
		return nil, nodeerr.ErrNotRunning
	}
	return s.node.gate.Load().Identify(), nil
}

// Certify checks this node's certificates, and renews them if they are due or the request forces it.
func (s *rpcServer) Certify(ctx context.Context, r *clusterpb.CertifyRequest) (*clusterpb.CertifyResponse, error) {
	if !s.node.life.Running.Load() {
		return nil, nodeerr.ErrNotRunning
	}
	return s.node.certificates.Check(ctx, r)
}

// Confirm returns this node's term and clock. The term is read after the request has arrived, which proves that this
// node had not voted in any later term before.
func (s *rpcServer) Confirm(_ context.Context, _ *clusterpb.ConfirmRequest) (*clusterpb.ConfirmResponse, error) {
	n := s.node
	if !n.life.Running.Load() {
		return nil, nodeerr.ErrNotRunning
	}
	maxTimestamp, err := n.clockGuard.LocalLimit()
	if err != nil {
		return nil, err
	}
	return &clusterpb.ConfirmResponse{
		Term:          n.raft.CurrentTerm(),
		WallUnixMs:    n.cfg.Now().UnixMilli(),
		HorizonUnixMs: maxTimestamp,
	}, nil
}

// HandOver asks this node, the leader, to transfer leadership to another voter.
func (s *rpcServer) HandOver(ctx context.Context, r *clusterpb.HandOverRequest) (*clusterpb.HandOverResponse, error) {
	if !s.node.life.Running.Load() {
		return nil, nodeerr.ErrNotRunning
	}
	return &clusterpb.HandOverResponse{}, s.node.raft.TransferTo(ctx, r.To)
}

// Probe checks this node's disk for another voter.
func (s *rpcServer) Probe(ctx context.Context, r *clusterpb.ProbeRequest) (*clusterpb.ProbeResponse, error) {
	if !s.node.life.Running.Load() {
		return nil, nodeerr.ErrNotRunning
	}
	return s.node.prober.ServeProbe(ctx, r), nil
}

// CanLead checks whether this node could take over from the sender.
func (s *rpcServer) CanLead(ctx context.Context, r *clusterpb.CanLeadRequest) (*clusterpb.CanLeadResponse, error) {
	if !s.node.life.Running.Load() || s.node.life.Err() != nil {
		return nil, nodeerr.ErrNotRunning
	}
	return s.node.prober.ServeCanLead(ctx, transport.Sender(ctx), r), nil
}

// Renew serves a follower's lease renewal, and records the follower's applied index and whether its disk is nearly
// full. The response has Granted unset if this node does not lead, the renewal is outdated, or the follower's history
// has forked.
func (s *rpcServer) Renew(ctx context.Context, r *clusterpb.RenewRequest) (*clusterpb.RenewResponse, error) {
	sender := transport.Sender(ctx)
	n := s.node
	if !n.life.Running.Load() {
		return nil, nodeerr.ErrNotRunning
	}
	n.leadership.awaitOpening(ctx)
	if r.Applied > n.Applied() {
		// A node that has applied more than was committed has a forked history. It gets no lease, and stops with
		// ErrForked when it receives the next entries.
		if committed, err := n.reader.byLeader.committedIndex(); err != nil || r.Applied > committed {
			return &clusterpb.RenewResponse{}, err
		}
	}
	n.writer.disks.record(sender, spaceOf(r.DiskLow, r.DiskFull), n.cfg.BootTime())
	n.gate.Load().RecordApplied(sender, r.Applied)
	echo := lease.Echo{Term: r.EchoTerm, Sent: lease.Instant(r.EchoSent)}
	g, ok := n.leases.layer.OnRenew(lease.NodeID(sender), lease.Renew{
		Term: r.Term, Name: lease.Name{Start: r.Start, Seq: r.Seq}, Applied: r.Applied,
		Echo: echo, Age: time.Duration(r.Age),
	})
	if !ok {
		return &clusterpb.RenewResponse{}, nil
	}
	return &clusterpb.RenewResponse{
		Granted: true, Term: g.Term, Sent: int64(g.Sent), Start: g.Name.Start, Seq: g.Name.Seq,
		MinView: g.MinView, Length: int64(g.Length),
	}, nil
}

// Ack receives a follower's applied index, which may release waiting writes.
func (s *rpcServer) Ack(ctx context.Context, r *clusterpb.AckRequest) (*clusterpb.AckResponse, error) {
	sender := transport.Sender(ctx)
	if s.node.life.Running.Load() {
		s.node.leases.layer.OnAck(lease.NodeID(sender), lease.Ack{Applied: r.Applied})
	}
	return &clusterpb.AckResponse{}, nil
}

// Left receives the notice that a follower has given up its lease.
func (s *rpcServer) Left(ctx context.Context, r *clusterpb.LeftRequest) (*clusterpb.LeftResponse, error) {
	sender := transport.Sender(ctx)
	if s.node.life.Running.Load() {
		s.node.leases.layer.OnLeft(lease.NodeID(sender), lease.Left{
			Term: r.Term,
			Name: lease.Name{Start: r.Start, Seq: r.Seq},
		})
	}
	return &clusterpb.LeftResponse{}, nil
}
