// Package formation forms a new region from a fixed list of voters. It takes three steps, each of which is safe against
// a crash at any point.
//
//  1. Every voter's data directory has a random incarnation. A voter with an empty directory joins Raft only after all
//     other voters have recorded its incarnation on disk. Any of them can then recognize a disk that is wiped later.
//     This matters because a node must not vote again in a term that it has forgotten.
//  2. The voters start Raft with the same configuration and elect a leader.
//  3. The leader creates the region with the InitRegion command, and every node registers its incarnation in the
//     replicated state.
package formation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/base/wait"
	"meridian/cluster/keys"
	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/membership/transport"
	"meridian/cluster/node/internal/admission"
	"meridian/cluster/node/internal/datadir"
	"meridian/cluster/node/internal/lifecycle"
	"meridian/cluster/node/internal/peers"
	"meridian/cluster/node/internal/snapshot"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/node/raftlog"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
)

// Formation performs one node's part in forming a region.
type Formation struct {
	cfg Config
}

// Config holds the settings and dependencies of a Formation.
type Config struct {
	NodeID   string
	Region   string
	Account  string
	Voters   []protocol.Peer // the voters that form the region, including this node
	Propose  func(context.Context, *storepb.Command) (*storepb.Result, error)
	Fail     func(error) // stops the node after a fatal error
	Life     *lifecycle.State
	Identity *datadir.Identity
	Log      *raftlog.Log
	Store    *store.Store
	Members  *admission.PeerList
	Peers    *peers.Clients
	Keys     *keys.Unsealer
	Logger   *slog.Logger
}

// New returns the Formation of a node.
func New(cfg Config) *Formation {
	return &Formation{cfg: cfg}
}

const (
	handshakeInterval = 200 * time.Millisecond
	handshakeTimeout  = 2 * time.Second
)

// ServeHandshake records the incarnation of a voter that is about to join Raft, and returns this node's. The response
// has Replaced set if the state has a different incarnation for the sender, or if this node is formed and has not
// recorded the given one.
func (f *Formation) ServeHandshake(ctx context.Context, r *clusterpb.GreetRequest) (*clusterpb.GreetResponse, error) {
	sender := transport.Sender(ctx)
	response := &clusterpb.GreetResponse{Incarnation: f.cfg.Identity.Incarnation}
	known, err := f.registeredIncarnation(sender)
	if err != nil {
		return nil, err
	}
	if known != nil && string(known) != string(r.Incarnation) {
		response.Replaced = true
		return response, nil
	}
	response.Accepted, err = f.cfg.Identity.AdmitPeer(sender, r.Incarnation)
	if err != nil {
		return nil, err
	}
	response.Replaced = !response.Accepted
	return response, nil
}

// registeredIncarnation returns a node's incarnation from the replicated state, or nil if it has none.
func (f *Formation) registeredIncarnation(id string) ([]byte, error) {
	return store.FromView(f.cfg.Store, func(v *store.View) ([]byte, error) {
		record, _, err := v.Node(id)
		return record.Incarnation, err
	})
}

// Form completes the handshake with the initial voters if this node has never joined Raft, waiting for all of them
// until ctx is done. It then bootstraps Raft with them, unless the node already has a Raft configuration. A node that
// joins an existing region has no initial voters, and receives its configuration from the leader.
func (f *Formation) Form(ctx context.Context) error {
	if !f.cfg.Identity.IsFormed() {
		if err := f.handshakeUntilAccepted(ctx); err != nil {
			return err
		}
	}
	if f.cfg.Members.Index() > 0 {
		return nil
	}
	cfg := raft.DefaultConfig()
	cfg.LocalID = raft.ServerID(f.cfg.NodeID)
	err := raft.BootstrapCluster(
		cfg,
		f.cfg.Log,
		f.cfg.Log,
		f.cfg.Log.Snapshots,
		snapshot.PeerEncoder,
		raft.Configuration{Servers: f.initialServers()},
	)
	if err != nil && !errors.Is(err, raft.ErrCantBootstrap) { // Raft is already bootstrapped
		return fmt.Errorf("forming the region: %w", err)
	}
	return nil
}

