// Package peerquery lets a node ask the members of its region for data that each keeps for itself, outside the
// replicated state, such as usage counts and audit records.
//
// Each node registers a [Handler] per [Topic]. Queries and responses are opaque bytes.
package peerquery

import (
	"context"
	"fmt"
	"sync"

	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/internal/peers"
	"meridian/cluster/members"
)

// Service sends peer queries and serves those of other nodes.
type Service struct {
	cfg      Config
	handlers sync.Map // Topic to Handler
}

// Config holds the settings and dependencies of a Service.
type Config struct {
	NodeID  string
	Members *members.PeerList
	Peers   *peers.Clients
}

// New returns a Service without handlers.
func New(cfg Config) *Service {
	return &Service{cfg: cfg}
}

// Topic names a kind of query.
type Topic string

// Handler responds to a query from a node's local data.
type Handler func(ctx context.Context, query []byte) (response []byte, err error)

// Handle registers this node's handler for a topic, replacing any earlier one.
func (q *Service) Handle(topic Topic, m Handler) { q.handlers.Store(topic, m) }

// Response is one member's response to a query.
type Response struct {
	Node   string // the member's id
	Answer []byte // the result of its Handler
	Err    error
}

// MemberIDs returns the ids of the region's members, including this node.
func (q *Service) MemberIDs() (ids []string) {
	for _, m := range q.cfg.Members.All() {
		ids = append(ids, m.ID)
	}
	return ids
}

// QueryAll sends a query to all members concurrently, including this node, with a deadline of peers.Timeout. It waits
// for the local handler even beyond that. The result has one entry per member.
func (q *Service) QueryAll(ctx context.Context, topic Topic, query []byte) []Response {
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	ids := q.MemberIDs()
	all := make([]Response, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Go(func() {
			response, err := q.Query(ctx, id, topic, query)
			all[i] = Response{id, response, err}
		})
	}
	wg.Wait()
	return all
}

// Query sends a query to one member, which may be this node. Only ctx limits the wait. Query and response must be
// smaller than transport.MaxMessage.
func (q *Service) Query(ctx context.Context, id string, topic Topic, query []byte) ([]byte, error) {
	if id == q.cfg.NodeID {
		if m, ok := q.handlers.Load(topic); ok {
			return m.(Handler)(ctx, query)
		}
		return nil, errNoHandler(id, topic)
	}
	r, err := q.cfg.Peers.Client(id).Recall(ctx, &clusterpb.RecallRequest{Topic: string(topic), Question: query})
	if err == nil && r.Topic != string(topic) {
		return nil, errNoHandler(id, topic)
	}
	return r.GetAnswer(), err
}

func errNoHandler(id string, topic Topic) error {
	return fmt.Errorf("cluster: node %s is starting, or has no handler for %q", id, topic)
}

// Serve responds to another node's query with the local handler.
func (q *Service) Serve(ctx context.Context, r *clusterpb.RecallRequest) (*clusterpb.RecallResponse, error) {
	response, err := q.Query(ctx, q.cfg.NodeID, Topic(r.Topic), r.Question)
	return &clusterpb.RecallResponse{Topic: r.Topic, Answer: response}, err
}
