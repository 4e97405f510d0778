package cluster

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/api/protocol"
	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/internal/lifecycle"
	"meridian/cluster/internal/nodeerr"
	"meridian/cluster/members"
)

type replica struct {
	*raft.Raft
	Net     *raft.NetworkTransport
	Pending futures

	cfg     replicaConfig
	leaders *leaderWatch
}

type replicaConfig struct {
	NodeID string
	Hold   time.Duration // timeout for enqueuing a barrier
	Life   *lifecycle.State
	Logger *slog.Logger
}

func newReplica(cfg replicaConfig) *replica { return &replica{cfg: cfg} }

// WatchLeader starts tracking the leader and calls onChange after each change. It must be called once, after Raft is set.
func (r *replica) watchLeader(onChange func()) {
	r.leaders = newLeaderWatch(r.cfg.Life.Ctx, r.LeaderWithID, onChange)
}

// CurrentLeader returns the leader as far as this node knows.
func (r *replica) knownLeader() *knownLeader { return r.leaders.current() }

// TakeSnapshot has Raft take a snapshot, and waits for it until ctx is done.
func (r *replica) takeSnapshot(ctx context.Context) error {
	return r.Pending.give(ctx, func() raft.Future { return r.Snapshot() })
}

// memberTimeout bounds the question to one member.
const memberTimeout = 2 * time.Second

// servers returns the latest configuration, which Raft has at hand. It is shared:
// never modify it.
func (r *replica) servers() []raft.Server { return r.GetConfiguration().Configuration().Servers }

// otherVoters are those of the latest configuration, committed or not: only it has a quorum in common with every one that can elect
// another leader. It changes within a term, so nobody keeps them.
func (r *replica) otherVoters() []raft.Server {
	return slices.DeleteFunc(slices.Clone(r.servers()), func(s raft.Server) bool { return s.Suffrage != raft.Voter || string(s.ID) == r.cfg.NodeID })
}

// isMember reports whether the latest configuration has a node.
func (r *replica) isMember(id string) bool {
	return slices.ContainsFunc(r.servers(), func(s raft.Server) bool { return string(s.ID) == id })
}

// Members asks every member of the region for its state, all at once, and waits
// for each at most two seconds. A member that does not answer has Error set.
func (n *Node) Members(ctx context.Context) ([]protocol.MemberStatus, error) {
	if n.life.Ctx.Err() != nil {
		return nil, ErrStopped
	}
	var known []protocol.Peer
	switch {
	case n.life.Running.Load():
		known = n.members.Located(members.Of(n.raft.servers()))
	case n.identity.isFormed():
		known = n.members.All()
	}
	return n.peers.describeAll(ctx, known), nil
}

func (c *peerClients) describeAll(ctx context.Context, known []protocol.Peer) []protocol.MemberStatus {
	answers := make([]protocol.MemberStatus, len(known))
	var wg sync.WaitGroup
	for i, m := range known {
		answers[i] = protocol.MemberStatus{ID: m.ID, Address: m.Address, Voter: m.Voter}
		wg.Go(func() { c.describe(ctx, &answers[i]) })
	}
	wg.Wait()
	return answers
}

func (c *peerClients) describe(ctx context.Context, m *protocol.MemberStatus) {
	started := time.Now()
	var err error
	if m.ID == c.self {
		m.Status = new(c.localStatus())
	} else {
		m.Status, err = askStatus(ctx, c.client(m.ID))
	}
	m.Error = nodeerr.Message(err)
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
