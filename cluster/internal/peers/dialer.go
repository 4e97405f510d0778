package peers

import (
	"context"
	"errors"
	"slices"
	"sync"

	"meridian/cluster/api/protocol"
	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/internal/nodeerr"
	"meridian/cluster/members"
	"meridian/cluster/transport"
)

// TransportConfig is the Transport with what a Book knows.
func (c *Dialer) TransportConfig(book *members.Book) transport.Config {
	t := c.Transport
	t.Region = c.Region
	t.NodeID = c.NodeID
	t.Label = book.Label(c.NodeID)
	t.Locate = book.Locate
	t.Key = book.Pin
	t.Identity = book.Identity
	return t
}

type Dialer struct {
	NodeID    string
	Region    string
	Transport transport.Config
}

// Sighting is a node of a region that answers at an address.
type Sighting struct {
	ID, Address string
	Key         []byte
}

// Probe calls addresses, all at once, and returns the nodes there that have the name of the region.
func (c *Dialer) Probe(ctx context.Context, addresses []string) []Sighting {
	all := make([]Sighting, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() {
			id, key := c.Transport.Probe(ctx, c.Region, address)
			all[i] = Sighting{id, address, key}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(all, func(s Sighting) bool { return s.ID == "" })
}

// Statuses asks all members but the node of cfg, which does not run.
func (c *Dialer) Statuses(ctx context.Context, book *members.Book, all []protocol.Peer) ([]protocol.MemberStatus, error) {
	connect, err := transport.Caller(c.TransportConfig(book))
	if err != nil {
		return nil, err
	}
	ask := func(id string) (*protocol.NodeStatus, error) {
		if id == c.NodeID {
			return nil, errors.New("it is this host's node")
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
			statuses[i] = protocol.MemberStatus{ID: m.ID, Address: m.Address, Voter: m.Voter, Status: status, Error: nodeerr.Message(err)}
		})
	}
	wg.Wait()
	return statuses, nil
}
