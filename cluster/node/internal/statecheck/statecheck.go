// Package statecheck detects replicas whose states have diverged.
//
// Nodes that have applied the same entries must have the same rolling hash of their state. Each node periodically
// compares its hash with those of the other members at the same index. A node that a majority disagrees with stops
// immediately, and fetches the majority's state at its next start. If no majority agrees, the correct state is unknown:
// all nodes raise an alarm and keep their data.
package statecheck

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/base/wait"
	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/node/internal/lifecycle"
	"meridian/cluster/node/internal/peers"
	"meridian/cluster/node/nodeerr"
	"meridian/store"
)

const (
	// maxFirstDelay is the longest delay before the first comparison after a start, apart from jitter.
	maxFirstDelay = 2 * time.Second
	// catchUpTimeout is how long a node waits for its state to reach the index that a peer asks about.
	catchUpTimeout = time.Second
)

// Checker compares this node's state with those of the other members.
type Checker struct {
	cfg Config
	due chan struct{} // requests a comparison now
}

// Config holds the settings and dependencies of a Checker.
type Config struct {
	NodeID        string
	Interval      time.Duration                                 // mean interval between comparisons
	Servers       func() []raft.Server                          // of the latest Raft configuration
	Applied       func() uint64                                 // returns the applied index of the FSM
	WaitApplied   func(ctx context.Context, index uint64) error // waits until the FSM has applied index
	Fail          func(error)                                   // stops the node after a fatal error
	Now           func() time.Time
	Life          *lifecycle.State
	Store         *store.Store
	Peers         *peers.Clients
	Metrics       *Metrics
	Logger        *slog.Logger
	LimitedLogger *slog.Logger // for messages that may repeat
}

// New returns a Checker. Call Run to start it.
func New(cfg Config) *Checker {
	return &Checker{cfg: cfg, due: make(chan struct{}, 1)}
}

// peerHash is another node's state hash at an index.
type peerHash struct {
	known bool // false if the node did not respond or has no hash for the index
	hash  [32]byte
}

// verdict is the result of a comparison for the node that made it.
type verdict uint8

const (
	agreed    verdict = iota // a majority, including this node, has this node's state
	unsettled                // no state is known to have a majority
	outvoted                 // a majority has a different state
)

func (v verdict) String() string { return [...]string{"agreed", "unsettled", "outvoted"}[v] }

// compareHashes compares the local hash with those of all other members. differs reports that at least one of them has
// a different hash.
func compareHashes(local [32]byte, others []peerHash) (v verdict, differs bool) {
	votes := map[[32]byte]int{local: 1}
	for _, s := range others {
		if s.known {
			votes[s.hash]++
		}
	}
	majority := (len(others)+1)/2 + 1
	for hash, n := range votes {
		switch {
		case n < majority:
		case hash == local:
			return agreed, len(votes) > 1
		default:
			return outvoted, true
		}
	}
	return unsettled, len(votes) > 1
}

// Run compares the states periodically, and when a peer reports a different hash, until the node closes.
func (c *Checker) Run() {
	every := c.cfg.Interval
	timer := time.NewTimer(wait.Jitter(min(every, maxFirstDelay)))
	defer timer.Stop()
	var last time.Time
	for {
		select {
		case <-c.cfg.Life.Ctx.Done():
			return
		case <-c.due:
			// Without this limit, two nodes that differ would trigger each other forever.
			if time.Since(last) < every/10 {
				continue
			}
		case <-timer.C:
		}
		last = time.Now()
		c.compare(c.cfg.Life.Ctx)
		timer.Reset(wait.Jitter(every))
	}
}

// compare compares the states once, at this node's applied index. It stops the node if a majority has a different
// state.
func (c *Checker) compare(ctx context.Context) {
	index := c.cfg.Applied()
	local, ok := c.cfg.Store.HashAt(index)
	region, formed, err := c.cfg.Store.Region()
	if !ok || !formed || err != nil {
		return
	}
	request := &clusterpb.CompareStateRequest{Index: index, Hash: local[:], DataEpoch: region.DataEpoch}
	servers := c.cfg.Servers()
	var others []peerHash
	var wg sync.WaitGroup
	var mu sync.Mutex
	var names []string // the nodes whose hash differs
	for _, server := range servers {
		if string(server.ID) == c.cfg.NodeID {
			continue
		}
		wg.Go(func() {
			s := c.fetchHash(ctx, string(server.ID), request)
			mu.Lock()
			defer mu.Unlock()
			others = append(others, s)
			if s.known && s.hash != local {
				names = append(names, string(server.ID))
			}
		})
	}
	wg.Wait()
	if ctx.Err() != nil || len(servers) == 0 {
		return
	}
	v, differs := compareHashes(local, others)
	c.cfg.Metrics.record(v, differs, c.cfg.Now())
	switch {
	case v == outvoted:
		c.cfg.Fail(
			fmt.Errorf(
				"%w at index %d, where a majority including %v agrees; the node fetches their state at its next start",
				nodeerr.ErrStateDiffers, index, names,
			),
		)
	case differs && v == agreed:
		c.cfg.Logger.Error(
			"another node's state differs from that of this node and the majority", "index", index, "nodes", names,
		)
	case differs:
		c.cfg.Logger.Error(
			"the nodes' states differ and no majority agrees: no state is discarded",
			"index", index, "nodes", names,
		)
	}
}

// fetchHash asks one member for its hash. A response from another data epoch counts as unknown.
func (c *Checker) fetchHash(ctx context.Context, id string, request *clusterpb.CompareStateRequest) peerHash {
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	response, err := c.cfg.Peers.Client(id).CompareState(ctx, request)
	if err != nil || !response.Known || len(response.Hash) != len(peerHash{}.hash) ||
		!bytes.Equal(response.DataEpoch, request.DataEpoch) {
		return peerHash{}
	}
	return peerHash{known: true, hash: [32]byte(response.Hash)}
}

// CompareState serves a peer's request for this node's state hash at an index, which it waits up to catchUpTimeout to
// reach. The response has Known unset if this node has no hash for the index. If the peer's hash differs, CompareState
// also triggers a comparison on this node.
func (c *Checker) CompareState(
	ctx context.Context, r *clusterpb.CompareStateRequest,
) (*clusterpb.CompareStateResponse, error) {
	if !c.cfg.Life.Running.Load() || c.cfg.Life.Err() != nil {
		return nil, nodeerr.ErrNotRunning
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if c.cfg.WaitApplied(ctx, r.Index) != nil {
		return &clusterpb.CompareStateResponse{}, nil
	}
	hash, known := c.cfg.Store.HashAt(r.Index)
	region, formed, err := c.cfg.Store.Region()
	if err != nil && !nodeerr.IsTransient(err) {
		c.cfg.LimitedLogger.Error("failed to compare the state with another node's", "error", err)
		return nil, status.Error(codes.Internal, err.Error())
	}
	if !known || !formed || err != nil {
		return &clusterpb.CompareStateResponse{}, nil
	}
	if bytes.Equal(region.DataEpoch, r.DataEpoch) && !bytes.Equal(hash[:], r.Hash) {
		wait.Signal(c.due)
	}
	return &clusterpb.CompareStateResponse{Known: true, Hash: hash[:], DataEpoch: region.DataEpoch}, nil
}
