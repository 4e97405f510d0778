package crypto

import "io/fs"

// XAES is the first release's type for an XAES-256-GCM cipher.
//
// Deprecated: Use [XGCM].
type XAES = XGCM

// XSM4 is the first release's type for an XSM4-GCM cipher.
//
// Deprecated: Use [XGCM].
type XSM4 = XGCM

// NewXSM4 returns an XSM4-GCM cipher for a 16-byte key. It fails with [ErrNotApproved] in FIPS 140-only mode.
//
// Deprecated: Use [NewCipher] with [AlgorithmXSM4GCM].
func NewXSM4(key []byte) (*XSM4, error) { return newXGCM(AlgorithmXSM4GCM, key) }

// IsZero reports whether id is the zero value, which means no key.
//
// Deprecated: Compare id with KeyID{}.
func (id KeyID) IsZero() bool { return id == KeyID{} }

// Epoch returns the epoch of the current KEK, or 0 if the keyring is closed.
//
// Deprecated: Callers do not need the epoch, because [Keyring.Wrap] and [Keyring.Unwrap] select the KEK.
func (k *Keyring) Epoch() uint32 {
	k.mu.RLock()
	defer k.mu.RUnlock()
	if k.arena == nil {
		return 0
	}
	return k.entries[len(k.entries)-1].epoch
}

// PurposeAuthority is the former name of [PurposeCA].
//
// Deprecated: Use [PurposeCA].
const PurposeAuthority = PurposeCA

// PurposePlace is the former name of [PurposePageToken].
//
// Deprecated: Use [PurposePageToken].
const PurposePlace = PurposePageToken

// MaterialOf is the former name of [MaterialBinding].
//
// Deprecated: Use [MaterialBinding].
func MaterialOf(region string, key KeyID, version VersionID, algorithm Algorithm) Binding {
	return MaterialBinding(region, key, version, algorithm)
}

// AccessKeyOf is the former name of [AccessKeyBinding].
//
// Deprecated: Use [AccessKeyBinding].
func AccessKeyOf(region string, userID string, accessKeyID string) Binding {
	return AccessKeyBinding(region, userID, accessKeyID)
}

// ClosedToOthers is the former name of [IsPrivateFile].
//
// Deprecated: Use [IsPrivateFile].
func ClosedToOthers(info fs.FileInfo) bool {
	return IsPrivateFile(info)
}

// Journey is the former name of [TransferContext].
//
// Deprecated: Use [TransferContext].
type Journey = TransferContext

// JourneyPurpose is the former name of [TransferPurpose].
//
// Deprecated: Use [TransferPurpose].
type JourneyPurpose = TransferPurpose
