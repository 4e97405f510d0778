package backup

import (
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cluster/keys"
	"meridian/store"
)

// Status is the former name of [protocol.BackupStatus].
//
// Deprecated: Use [protocol.BackupStatus].
type Status = protocol.BackupStatus

// Made is the former name of [protocol.BackupInfo].
//
// Deprecated: Use [protocol.BackupInfo].
type Made = protocol.BackupInfo

// KeysOf is the former name of [Changes.KeyCountAfter].
//
// Deprecated: Use [Changes.KeyCountAfter].
func (c Changes) KeysOf(before uint64) uint64 {
	return c.KeyCountAfter(before)
}

// Unopened is the former name of [Checked.UnwrapError].
//
// Deprecated: Use [Checked.UnwrapError].
func (c *Checked) Unopened() error {
	return c.UnwrapError()
}

// Lists is the former name of [RevocationFile].
//
// Deprecated: Use [RevocationFile].
type Lists = RevocationFile

// Has is the former name of [RevocationFile.HasEpoch].
//
// Deprecated: Use [RevocationFile.HasEpoch].
func (f *RevocationFile) Has(epoch string) bool {
	return f.HasEpoch(epoch)
}

// After is the former name of [RevocationFile.RevocationsSince].
//
// Deprecated: Use [RevocationFile.RevocationsSince].
func (f *RevocationFile) After(state Origin, ring keys.Ring) (Revocations, error) {
	return f.RevocationsSince(state, ring)
}

// Complete is the former name of [Manifest.CompleteUntil].
//
// Deprecated: Use [Manifest.CompleteUntil].
func (m *Manifest) Complete() time.Time {
	return m.CompleteUntil()
}

// Sequel is the former name of [Revocations].
//
// Deprecated: Use [Revocations].
type Sequel = Revocations

// Withdrawals is the former name of [Revocations.Keys].
//
// Deprecated: Use [Revocations.Keys].
func (s *Revocations) Withdrawals() []store.KeyRevocation {
	return s.Keys()
}

// Ring returns the region's keyring, which is valid until Close.
//
// Deprecated: Use [Checked.OpenedKeyring].
func (c *Checked) Ring() keys.Ring { return c.ring }
