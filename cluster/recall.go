package cluster

import (
	"context"
	"sync"

	"meridian/cluster/clusterpb"
)

// Memory answers from what one node has seen of its callers, which is no part of the state.
type Memory func(question []byte) (answer []byte, err error)

// SetMemory gives the node its own.
func (n *Node) SetMemory(m Memory) { n.memory.Store(&m) }

// Recalled is what a member said to a question.
type Recalled struct {
	Node   string
	Answer []byte
	Err    error
}

// Recall asks the memories of all members at once, and waits for each at most two seconds.
func (n *Node) Recall(ctx context.Context, question []byte) []Recalled {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	known := n.members.All()
	all := make([]Recalled, len(known))
	var wg sync.WaitGroup
	for i, m := range known {
		wg.Go(func() {
			answer, err := n.recallAt(ctx, m.ID, question)
			all[i] = Recalled{m.ID, answer, err}
		})
	}
	wg.Wait()
	return all
}

func (n *Node) recallAt(ctx context.Context, id string, question []byte) ([]byte, error) {
	if id != n.cfg.NodeID {
		r, err := n.peer(id).Recall(ctx, &clusterpb.RecallRequest{Question: question})
		return r.GetAnswer(), err
	}
	if m := n.memory.Load(); m != nil {
		return (*m)(question)
	}
	return nil, errForming
}

func (s *internode) Recall(ctx context.Context, r *clusterpb.RecallRequest) (*clusterpb.RecallResponse, error) {
	answer, err := s.node.recallAt(ctx, s.node.cfg.NodeID, r.Question)
	return &clusterpb.RecallResponse{Answer: answer}, err
}
