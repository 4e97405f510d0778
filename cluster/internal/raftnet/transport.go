package raftnet

import (
	"context"
	"errors"

	"github.com/hashicorp/raft"

	"meridian/cluster/api/protocol"
)

// Config is what a Transport has to know of its node.
type Config struct {
	// Leading reports whether the node still leads a term.
	Leading func(term uint64) bool
	// Electable reports whether a log that ends with this entry may get the node's vote, its own log too.
	Electable func(term, index uint64) bool
	// Applied returns the last entry that the node has applied, and its current term, read after that.
	Applied func() (last protocol.LogPosition, term uint64)
	// Voters returns those of the node's latest configuration, and the index up to which it knows its log to be committed.
	Voters func() (ids []raft.ServerID, committed uint64)
	// Member reports whether a node is known to be one, perhaps only from greetings.
	Member func(id string) bool
	// Judge says why entries are not to enter the log.
	Judge func(context.Context, []*raft.Log) error
	// Snapshots lists the node's snapshots, the newest first.
	Snapshots func() ([]*raft.SnapshotMeta, error)
}

// Transport is Raft's. Nothing but heartbeats comes in unless Run runs.
type Transport struct {
	*raft.NetworkTransport
	cfg      Config
	incoming chan raft.RPC
}

var (
	_ raft.WithPreVote = (*Transport)(nil)
	_ raft.WithClose   = (*Transport)(nil)
)

// New puts a Transport before a network.
func New(network *raft.NetworkTransport, cfg Config) *Transport {
	return &Transport{NetworkTransport: network, cfg: cfg, incoming: make(chan raft.RPC)}
}

// errOldLog answers a request for a vote that Config.Electable does not allow.
var errOldLog = errors.New("another node has a newer log, and is to lead")
