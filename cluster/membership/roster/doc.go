// Package roster holds the rules for a region's desired membership: joining, promoting, demoting and removing nodes.
//
// The desired membership (storepb.Roster) is part of the replicated state. It has one spec (storepb.Seat) per node,
// which gives the role that the node should have. Raft's configuration is the actual membership. Operators and joining
// hosts change only the desired membership, through any node. The leader then reconciles Raft with it one [Step] at a
// time, and chooses each step only from committed state and the current health of the members. A new leader can
// therefore resume after a crash at any point.
//
// A [Region] is a copy of the desired membership together with the actual members, each a [Node]. Its methods make
// decisions and modify that copy. They do no I/O and read no clock. A forbidden change yields a [RejectedError].
//
// The package may import storepb.
package roster
