// Package members knows who takes part in a region, and lets a node in before its Raft starts.
//
// Raft counts on two things that it cannot check: that a disk never forgets, and that an id is one process. A machine that is
// restored from a snapshot breaks the first, a copied folder the second. So at each start, a run, a node first greets the others:
//
//  1. Copies. Whoever is greeted calls the address that it has for the newcomer, and so does the newcomer. If another process
//     answers there, the newcomer is a copy and ends. No answer is no refusal, unless the newcomer announces another address and
//     is not reached there either. Without a leader a new address takes more than half of the other voters. (answer.go, hearing.go)
//  2. With a leader. It commits a barrier while the newcomer is outside. A majority without the newcomer then holds all that
//     was committed, so that what its disk has forgotten does no harm. (answer.go)
//  3. Without a leader the node goes on once all voters have answered; or once a majority has for a while, and none remembers
//     more of it than its disk has. (hearing.go)
//  4. It then votes for no log, not even its own, that is older than the newest it has heard of: for a few elections from when
//     that log's node can stand, or for good where its own disk is known to be old. (enter.go, stay.go)
//  5. Before Raft starts it gives up its vote in the highest term that it has heard of, for it may have forgotten one. If a voter
//     is missing and nobody leads, it first steps ahead by a random number of terms, so that no forgotten term is used again.
//     It notes the run, and so do the members that reach it. (enter.go, memory.go)
//  6. A build that knows no greetings counts as a member that has no objection. (hearing.go)
//  7. A node goes on greeting those who have not noted its run, all while it hears no leader, and as the leader the silent ones. (stay.go)
//  8. Greetings and answers carry the Book. So a node that was away learns who has come, gone and moved, and that it was removed
//     itself; but only from a node of its own cluster id and data epoch. (page.go)
//
// Package cluster/internal/simulation has the schedules that need each rule, and docs/consistency.md what no node can detect.
//
// The nouns: the [Book] lists each [Member]; the [Gate] greets and answers greetings. It may import clusterpb, lease, raftlog,
// storepb, transport and wait, and knows no node.
package members
