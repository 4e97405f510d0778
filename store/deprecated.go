package store

import (
	"time"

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

// Grace is the former name of [UndeleteWindow].
//
// Deprecated: Use [UndeleteWindow].
const Grace = UndeleteWindow

// ErrDamaged is the former name of [ErrCorrupt].
//
// Deprecated: Use [ErrCorrupt].
var ErrDamaged = ErrCorrupt

// KeysWithJudgedPolicy is the former name of [View.KeysWithEnforcedPolicy].
//
// Deprecated: Use [View.KeysWithEnforcedPolicy].
func (v *View) KeysWithJudgedPolicy() ([]crypto.KeyID, error) {
	return v.KeysWithEnforcedPolicy()
}

// Terms is the former name of [View.KeyAttributes].
//
// Deprecated: Use [View.KeyAttributes].
func (v *View) Terms(id crypto.KeyID) (KeyAttributes, error) {
	return v.KeyAttributes(id)
}

// SealingLevel is the former name of [CiphertextLevel].
//
// Deprecated: Use [CiphertextLevel].
const SealingLevel = CiphertextLevel

// RosterLevel is the former name of [MembershipLevel].
//
// Deprecated: Use [MembershipLevel].
const RosterLevel = MembershipLevel

// Standing is the former name of [UserStatus].
//
// Deprecated: Use [UserStatus].
type Standing = UserStatus

// Standings is the former name of [View.UserStatuses].
//
// Deprecated: Use [View.UserStatuses].
func (v *View) Standings() ([]UserStatus, error) {
	return v.UserStatuses()
}

// ChangedAccess is the former name of [Store.AccessChangedSince].
//
// Deprecated: Use [Store.AccessChangedSince].
func (s *Store) ChangedAccess(from uint64) bool {
	return s.AccessChangedSince(from)
}

// Lockout is the former name of [UserRevocation].
//
// Deprecated: Use [UserRevocation].
type Lockout = UserRevocation

// LockedKey is the former name of [AccessKeyRevocation].
//
// Deprecated: Use [AccessKeyRevocation].
type LockedKey = AccessKeyRevocation

// FateDeleted is the former name of [StatusDeleted].
//
// Deprecated: Use [StatusDeleted].
const FateDeleted = StatusDeleted

// FateDisabled is the former name of [StatusDisabled].
//
// Deprecated: Use [StatusDisabled].
const FateDisabled = StatusDisabled

// Roster is the former name of [View.DesiredMembership].
//
// Deprecated: Use [View.DesiredMembership].
func (v *View) Roster() (*storepb.Roster, error) {
	return v.DesiredMembership()
}

// RosterChanged is the former name of [Store.MembershipChangeIndex].
//
// Deprecated: Use [Store.MembershipChangeIndex].
func (s *Store) RosterChanged() uint64 {
	return s.MembershipChangeIndex()
}

// Reprieve is the former name of [RestoreDeletionDelay].
//
// Deprecated: Use [RestoreDeletionDelay].
const Reprieve = RestoreDeletionDelay

// Succession is the former name of [NewClusterConfig].
//
// Deprecated: Use [NewClusterConfig].
type Succession = NewClusterConfig

// Succeed is the former name of [Store.ForceNewCluster].
//
// Deprecated: Use [Store.ForceNewCluster].
func (s *Store) Succeed(c *NewClusterConfig) error {
	return s.ForceNewCluster(c)
}

// LastStamp is the former name of [View.LastTimestamp].
//
// Deprecated: Use [View.LastTimestamp].
func (v *View) LastStamp() time.Time {
	return v.LastTimestamp()
}

// Withdrawal is the former name of [KeyRevocation].
//
// Deprecated: Use [KeyRevocation].
type Withdrawal = KeyRevocation

// Withdrawals is the former name of [View.KeyRevocations].
//
// Deprecated: Use [View.KeyRevocations].
func (v *View) Withdrawals() ([]KeyRevocation, error) {
	return v.KeyRevocations()
}

// ChangesWithdrawals is the former name of [ChangesKeyRevocations].
//
// Deprecated: Use [ChangesKeyRevocations].
func ChangesWithdrawals(r *storepb.Result) bool {
	return ChangesKeyRevocations(r)
}

// Destroys is the former name of [EffectDestroy].
//
// Deprecated: Use [EffectDestroy].
const Destroys = EffectDestroy

// TakesMaterial is the former name of [EffectDeleteMaterial].
//
// Deprecated: Use [EffectDeleteMaterial].
const TakesMaterial = EffectDeleteMaterial

// Disables is the former name of [EffectDisable].
//
// Deprecated: Use [EffectDisable].
const Disables = EffectDisable

// On is the former name of [KeyRevocation.EffectOn].
//
// Deprecated: Use [KeyRevocation.EffectOn].
func (r KeyRevocation) On(state KeyState, versions int) RevocationEffect {
	return r.EffectOn(state, versions)
}
