package store

import (
	"time"

	"meridian/store/storepb"
)

// StateAt returns the key's effective state at a given time. A key whose imported material has expired is PendingImport
// immediately, even before a command removes the material. PendingDeletion takes precedence.
func (k *Key) StateAt(now time.Time) KeyState {
	if k.State != PendingDeletion && !k.MaterialExpires.IsZero() && !now.Before(k.MaterialExpires) {
		return PendingImport
	}
	return k.State
}

// effectiveState returns the state of a key record at the current command's timestamp; see [Key.StateAt].
func (a *applier) effectiveState(k *storepb.KeyRecord) storepb.KeyState {
	key := Key{State: KeyState(k.State), MaterialExpires: timeFromMs(k.MaterialExpiresMs)}
	return storepb.KeyState(key.StateAt(time.UnixMilli(a.timestamp)))
}
