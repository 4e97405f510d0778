// Package node runs one node of a region. A [Node] replicates the region's state with Raft, applies it to the store,
// and serves reads and writes.
//
// Start with [Open], which takes a [Config]. Then call [Node.Propose] to write, [Node.Read] to read, and
// [Node.Shutdown] to stop.
//
// # Writes
//
// [Node.Propose] works on any node. The command gets an id and goes to the leader, and it is retried across elections;
// the id makes it take effect at most once. The leader batches commands, timestamps them and appends them to the Raft
// log. It acknowledges a write only when no node can still serve a read from before it.
//
// A command contains every id, random value and wrapped key, so applying it is deterministic. A key rotation takes two
// writes, so that no node encrypts under a version that another cannot decrypt. The first adds the version. After a test
// of the stored material, the second makes it primary. If the receiving node dies in between, the leader finishes.
//
// # Reads
//
// [Node.Read] is served from the node's own state without any network call, as long as the node holds a lease from the
// leader (see package lease). [ReadOptions] can request a linearizable read through the leader instead. Such a read
// waits for Raft's read index, which the leader takes before a quorum confirms its term, and never reuses. It is the
// commit index, because a follower may apply and show an entry before the leader does.
//
// # Failures
//
// A storage error is never returned as the result of a write. The node marks itself unhealthy and terminates the
// process, and the replicated log determines the outcome.
//
// # The cost of a write
//
// A write waits for two syncs (log and state) on a quorum, and then for every node to apply it. Concurrent writes share
// syncs. With eight or more concurrent writes, a node waits for the callers of its last batch: a leader for at most
// 20 ms, and a follower for at most 10 ms.
//
// A read costs more in a region of three nodes than in one node, if the nodes share two cores: each sleeps more often
// between calls, and heartbeats cost the same at any rate.
//
// # Layout
//
// This package holds the writer, the reader, the FSM, the leader's term, feature levels, peer queries and the node's
// backups. The other parts of a node are packages that do not import this one, and wiring.go connects most of them.
// These are directly below this directory:
//
//   - raftlog: Raft's durable storage
//   - jobs: the leader's periodic work, such as rotating and destroying keys
//   - settings, nodeerr, metrics: timing and limits, shared errors, and the registry of metrics
//
// These are below internal/:
//
//   - lifecycle, logging: run state and logs
//   - admission: the list of peers, and admission at start-up
//   - datadir, snapshot: opening, checking and repairing the data directory
//   - raftnode, raftnet, quorum, clockguard: Raft, its network transport, proof of leadership and timestamps
//   - lease: the leases under which a node serves reads
//   - stall: stepping down when the leader's disk or network path keeps writes from committing
//   - peers, statecheck: calls to the other nodes
//   - formation, membership, certs: creating a region, changing its members and renewing their certificates
//   - events: audit records of restores and rollbacks
//   - provision, recovery: preparing a data directory while no node runs (see offline.go)
//
// The package does not import the packages that serve clients (api, access), and knows nothing of HTTP or the
// API.
package node
