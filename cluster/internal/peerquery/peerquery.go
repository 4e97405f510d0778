package peerquery

import (
	"context"
	"fmt"
	"sync"

	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/internal/peers"
	"meridian/cluster/members"
)

type Queries struct {
	cfg      QueriesConfig
	handlers sync.Map // Topic to Handler
}

// Config holds the settings and dependencies of a Service.
type QueriesConfig struct {
	NodeID  string
	Members *members.Book
	Peers   *peers.PeerClients
}

func NewQueries(cfg QueriesConfig) *Queries {
	return &Queries{cfg: cfg}
}

// Topic names one of a node's memories.
type Topic string

// Memory answers from what one node has seen, which is no part of the state.
type Memory func(ctx context.Context, question []byte) (answer []byte, err error)

// SetMemory gives the node its own of a topic.
func (q *Queries) SetMemory(topic Topic, m Memory) { q.handlers.Store(topic, m) }

// Recalled is what a member said to a question.
type Recalled struct {
	Node   string
	Answer []byte
	Err    error
}

// MemberIDs returns those of the region's nodes, this one among them.
func (q *Queries) MemberIDs() (ids []string) {
	for _, m := range q.cfg.Members.All() {
		ids = append(ids, m.ID)
	}
	return ids
}

// Recall asks the memories of all members at once, and waits for each at most two seconds.
func (q *Queries) Recall(ctx context.Context, topic Topic, question []byte) []Recalled {
	ctx, cancel := context.WithTimeout(ctx, peers.MemberTimeout)
	defer cancel()
	ids := q.MemberIDs()
	all := make([]Recalled, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Go(func() {
			answer, err := q.RecallAt(ctx, id, topic, question)
			all[i] = Recalled{id, answer, err}
		})
	}
	wg.Wait()
	return all
}

// RecallAt asks one member. Question and answer have less than transport.MaxMessage bytes.
func (q *Queries) RecallAt(ctx context.Context, id string, topic Topic, question []byte) ([]byte, error) {
	if id == q.cfg.NodeID {
		if m, ok := q.handlers.Load(topic); ok {
			return m.(Memory)(ctx, question)
		}
		return nil, errNoMemory(id, topic)
	}
	r, err := q.cfg.Peers.Client(id).Recall(ctx, &clusterpb.RecallRequest{Topic: string(topic), Question: question})
	if err == nil && r.Topic != string(topic) {
		return nil, errNoMemory(id, topic)
	}
	return r.GetAnswer(), err
}

func errNoMemory(id string, topic Topic) error {
	return fmt.Errorf("cluster: node %s starts, or keeps no %q", id, topic)
}

func (q *Queries) ServeRecall(ctx context.Context, r *clusterpb.RecallRequest) (*clusterpb.RecallResponse, error) {
	answer, err := q.RecallAt(ctx, q.cfg.NodeID, Topic(r.Topic), r.Question)
	return &clusterpb.RecallResponse{Topic: r.Topic, Answer: answer}, err
}