// initialServers returns every known member as a Raft voter.
func (f *Formation) initialServers() (servers []raft.Server) {
	for _, m := range f.cfg.Members.All() {
		servers = append(servers, raft.Server{
			Suffrage: raft.Voter,
			ID:       raft.ServerID(m.ID),
			Address:  raft.ServerAddress(f.cfg.Members.RaftAddress(m.ID)),
		})
	}
	return servers
}

// handshakeUntilAccepted repeats the handshake until every other voter has recorded this node, and then marks the node
// as formed. It returns ErrReplaced if a voter knows this node's id with different data, ErrNotMember if the region was
// formed without this node, or the error of ctx.
func (f *Formation) handshakeUntilAccepted(ctx context.Context) error {
	pending := make(map[string]string) // by voter id: why it has not accepted yet
	var others []protocol.Peer
	for _, v := range f.cfg.Voters {
		if v.ID != f.cfg.NodeID {
			others = append(others, v)
			pending[v.ID] = "not contacted yet"
		}
	}
	f.cfg.Life.SetPhase(formingPhase(pending))
	defer f.cfg.Life.SetPhase("")
	for len(pending) > 0 {
		for id, err := range f.handshakePending(ctx, others, pending) {
			if err == nil {
				delete(pending, id)
				continue
			}
			if errors.Is(err, nodeerr.ErrReplaced) {
				return fmt.Errorf(
					"%w: node %q knows node %q with a different data directory; %s",
					nodeerr.ErrReplaced, id, f.cfg.NodeID, raftlog.RecoveryAdvice,
				)
			}
			if status.Code(err) == codes.FailedPrecondition {
				return fmt.Errorf(
					"%w: node %q responded: %s; add this host with `meridian join TOKEN`, and pass --rejoin if it has "+
						"run a node before",
					nodeerr.ErrNotMember, id, status.Convert(err).Message(),
				)
			}
			reason, repair := transport.Explain(err)
			if pending[id] != reason {
				pending[id] = reason
				f.cfg.Logger.Warn(
					"forming the region: waiting for a voter",
					"voter", id, "address", f.cfg.Members.AddressOf(id), "error", reason, "repair", repair,
				)
			}
		}
		if len(pending) == 0 {
			break
		}
		f.cfg.Life.SetPhase(formingPhase(pending))
		if err := wait.Sleep(ctx, handshakeInterval, nil); err != nil {
			return fmt.Errorf("%s: %w", formingPhase(pending), err)
		}
	}
	return f.cfg.Identity.SetFormed()
}

// handshakePending performs the handshake with all pending voters concurrently, and returns the results by id.
func (f *Formation) handshakePending(
	ctx context.Context, voters []protocol.Peer, pending map[string]string,
) map[string]error {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	var (
		wg      sync.WaitGroup
		mu      sync.Mutex
		results = make(map[string]error)
	)
	for _, v := range voters {
		if _, ok := pending[v.ID]; !ok {
			continue
		}
		wg.Go(func() {
			err := f.handshake(ctx, v)
			mu.Lock()
			results[v.ID] = err
			mu.Unlock()
		})
	}
	wg.Wait()
	return results
}

// handshake sends this node's incarnation to a voter and records the voter's.
func (f *Formation) handshake(ctx context.Context, v protocol.Peer) error {
	response, err := f.cfg.Peers.Client(v.ID).Greet(ctx, &clusterpb.GreetRequest{
		Incarnation: f.cfg.Identity.Incarnation,
	})
	switch {
	case err != nil:
		return err
	case response.Replaced:
		return nodeerr.ErrReplaced
	case !response.Accepted:
		return fmt.Errorf("node %q did not record this node", v.ID)
	}
	accepted, err := f.cfg.Identity.AdmitPeer(v.ID, response.Incarnation)
	if err != nil {
		return err
	}
	if !accepted {
		return fmt.Errorf("node %q responded with a different data directory than before", v.ID)
	}
	return nil
}

// formingPhase returns the start-up phase that lists the voters this node waits for, with the reasons.
func formingPhase(pending map[string]string) string {
	return "forming: waiting for " + lifecycle.ListReasons(pending)
}
