// Package store keeps the replicated state of one region in a bbolt file: keys and their versions, aliases, tags,
// policies, users, import tokens, the wrapped keyring, the desired membership, the nonces of writes, and the results of
// recent commands. It knows neither Raft nor HTTP. Outside its own subpackages, the only project package that it may
// import is crypto.
//
// A [Store] owns the file. A [View] is an immutable snapshot of the state at one log index.
//
// Commands change the state only through [Store.Apply], which takes entries of the replicated log in order. Applying is
// a pure function of (state, command): it uses no clock, no randomness and no map iteration. The index and term of the
// last entry are written in the same transaction as its effect, so a replayed entry is skipped.
//
// bbolt does not checksum its data pages, so every record ends in a checksum over bucket, key and value, which is
// verified on read. A mismatch is ErrCorrupt. That is a storage error, and must never be reported to a client as "not
// found". A rolling hash combines all records; nodes at the same index have the same hash.
//
// A storage error during a write leaves the store unusable. The caller must exit the process, and after the restart the
// log determines which writes took effect.
package store
