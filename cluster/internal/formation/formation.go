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

	"meridian/cluster/api/protocol"
	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/internal/datadir"
	"meridian/cluster/internal/lifecycle"
	"meridian/cluster/internal/nodeerr"
	"meridian/cluster/internal/peers"
	"meridian/cluster/internal/snapshot"
	"meridian/cluster/keys"
	"meridian/cluster/members"
	"meridian/cluster/raftlog"
	"meridian/cluster/transport"
	"meridian/cluster/wait"
	"meridian/store"
	"meridian/store/storepb"
)

// regionFormer is the first start of a node. A region is formed in three steps, each safe against a crash at any point.
//
//  1. Every voter's data folder has a random incarnation. A voter with an empty
//     folder greets all others and takes part in Raft only after each of them has
//     recorded its incarnation on disk. So a disk that is wiped later is known to
//     every other voter, whichever of them are up: a node must not vote a second
//     time in a term that it forgot.
//  2. The voters start Raft with the same configuration; one is elected.
//  3. The leader makes the region (InitRegion), and every node registers its
//     incarnation in the replicated state.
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
	Members  *members.Book
	Peers    *peers.Clients
	Keys     *keys.Keeper
	Logger   *slog.Logger
}

func New(cfg Config) *Formation {
	return &Formation{cfg: cfg}
}

const (
	handshakeInterval = 200 * time.Millisecond
	handshakeTimeout  = 2 * time.Second
)

// ServeHandshake answers a voter that is about to take part, or asks again.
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

// registeredIncarnation returns the incarnation that the replicated state has for a node,
// nil when it has none.
func (f *Formation) registeredIncarnation(id string) ([]byte, error) {
	return store.FromView(f.cfg.Store, func(v *store.View) ([]byte, error) {
		record, _, err := v.Node(id)
		return record.Incarnation, err
	})
}

// Form gives a node that has never taken part the voters of the region, once it has met them. One that has joined meets nobody, and
// gets them from the leader.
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
	err := raft.BootstrapCluster(cfg, f.cfg.Log, f.cfg.Log, f.cfg.Log.Snapshots, snapshot.PeerEncoder, raft.Configuration{Servers: f.initialServers()})
	if err != nil && !errors.Is(err, raft.ErrCantBootstrap) { // it has them
		return fmt.Errorf("forming the region: %w", err)
	}
	return nil
}

func (f *Formation) initialServers() (servers []raft.Server) {
	for _, m := range f.cfg.Members.All() {
		servers = append(servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(m.ID), Address: raft.ServerAddress(f.cfg.Members.Label(m.ID))})
	}
	return servers
}

// handshakeUntilAccepted greets every other voter until all have recorded this node, then marks it
// as formed. It returns ErrReplaced when one of them knows other data under this
// node's id, ErrNotMember when the region was formed without it, and the error of
// ctx.
func (f *Formation) handshakeUntilAccepted(ctx context.Context) error {
	pending := make(map[string]string) // id: why not yet
	var others []protocol.Peer
	for _, v := range f.cfg.Voters {
		if v.ID != f.cfg.NodeID {
			others = append(others, v)
			pending[v.ID] = "not asked yet"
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
				return fmt.Errorf("%w: node %q knows node %q with another data folder; %s", nodeerr.ErrReplaced, id, f.cfg.NodeID, raftlog.StaysAway)
			}
			if status.Code(err) == codes.FailedPrecondition {
				return fmt.Errorf("%w: node %q answers: %s; a host comes in by `meridian join TOKEN`, with --rejoin if it has had a node", nodeerr.ErrNotMember, id, status.Convert(err).Message())
			}
			reason, repair := transport.Explain(err)
			if pending[id] != reason {
				pending[id] = reason
				f.cfg.Logger.Warn("forming the region: waits for a voter", "voter", id, "address", f.cfg.Members.AddressOf(id), "error", reason, "repair", repair)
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

// handshakePending greets the voters that are pending, at the same time.
func (f *Formation) handshakePending(ctx context.Context, voters []protocol.Peer, pending map[string]string) map[string]error {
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

func (f *Formation) handshake(ctx context.Context, v protocol.Peer) error {
	response, err := f.cfg.Peers.Client(v.ID).Greet(ctx, &clusterpb.GreetRequest{Incarnation: f.cfg.Identity.Incarnation})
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
		return fmt.Errorf("node %q came with other data", v.ID)
	}
	return nil
}

// formingPhase says whom a forming node waits for, and why.
func formingPhase(pending map[string]string) string {
	return "forming: waits for " + lifecycle.ListReasons(pending)
}
