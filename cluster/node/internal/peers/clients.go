// Package peers makes and authorizes RPCs between the nodes of a region.
//
// [Clients] calls other members from a running node, and [Dialer] does so without one. [Policy] decides which incoming
// RPCs are served. [Links] knows which members this node can connect to.
package peers

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/membership/transport"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/protocol"
)

// Timeout limits a request to one member.
const Timeout = 2 * time.Second

// Clients provides RPC clients for the other members, over the transport of a running node.
type Clients struct {
	self        string
	transport   *transport.Transport
	localStatus func() protocol.NodeStatus
}

// NewClients returns the Clients of node self. localStatus returns that node's own status.
func NewClients(self string, t *transport.Transport, localStatus func() protocol.NodeStatus) *Clients {
	return &Clients{self: self, transport: t, localStatus: localStatus}
}

// Client returns the RPC client for another node. If there is no connection, for example after the transport has
// closed, every call on the client fails with the reason.
func (c *Clients) Client(id string) clusterpb.InternodeClient {
	conn, err := c.transport.Client(id)
	if err != nil {
		return clusterpb.NewInternodeClient(failedConn{err})
	}
	return clusterpb.NewInternodeClient(conn)
}

// Statuses asks the given members for their status concurrently, and returns the results in the same order. A member
// that does not respond within Timeout has Error set.
func (c *Clients) Statuses(ctx context.Context, known []protocol.Peer) []protocol.MemberStatus {
	statuses := make([]protocol.MemberStatus, len(known))
	var wg sync.WaitGroup
	for i, m := range known {
		statuses[i] = protocol.MemberStatus{ID: m.ID, Address: m.Address, Voter: m.Voter}
		wg.Go(func() { c.fillStatus(ctx, &statuses[i]) })
	}
	wg.Wait()
	return statuses
}

// fillStatus gets the status of member m, locally for this node and by RPC for a peer. It stores the status or the
// error in m, with the time that the query took.
func (c *Clients) fillStatus(ctx context.Context, m *protocol.MemberStatus) {
	started := time.Now()
	var err error
	if m.ID == c.self {
		m.Status = new(c.localStatus())
	} else {
		m.Status, err = fetchStatus(ctx, c.Client(m.ID))
	}
	m.Error = nodeerr.Message(err)
	m.Took = time.Since(started)
}

func fetchStatus(ctx context.Context, peer clusterpb.InternodeClient) (*protocol.NodeStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	status := new(protocol.NodeStatus)
	response, err := peer.Describe(ctx, &clusterpb.DescribeRequest{})
	if err == nil {
		err = json.Unmarshal(response.StatusJson, status)
	}
	if err != nil {
		return nil, err
	}
	return status, nil
}

// failedConn is a gRPC connection that fails every call with reason.
type failedConn struct{ reason error }

func (c failedConn) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return c.reason
}

func (c failedConn) NewStream(
	context.Context, *grpc.StreamDesc, string, ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return nil, c.reason
}

// UnhealthyReason returns why a member counts as unhealthy, or "" if it is healthy. s is nil for a member that did not
// respond. Holding a lease shows that a member keeps up with the log, so a momentary lag does not count. Neither does a
// problem of its API.
func UnhealthyReason(s *protocol.NodeStatus) string {
	switch {
	case s == nil:
		return "does not respond"
	case slices.ContainsFunc(s.Refuses, func(why string) bool {
		return why != protocol.NotReadyAPI && why != protocol.NotReadyBehind && why != protocol.NotReadySealed
	}):
		return "is lagging"
	case s.Sealed:
		return "is sealed"
	case s.CannotLead != "":
		return "cannot lead, because " + s.CannotLead
	}
	return ""
}
