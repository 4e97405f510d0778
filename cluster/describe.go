package cluster

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/api/protocol"
	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/members"
)

// memberTimeout bounds the question to one member.
const memberTimeout = 2 * time.Second

// servers returns the latest configuration, which Raft has at hand. It is shared:
// never modify it.
func (n *Node) servers() []raft.Server { return n.raft.GetConfiguration().Configuration().Servers }

// otherVoters are those of the latest configuration, committed or not: only it has a quorum in common with every one that can elect
// another leader. It changes within a term, so nobody keeps them.
func (n *Node) otherVoters() []raft.Server {
	return slices.DeleteFunc(slices.Clone(n.servers()), func(s raft.Server) bool { return s.Suffrage != raft.Voter || string(s.ID) == n.cfg.NodeID })
}

// isMember reports whether the latest configuration has a node.
func (n *Node) isMember(id string) bool {
	return slices.ContainsFunc(n.servers(), func(s raft.Server) bool { return string(s.ID) == id })
}

// Members asks every member of the region for its state, all at once, and waits
// for each at most two seconds. A member that does not answer has Error set.
func (n *Node) Members(ctx context.Context) ([]protocol.MemberStatus, error) {
	if n.ctx.Err() != nil {
		return nil, ErrStopped
	}
	var known []protocol.Peer
	switch {
	case n.running.Load():
		known = n.members.Located(members.Of(n.servers()))
	case n.identity.isFormed():
		known = n.members.All()
	}
	return n.describeAll(ctx, known), nil
}

func (n *Node) describeAll(ctx context.Context, known []protocol.Peer) []protocol.MemberStatus {
	answers := make([]protocol.MemberStatus, len(known))
	var wg sync.WaitGroup
	for i, m := range known {
		answers[i] = protocol.MemberStatus{ID: m.ID, Address: m.Address, Voter: m.Voter}
		wg.Go(func() { n.describe(ctx, &answers[i]) })
	}
	wg.Wait()
	return answers
}

func (n *Node) describe(ctx context.Context, m *protocol.MemberStatus) {
	started := time.Now()
	var err error
	if m.ID == n.cfg.NodeID {
		m.Status = new(n.Status())
	} else {
		m.Status, err = askStatus(ctx, n.peer(m.ID))
	}
	m.Error = textOf(err)
	m.Took = time.Since(started)
}

func askStatus(ctx context.Context, peer clusterpb.InternodeClient) (*protocol.NodeStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	status := new(protocol.NodeStatus)
	answer, err := peer.Describe(ctx, &clusterpb.DescribeRequest{})
	if err == nil {
		err = json.Unmarshal(answer.StatusJson, status)
	}
	if err != nil {
		return nil, err
	}
	return status, nil
}
