package peerquery

import (
	"context"
	"fmt"
	"sync"

	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/internal/peers"
	"meridian/cluster/members"
)

type Service struct {
	cfg      Config
	handlers sync.Map // Topic to Handler
}

// Config holds the settings and dependencies of a Service.
type Config struct {
	NodeID  string
	Members *members.Book
	Peers   *peers.Clients
}

func New(cfg Config) *Service {
	return &Service{cfg: cfg}
}

// Topic names one of a node's memories.
type Topic string

// Handler answers from what one node has seen, which is no part of the state.
type Handler func(ctx context.Context, query []byte) (response []byte, err error)

// Handle gives the node its own of a topic.
func (q *Service) Handle(topic Topic, m Handler) { q.handlers.Store(topic, m) }

// Response is what a member said to a question.
type Response struct {
	Node   string
	Answer []byte
	Err    error
}

// MemberIDs returns those of the region's nodes, this one among them.
func (q *Service) MemberIDs() (ids []string) {
	for _, m := range q.cfg.Members.All() {
		ids = append(ids, m.ID)
	}
	return ids
}

// QueryAll asks the memories of all members at once, and waits for each at most two seconds.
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

// Query asks one member. Question and answer have less than transport.MaxMessage bytes.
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
	return fmt.Errorf("cluster: node %s starts, or keeps no %q", id, topic)
}

func (q *Service) Serve(ctx context.Context, r *clusterpb.RecallRequest) (*clusterpb.RecallResponse, error) {
	response, err := q.Query(ctx, q.cfg.NodeID, Topic(r.Topic), r.Question)
	return &clusterpb.RecallResponse{Topic: r.Topic, Answer: response}, err
}
