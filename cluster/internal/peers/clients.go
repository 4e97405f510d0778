package peers

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"meridian/cluster/api/protocol"
	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/internal/nodeerr"
	"meridian/cluster/transport"
)

// memberTimeout bounds the question to one member.
const Timeout = 2 * time.Second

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

type Clients struct {
	self        string
	transport   *transport.Transport
	localStatus func() protocol.NodeStatus
}

func NewClients(self string, t *transport.Transport, localStatus func() protocol.NodeStatus) *Clients {
	return &Clients{self: self, transport: t, localStatus: localStatus}
}

// peer returns the client for calls to another node. All of them fail once the
// transport is closed.
func (c *Clients) Client(id string) clusterpb.InternodeClient {
	conn, err := c.transport.Client(id)
	if err != nil {
		return clusterpb.NewInternodeClient(failedConn{err})
	}
	return clusterpb.NewInternodeClient(conn)
}

// failedConn fails each call with the reason why there is none.
type failedConn struct{ reason error }

func (c failedConn) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return c.reason
}

func (c failedConn) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, c.reason
}

// UnhealthyReason goes by the lease, which only a node gets that keeps up.
func UnhealthyReason(s *protocol.NodeStatus) string {
	switch {
	case s == nil:
		return "does not answer"
	case slices.ContainsFunc(s.Refuses, func(why string) bool {
		return why != protocol.RefusesAPI && why != protocol.RefusesBehind && why != protocol.RefusesSealed
	}):
		return "does not keep up"
	case s.Sealed:
		return "is sealed"
	}
	return ""
}
