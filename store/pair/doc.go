// Package pair holds the rules for paired regions. Like package replica, it does no I/O and reads no clock: its
// functions take a record and change or judge it. Package store applies them to a region's state, and package
// cluster/replicate carries the messages. docs/design/pairs.md explains the design.
//
// The rules keep five invariants:
//
//  1. While neither region reports anything missing, every ciphertext of a paired key decrypts in both.
//  2. Once the regions have exchanged messages, and have rejoined after a takeover, a revoked key, user or access key
//     serves in neither, unless a region that had seen the revocation lifted it.
//  3. A user is never allowed a call on a key of its own home that every state of that home denied.
//  4. While neither region reports anything missing, both decide each request of a paired user on a paired key alike.
//  5. A takeover and a rejoin lead from every state to an active pair.
package pair
