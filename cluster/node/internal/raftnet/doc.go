// Package raftnet wraps hashicorp/raft's network transport to add behavior that the library lacks. Its [Transport]
// retries quickly while a peer is down, replaces dead streams, withholds votes from logs that are known to be outdated,
// skips snapshots that the log already covers, detects a history that has forked, and keeps heartbeats from changing
// the term outside Raft's main loop.
//
// The package may import protocol, raftlog and transport. It does not depend on node.Node.
package raftnet
