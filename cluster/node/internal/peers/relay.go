package peers

import (
	"cmp"
	"context"
	"encoding/json"
	"sync"

	"meridian/cluster/base/wait"
	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/protocol"
)

// RelayTopic is the peer query that asks a member for the status of another. The query is that other member's id.
const RelayTopic = "relay-status"

// relayDelay is how long a status query may take before other members are asked too. It leaves them time to respond.
const relayDelay = Timeout / 8

// StatusesByAnyRoute is like Statuses, but also asks the other members for the status of one that does not respond. A
// member that has lost only its link to this node thus has both Status and Error set.
func (c *Clients) StatusesByAnyRoute(ctx context.Context, known []protocol.Peer) []protocol.MemberStatus {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	statuses := make([]protocol.MemberStatus, len(known))
	var wg sync.WaitGroup
	for i, m := range known {
		wg.Go(func() { statuses[i] = c.statusByAnyRoute(ctx, m, known) })
	}
	wg.Wait()
	return statuses
}

func (c *Clients) statusByAnyRoute(ctx context.Context, m protocol.Peer, known []protocol.Peer) protocol.MemberStatus {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	failed := make(chan struct{})
	relayed := make(chan *protocol.NodeStatus, len(known))
	var wg sync.WaitGroup
	for _, via := range known {
		if via.ID == c.self || via.ID == m.ID {
			continue
		}
		wg.Go(func() {
			if wait.Sleep(ctx, relayDelay, failed) != nil {
				return
			}
			// An error means that this route is lost too, or that the member runs 0.11.0, which does not relay.
			if status, err := c.fetchRelayed(ctx, via.ID, m.ID); err == nil {
				relayed <- status
			}
		})
	}
	result := c.Statuses(ctx, []protocol.Peer{m})[0]
	if result.Status != nil {
		cancel()
	}
	close(failed)
	wg.Wait()
	close(relayed)
	result.Status = cmp.Or(result.Status, <-relayed)
	return result
}

// fetchRelayed asks member via for the status of member id.
func (c *Clients) fetchRelayed(ctx context.Context, via, id string) (*protocol.NodeStatus, error) {
	response, err := c.Client(via).Recall(ctx, &clusterpb.RecallRequest{Topic: RelayTopic, Question: []byte(id)})
	if err != nil {
		return nil, err
	}
	status := new(protocol.NodeStatus)
	return status, json.Unmarshal(response.Answer, status)
}

// ServeRelay serves the peer query RelayTopic.
func (c *Clients) ServeRelay(ctx context.Context, id []byte) ([]byte, error) {
	response, err := c.Client(string(id)).Describe(ctx, &clusterpb.DescribeRequest{})
	return response.GetStatusJson(), err
}
