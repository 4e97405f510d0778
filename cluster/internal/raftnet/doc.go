// Package raftnet wraps hashicorp/raft's network transport to add behavior that the library lacks. Its [Transport]
// retries quickly while a peer is down, withholds votes from logs that are known to be outdated, skips snapshots that
// the log already covers, and detects a history that has forked.
//
// The package may import protocol, raftlog and transport. It does not depend on cluster.Node.
package raftnet
