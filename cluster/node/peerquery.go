package node

import (
	"context"
	"fmt"
	"sync"

	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/node/internal/peers"
	"meridian/crypto"
)

// Topic names a kind of peer query: a request for data that each node keeps for itself, outside the replicated state,
// such as usage counts and audit records. Queries and responses are opaque bytes.
type Topic string

// EvictKeyTopic is the peer query that removes a key from a node's cache. The query is the key's id as text.
const EvictKeyTopic Topic = "evict-key"

// PeerQueryHandler responds to the peer queries of one topic from a node's local data. See [Node.HandlePeerQuery].
type PeerQueryHandler func(ctx context.Context, query []byte) (response []byte, err error)

// PeerResponse is one member's response to a peer query. See [Node.QueryPeers].
type PeerResponse struct {
	Node   string // the member's id
	Answer []byte // the result of its PeerQueryHandler
	Err    error
}

// HandlePeerQuery registers this node's handler for peer queries on a topic, replacing any earlier one.
func (n *Node) HandlePeerQuery(topic Topic, handler PeerQueryHandler) {
	n.queryHandlers.Store(topic, handler)
}

// MemberIDs returns the ids of the region's members, including this node.
func (n *Node) MemberIDs() (ids []string) {
	for _, m := range n.members.All() {
		ids = append(ids, m.ID)
	}
	return ids
}

// QueryPeers sends a peer query to all members concurrently, including this node, with a deadline of two seconds. It
// waits for the local handler even beyond that. The result has one entry per member, with Err set for those that
// failed.
func (n *Node) QueryPeers(ctx context.Context, topic Topic, query []byte) []PeerResponse {
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	ids := n.MemberIDs()
	all := make([]PeerResponse, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Go(func() {
			response, err := n.QueryPeer(ctx, id, topic, query)
			all[i] = PeerResponse{id, response, err}
		})
	}
	wg.Wait()
	return all
}

// QueryPeer sends a peer query to one member, which may be this node. Only ctx limits the wait. Query and response must
// be smaller than transport.MaxMessage.
func (n *Node) QueryPeer(ctx context.Context, id string, topic Topic, query []byte) ([]byte, error) {
	if id == n.cfg.NodeID {
		if handler, ok := n.queryHandlers.Load(topic); ok {
			return handler.(PeerQueryHandler)(ctx, query)
		}
		return nil, errNoHandler(id, topic)
	}
	r, err := n.peers.Client(id).Recall(ctx, &clusterpb.RecallRequest{Topic: string(topic), Question: query})
	if err == nil && r.Topic != string(topic) {
		return nil, errNoHandler(id, topic)
	}
	return r.GetAnswer(), err
}

// QueryLeader is QueryPeer for the member that this node regards as the leader. It returns ErrUnavailable without one.
func (n *Node) QueryLeader(ctx context.Context, topic Topic, query []byte) ([]byte, error) {
	_, id := n.raft.LeaderWithID()
	if id == "" {
		return nil, fmt.Errorf("%w: there is no leader", ErrUnavailable)
	}
	return n.QueryPeer(ctx, string(id), topic, query)
}

func (n *Node) handleEvictKey(_ context.Context, query []byte) ([]byte, error) {
	id, ok := crypto.ParseKeyID(string(query))
	if !ok {
		return nil, fmt.Errorf("cluster: the query %q has no key id", EvictKeyTopic)
	}
	n.store.EvictCachedKey(id)
	return nil, nil
}

func errNoHandler(id string, topic Topic) error {
	return fmt.Errorf("cluster: node %s is starting, or has no handler for %q", id, topic)
}
