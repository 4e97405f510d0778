package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/raftlog"
	"meridian/cluster/transport"
	"meridian/cluster/wait"
	"meridian/store"
)

// formation is the first start of a node. A region is formed in three steps, each safe against a crash at any point.
//
//  1. Every voter's data folder has a random incarnation. A voter with an empty
//     folder greets all others and takes part in Raft only after each of them has
//     recorded its incarnation on disk. So a disk that is wiped later is known to
//     every other voter, whichever of them are up: a node must not vote a second
//     time in a term that it forgot.
//  2. The voters start Raft with the same configuration; one is elected.
//  3. The leader makes the region (InitRegion), and every node registers its
//     incarnation in the replicated state.
type formation struct{ node *Node }

const (
	greetInterval = 200 * time.Millisecond
	greetTimeout  = 2 * time.Second
)

// Greet answers a voter that is about to take part, or asks again.
func (s *internode) Greet(ctx context.Context, r *clusterpb.GreetRequest) (*clusterpb.GreetResponse, error) {
	n := s.node
	sender := transport.Sender(ctx)
	answer := &clusterpb.GreetResponse{Incarnation: n.identity.incarnation}
	known, err := n.registered(sender)
	if err != nil {
		return nil, err
	}
	if known != nil && string(known) != string(r.Incarnation) {
		answer.Replaced = true
		return answer, nil
	}
	answer.Accepted, err = n.identity.admitPeer(sender, r.Incarnation)
	if err != nil {
		return nil, err
	}
	answer.Replaced = !answer.Accepted
	return answer, nil
}

// registered returns the incarnation that the replicated state has for a node,
// nil when it has none.
func (n *Node) registered(id string) ([]byte, error) {
	return store.FromView(n.store, func(v *store.View) ([]byte, error) {
		record, _, err := v.Node(id)
		return record.Incarnation, err
	})
}

// form gives a node that has never taken part the voters of the region, once it has met them. One that has joined meets nobody, and
// gets them from the leader.
func (f formation) form(ctx context.Context) error {
	n := f.node
	if !n.identity.isFormed() {
		if err := f.meet(ctx); err != nil {
			return err
		}
	}
	if n.members.Index() > 0 {
		return nil
	}
	cfg := raft.DefaultConfig()
	cfg.LocalID = raft.ServerID(n.cfg.NodeID)
	err := raft.BootstrapCluster(cfg, n.raftLog, n.raftLog, n.raftLog.Snapshots, addressBook, raft.Configuration{Servers: f.firstServers()})
	if err != nil && !errors.Is(err, raft.ErrCantBootstrap) { // it has them
		return fmt.Errorf("forming the region: %w", err)
	}
	return nil
}

func (f formation) firstServers() (servers []raft.Server) {
	for _, m := range f.node.members.All() {
		servers = append(servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(m.ID), Address: raft.ServerAddress(f.node.members.Label(m.ID))})
	}
	return servers
}

// meet greets every other voter until all have recorded this node, then marks it
// as formed. It returns ErrReplaced when one of them knows other data under this
// node's id, ErrNotMember when the region was formed without it, and the error of
// ctx.
func (f formation) meet(ctx context.Context) error {
	n := f.node
	pending := make(map[string]string) // id: why not yet
	var others []Voter
	for _, v := range n.cfg.Voters {
		if v.ID != n.cfg.NodeID {
			others = append(others, v)
			pending[v.ID] = "not asked yet"
		}
	}
	n.setPhase(formingPhase(pending))
	defer n.setPhase("")
	for len(pending) > 0 {
		for id, err := range f.greetAll(ctx, others, pending) {
			if err == nil {
				delete(pending, id)
				continue
			}
			if errors.Is(err, ErrReplaced) {
				return fmt.Errorf("%w: node %q knows node %q with another data folder; %s", ErrReplaced, id, n.cfg.NodeID, raftlog.StaysAway)
			}
			if status.Code(err) == codes.FailedPrecondition {
				return fmt.Errorf("%w: node %q answers: %s; a host comes in by `meridian join TOKEN`, with --rejoin if it has had a node", ErrNotMember, id, status.Convert(err).Message())
			}
			reason, repair := transport.Explain(err)
			if pending[id] != reason {
				pending[id] = reason
				n.log.Warn("forming the region: waits for a voter", "voter", id, "address", n.members.AddressOf(id), "error", reason, "repair", repair)
			}
		}
		if len(pending) == 0 {
			break
		}
		n.setPhase(formingPhase(pending))
		if err := wait.Sleep(ctx, greetInterval, nil); err != nil {
			return fmt.Errorf("%s: %w", formingPhase(pending), err)
		}
	}
	return n.identity.setFormed()
}

// greetAll greets the voters that are pending, at the same time.
func (f formation) greetAll(ctx context.Context, voters []Voter, pending map[string]string) map[string]error {
	ctx, cancel := context.WithTimeout(ctx, greetTimeout)
	defer cancel()
	var (
		wg      sync.WaitGroup
		mu      sync.Mutex
		answers = make(map[string]error)
	)
	for _, v := range voters {
		if _, ok := pending[v.ID]; !ok {
			continue
		}
		wg.Go(func() {
			err := f.greet(ctx, v)
			mu.Lock()
			answers[v.ID] = err
			mu.Unlock()
		})
	}
	wg.Wait()
	return answers
}

func (f formation) greet(ctx context.Context, v Voter) error {
	n := f.node
	answer, err := n.peer(v.ID).Greet(ctx, &clusterpb.GreetRequest{Incarnation: n.identity.incarnation})
	switch {
	case err != nil:
		return err
	case answer.Replaced:
		return ErrReplaced
	case !answer.Accepted:
		return fmt.Errorf("node %q did not record this node", v.ID)
	}
	accepted, err := n.identity.admitPeer(v.ID, answer.Incarnation)
	if err != nil {
		return err
	}
	if !accepted {
		return fmt.Errorf("node %q came with other data", v.ID)
	}
	return nil
}
