package members

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"meridian/cluster/api/protocol"
	"meridian/cluster/raftlog"
)

// ErrCopy says that another process runs as this node.
var ErrCopy = errors.New("cluster: this node runs twice")

// ErrRemoved says that the region goes on without this node.
var ErrRemoved = errors.New("cluster: this node was removed from its region, and its id is never used again. " +
	"To bring this host back: meridian join TOKEN --rejoin, with a token of `meridian cluster token` on a member")

// Config is what a Gate has to know of its node.
type Config struct {
	Self      string
	Address   string            // that it is configured with, which may not be the Book's
	Via       map[string]string // where it dials members instead of at their addresses
	Restored  bool              // the operator wants it to go on although its disk is old
	Heartbeat time.Duration     // Raft's timeout, by which the waits here go

	Book   *Book
	Log    *raftlog.Log
	Logger *slog.Logger

	// Connect makes a new connection, to wherever a member is dialled if address is empty. One that is kept may lead to a process that is gone, or pause between its attempts.
	Connect func(id, address string) (*grpc.ClientConn, error)
	// Go runs f in a goroutine, with a context that ends when the node stops.
	Go func(f func(context.Context))
	// Leader returns who leads as far as Raft knows here; nobody before it runs.
	Leader func() protocol.Peer
	// Barrier commits and applies an entry, as the leader.
	Barrier func(ctx context.Context) error
}

// Gate lets its node into the region, and the other nodes in.
type Gate struct {
	cfg     Config
	values  raftlog.Values
	witness witness
	strays  strays

	run      atomic.Pointer[run]
	entering atomic.Bool // Enter was called
	floor    atomic.Pointer[floor]
	obstacle atomic.Pointer[Obstacle]
	told     sync.Map      // ids of the members that have noted this run
	heard    sync.Map      // ids of those that have renewed a lease since Stay last looked
	arriving sync.Map      // id: a new address at which that member waits to be let in
	greeted  chan struct{} // somebody is there who may not have been before

	rolledBack atomic.Int64 // Unix seconds
}

const tokenBytes = 16

// NewGate makes a Gate, which answers greetings from now on.
func NewGate(cfg Config) *Gate {
	g := &Gate{cfg: cfg, values: raftlog.Values{StableStore: cfg.Log}, greeted: make(chan struct{}, 1)}
	g.witness.values = g.values
	this := &run{Token: make([]byte, tokenBytes)}
	rand.Read(this.Token)
	g.run.Store(this)
	g.floor.Store(new(floor))
	return g
}

// Start is the number of this run among the node's, higher than any that a member remembers; 0 until it is let in.
func (g *Gate) Start() uint64 { return g.run.Load().Start }

// RolledBack is when the node was let in with a disk that had gone back, in Unix seconds; 0 if it was not.
func (g *Gate) RolledBack() int64 { return g.rolledBack.Load() }

// Applied takes a member's word for how far it is. A disk that comes back with less has gone back, also within one run.
func (g *Gate) Applied(id string, index uint64) {
	g.witness.applied.Store(id, index)
	g.heard.Store(id, true)
}

// Obstacle is why a node may not take part.
type Obstacle struct {
	Reason string // one of the three below
	Text   string // for people, with what to do
}

// The reasons of an Obstacle.
const (
	Waiting     = protocol.RefusesWaiting     // for a leader or a majority to let it in
	OldDisk     = protocol.RefusesOldDisk     // it has forgotten something, which a voter that is away may be the only one to have
	Unreachable = protocol.RefusesUnreachable // the others call it where it does not answer
)

// Obstacle returns why the node may not take part, nil if nothing is known.
func (g *Gate) Obstacle() *Obstacle {
	if g.cfg.Leader().ID != "" {
		return nil
	}
	return g.obstacle.Load()
}
