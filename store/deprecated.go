package store

import (
	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// Terms is the former name of [KeyAttributes].
//
// Deprecated: Use [KeyAttributes].
type Terms = KeyAttributes

// LeastDays is the former name of [MinDeletionDays].
//
// Deprecated: Use [MinDeletionDays].
const LeastDays = MinDeletionDays

// Ownership is the former name of [AccessKeyOwner].
//
// Deprecated: Use [AccessKeyOwner].
type Ownership = AccessKeyOwner

// Effect is the former name of [RevocationEffect].
//
// Deprecated: Use [RevocationEffect].
type Effect = RevocationEffect

// Snapshot is the type that the first release returned from [Store.Snapshot].
//
// Deprecated: Use [View].
type Snapshot = View

// Release closes a view that [Store.Snapshot] returned.
//
// Deprecated: Use [View.Close].
func (v *View) Release() { v.Close() }

// StateHash returns the hash of all records. Nodes of a region have equal hashes at equal indexes.
//
// Deprecated: Use [Store.HashAt].
func (v *View) StateHash() [32]byte { return [32]byte(v.state.StateHash) }

// Tombstone reports whether a key version was destroyed. The zero version stands for a key that was destroyed without
// ever having material.
//
// Deprecated: Use [View.KeyRevocations], which lists the destroyed keys.
func (v *View) Tombstone(id crypto.KeyID, version crypto.VersionID) (bool, error) {
	return v.loadRecord(record.Tombstones, record.VersionKey(id, version), new(storepb.Tombstone))
}
