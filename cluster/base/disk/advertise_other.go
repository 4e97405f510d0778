//go:build !linux

package disk

import "os"

// Advertise does nothing: open file description locks are used on Linux only.
func (*LockedFile) Advertise() {}

func (*LockedFile) stopAdvertising() {}

// IsLockAdvertised always reports that the state of the lock is unknown.
func IsLockAdvertised(*os.File) (locked, known bool) { return false, false }
