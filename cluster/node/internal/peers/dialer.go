package peers

import (
	"context"
	"errors"
	"slices"
	"sync"

	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/membership/transport"
	"meridian/cluster/node/internal/admission"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/protocol"
)

// Dialer connects to other nodes with this node's certificate. It needs no running node.
type Dialer struct {
	NodeID    string
	Region    string
	Transport transport.Config
}

// TransportConfig returns the transport settings, completed with the addresses, pinned keys and identity from a peer
// list.
func (c *Dialer) TransportConfig(book *admission.PeerList) transport.Config {
	t := c.Transport
	t.Region = c.Region
	t.NodeID = c.NodeID
	t.Label = book.RaftAddress(c.NodeID)
	t.Locate = book.Locate
	t.Key = book.PinnedKey
	t.Identity = book.Identity
	return t
}

// ProbedNode is a node that responded at an address.
type ProbedNode struct {
	ID, Address string
	Key         []byte // identifies the node's public key
}

// Probe dials addresses concurrently and returns the nodes there that claim to belong to a region of this name.
func (c *Dialer) Probe(ctx context.Context, addresses []string) []ProbedNode {
	all := make([]ProbedNode, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() {
			id, key := c.Transport.Probe(ctx, c.Region, address)
			all[i] = ProbedNode{id, address, key}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(all, func(s ProbedNode) bool { return s.ID == "" })
}

// Statuses asks the given members for their status concurrently. The Dialer's own node is not running, and appears in
// the result with an error.
func (c *Dialer) Statuses(
	ctx context.Context, book *admission.PeerList, all []protocol.Peer,
) ([]protocol.MemberStatus, error) {
	connect, err := transport.NewConnector(c.TransportConfig(book))
	if err != nil {
		return nil, err
	}
	ask := func(id string) (*protocol.NodeStatus, error) {
		if id == c.NodeID {
			return nil, errors.New("it is down on this host")
		}
		conn, err := connect(id, "")
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		return fetchStatus(ctx, clusterpb.NewInternodeClient(conn))
	}
	statuses := make([]protocol.MemberStatus, len(all))
	var wg sync.WaitGroup
	for i, m := range all {
		wg.Go(func() {
			status, err := ask(m.ID)
			statuses[i] = protocol.MemberStatus{
				ID:      m.ID,
				Address: m.Address,
				Voter:   m.Voter,
				Status:  status,
				Error:   nodeerr.Message(err),
			}
		})
	}
	wg.Wait()
	return statuses, nil
}
