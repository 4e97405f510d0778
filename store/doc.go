// Package store keeps the replicated state of one region in a bbolt file: keys and their versions, aliases, tags,
// policies, users, import tokens, the wrapped keyring, the desired membership, the nonces of writes, and the results of
// recent commands. It knows neither Raft nor HTTP. Outside its own subpackages, the only project package that it may
// import is crypto.
//
// Start with [Open], which returns the [Store] that owns the file. [Store.Apply] changes the state, and [Store.View]
// returns a [View], which is an immutable snapshot of it at one log index.
//
// Commands change the state only through [Store.Apply], which takes entries of the replicated log in order. Applying is
// a pure function of (state, command): it uses no clock, no randomness and no map iteration. The index and term of the
// last entry are written in the same transaction as its effect, so a replayed entry is skipped. The result
// does not depend on the version of Go either; docs/contributing/formats.md has the rules.
//
// bbolt does not checksum its data pages, so every record ends in a checksum over bucket, key and value, which is
// verified on read. A mismatch is ErrCorrupt. That is a storage error, and must never be reported to a client as "not
// found". A rolling hash combines all records; nodes at the same index have the same hash.
//
// If a disk returns an earlier version of a whole page, its records have valid checksums. A lookup can then return an
// outdated result, and only [Store.Check] reliably finds the damage.
//
// A storage error during a write leaves the store unusable. The caller must exit the process, and after the restart the
// log determines which writes took effect.
//
// # The state file
//
// An open view keeps bbolt from reusing pages, so the file grows in proportion to the writes during a backup or
// snapshot. Once 16 MiB are unused, commits stop storing the list of free pages, whose copies would make that growth
// exponential. A clean stop stores the list, and a start compacts a file that is mostly unused.
//
// bbolt trusts its pages, so package boltfile verifies them first. A start reads all of raft.db, but only the branch
// pages and the free list of state.db, unless a crash has left it without that list. Each lookup verifies the pages on
// its path, and a scan verifies each leaf before it steps there. A corrupt state is rebuilt, a corrupt usage.db is
// deleted, and a corrupt raft.db stops the node until an operator rejoins it.
package store
