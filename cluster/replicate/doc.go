// Package replicate keeps multi-region keys in step between regions. Package store/replica has the rules that a region
// applies to its own state; this package sends and receives the messages, and runs the operations that involve several
// regions.
//
// Two regions are linked by a secret, which authenticates requests and responses in both directions. There is one
// request. It carries a share (a description) of each key, and the response has a report on each. If a report lists
// missing versions, the primary region sends their material in a second request, encrypted to the receiver's pinned
// transport key. A response never changes a key, and acknowledgements are never stored: whoever needs one asks again.
//
// A [Service] belongs to one node. Its operations, such as [Service.Add] and [Service.Order], change the local state and
// then deliver the change themselves, so that they can report on each region. On the leader, a [Syncer] delivers every
// other change, retries what has failed, and compares all keys periodically.
//
// Paired regions use the same request for their outboxes. A write delivers itself with [Service.Deliver], and on the
// leader a [PairSyncer] does the rest. docs/design/pairs.md explains that protocol.
//
// The package knows neither HTTP nor Raft. A [Region] and a [Transport] stand for them, so it can be simulated.
package replicate
