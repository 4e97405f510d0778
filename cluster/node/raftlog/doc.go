// Package raftlog is Raft's durable storage: the log, the current term and vote, and the snapshots of the state.
//
// Its invariant is that data reported to Raft as stored is on disk and reads back unchanged, or else the process
// exits. So every entry and value has a checksum, every storage error is fatal, and a snapshot is aborted before it
// fills the disk.
//
// A [Log] is the log store and the stable store, [Values] gives typed access to the latter, and [Snapshots] is the
// snapshot store. The package may import disk, protocol and store. It does not depend on node.Node.
package raftlog
