// Package raftnet stands between Raft and its network, and mends there what hashicorp/raft does not do by itself: it waits for
// a peer that is away, keeps votes from logs that are known to be old, and takes no snapshot where the log has what it covers.
//
// The one noun is the [Transport]. It may import raftlog and transport, and knows no node.
package raftnet
