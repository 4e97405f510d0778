// Package admission keeps a node's list of peers, and decides at start-up whether the node may take part in Raft.
//
// A [PeerList] holds the region's members with their addresses and keys. An [Admitter] runs the admission handshake
// (the Enter RPC) for its own node and responds to the handshakes of the others. A "run" is one start of a node's
// process, identified by a counter and a random token.
//
// # Admission
//
// Raft relies on two things that it cannot check: a disk never loses what was synced, and a node id belongs to one
// process. A machine restored from a snapshot breaks the first assumption, and a copied data directory the second. So
// on each start, before Raft runs, a node handshakes with the other members under these rules:
//
//  1. Duplicates. Each member calls back the address that it has on record for the starting node, and so does the
//     starting node itself. If another process responds there, the starting node is a duplicate and exits. A failed
//     callback is no objection, unless the node claims a new address and is unreachable there too. Without a leader,
//     more than half of the other voters must accept a new address, unless the operator has configured it on the
//     members that respond. (handler.go, decision.go)
//  2. With a leader. The leader commits a barrier while the starting node is still outside Raft. A quorum without
//     that node then holds every committed entry, so a rollback of its disk does no harm. (handler.go)
//  3. Without a leader. The node proceeds once all voters have responded. It also proceeds once a majority has been
//     responding for a while, unless a member remembers a run or an index that its disk lacks. (decision.go)
//  4. Vote floor. After admission without a leader, the node votes for no log, including its own, that is older than
//     the newest log it has heard of. This lasts for a few elections from the time when the node with that log can
//     campaign, or indefinitely if the local disk is known to have been rolled back. (admission.go, maintain.go)
//  5. Forgotten votes. Before Raft starts, the node gives up its vote in the highest term that it has heard of, because
//     it may have lost the record of a vote. If a voter is missing and there is no leader, it first skips a random
//     number of terms, so that no forgotten term is reused. It then records the run, and so do the members that can
//     reach it. (admission.go, runs.go)
//  6. Older builds. A member that lacks the handshake counts as not responding. The node's reason for waiting then
//     names that member and the upgrade step. (decision.go)
//  7. Afterwards. The node keeps handshaking with the members that have not recorded its run, and with all members
//     while it knows no leader. A leader also handshakes with members that renew no lease. (maintain.go)
//  8. Gossip. Requests and responses carry the peer list. A node that was down thus learns which members have joined,
//     left or moved, and whether it was removed itself. It trusts only nodes with its own cluster id and data epoch.
//     (peerdata.go)
//
// # Membership
//
// A node uses the latest membership that it has applied or learned in a handshake, initially bootstrap.voters. A lagging
// node may not know its leader, so it accepts Raft streams and handshakes from any certificate of the region's CA whose
// id was not removed. If the region manages its CA, members are identified by their public keys.
//
// Package cluster/node/internal/simulation has the scenarios that need each rule, and docs/design/consistency.md lists the cases
// that no node can detect.
//
// The package may import clusterpb, lease, protocol, raftlog, storepb, transport and wait. It does not depend on
// node.Node.
package admission
