// Package roster has the rules by which members come and go.
//
// The roster, in the replicated state, says who is to take part; Raft's configuration says who does. Operators and joiners change
// only the roster, on any node. The leader then takes one step at a time towards it, each chosen from what is committed and from
// who answers now. So whatever is killed at whichever step, the next leader goes on.
//
// A [Region] is a roster with the [Node]s as they answer. Its methods decide, and change that copy; they do no I/O and read no
// clock. What must not be done is a [Refusal]. The package may import storepb.
package roster
