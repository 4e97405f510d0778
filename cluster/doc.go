// Package cluster runs one region's node: it replicates the region's state with
// Raft, applies it to the store, and answers for it.
//
// A write on any node becomes a finished command with an id, goes to the leader,
// and is held and sent again across elections; the id lets it take effect at most
// once. A read is answered from the node's own state, without asking anybody,
// while the node has a lease (see package lease and ReadOptions).
//
// An error of storage is never an answer. The node marks itself unhealthy and
// ends the process; the replicated log decides what happened.
//
// The nouns: a [Node] has the state (a store.Store), the log (Raft) and a lease. Its opening takes it from its data folder to where
// Raft can go on; its book says who takes part, and its gate lets them in; its reader takes a read, and its writer a write (a proposal on
// its way into the log), from arrival to answer. An open term is one that this node leads and for which it has applied all earlier writes; the known leader is the
// node that leads as far as this one knows.
//
// It may import every other package here but those that answer callers (api, access, migrate), and knows neither HTTP nor the API.
package cluster
