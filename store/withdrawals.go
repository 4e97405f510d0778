package store

import (
	"math"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// KeyRevocation records that a key was taken out of use: disabled, scheduled for deletion, stripped of its imported
// material, deleted or destroyed. Restoring an older backup must not make the key usable again.
type Withdrawal struct {
	Key        crypto.KeyID `json:"key"`
	State      string       `json:"state"` // Destroyed, or the name of a KeyState
	NoMaterial bool         `json:"no_material,omitempty"`
	Since      time.Time    `json:"since"`
}

// Destroyed is the KeyRevocation.State of a key of which only tombstones remain.
const Destroyed = "Destroyed"

// KeyRevocations returns a revocation for every key that is destroyed, soft-deleted or not enabled, except for new keys
// that are still waiting for their first import. It scans all keys.
func (v *View) Withdrawals() (all []Withdrawal, err error) {
	var (
		tombstone storepb.Tombstone
		k         storepb.KeyRecord
	)
	err = v.forEachKeyRecord(record.Tombstones, &tombstone, func(id crypto.KeyID) {
		if len(all) == 0 || all[len(all)-1].Key != id { // each version has its own tombstone
			all = append(all, Withdrawal{Key: id, State: Destroyed, Since: timeFromMs(tombstone.DestroyedMs)})
		}
	})
	if err != nil {
		return nil, err
	}
	deleted, err := v.DeletedKeys(crypto.KeyID{}, math.MaxInt)
	if err != nil {
		return nil, err
	}
	for _, k := range deleted {
		all = append(all, Withdrawal{k.ID, k.State.String(), k.Versions == 0, k.StateChanged})
	}
	err = v.forEachKeyRecord(record.Keys, &k, func(id crypto.KeyID) {
		// A key that is not enabled and never changed its state has never had material.
		if k.State != storepb.KeyState_ENABLED && k.StateChangedMs != 0 {
			all = append(all, Withdrawal{id, KeyState(k.State).String(), k.Versions == 0, timeFromMs(k.StateChangedMs)})
		}
	})
	return all, err
}

// forEachKeyRecord scans a bucket whose record keys start with a key id. For each record it decodes the value into m
// and then calls f with the key id.
func (v *View) forEachKeyRecord(bucket record.Bucket, m proto.Message, f func(crypto.KeyID)) error {
	return catchCorruption(func() error {
		t, err := v.table(bucket)
		if err != nil {
			return err
		}
		return t.scan(nil, func(key, message []byte) (bool, error) {
			if err := t.decode(key, message, m); err != nil {
				return false, err
			}
			f(crypto.KeyID(key))
			return true, nil
		})
	})
}

// ChangesKeyRevocations reports whether a command with this result may have changed the result of
// [View.KeyRevocations].
func ChangesWithdrawals(r *storepb.Result) bool {
	return r.GetKey().GetStateChangedMs() != 0 || len(r.GetDestroyed())+len(r.GetExpired()) > 0
}

// RevocationEffect is the change that a KeyRevocation makes to a key in an older state.
type RevocationEffect uint8

// The effects of a revocation. A deletion that was scheduled after the backup only disables the key, because the
// deletion may have been canceled in a write that was lost.
const (
	NoEffect RevocationEffect = iota
	Destroys
	TakesMaterial
	Disables
)

// EffectOn returns the revocation's effect on a key with the given state and number of versions.
func (r Withdrawal) On(state KeyState, versions int) RevocationEffect {
	switch {
	case r.State == Destroyed:
		return Destroys
	case r.NoMaterial && versions > 0:
		return TakesMaterial
	case r.State != "" && state == Enabled:
		return Disables
	}
	return NoEffect
}

// Deletes reports whether the key must also be soft-deleted after the revocation's effect is applied.
func (r Withdrawal) Deletes() bool { return r.State == Deleted.String() }

// applyKeyRevocation applies a revocation from a newer state to the key in the restored state.
func (a *applier) applyKeyRevocation(r Withdrawal) {
	if k := a.findDeletedKey(r.Key); k != nil { // the newer state decides whether the key is deleted
		a.reinstateKey(r.Key, k)
	}
	old := new(storepb.KeyRecord)
	if !a.load(record.Keys, r.Key[:], old) {
		// Reserve the id of a destroyed key, because another backup may contain the key.
		if r.State == Destroyed && len(a.recordKeysOf(record.Tombstones, r.Key)) == 0 {
			a.putTombstone(record.VersionKey(r.Key, crypto.VersionID{}))
		}
		return
	}
	switch r.On(KeyState(old.State), int(old.Versions)) {
	case Destroys:
		a.destroyKey(r.Key, old)
	case TakesMaterial:
		a.removeMaterial(r.Key, old)
	case Disables:
		k := proto.CloneOf(old)
		a.setState(k, storepb.KeyState_DISABLED)
		a.putKey(r.Key, old, k)
	}
	if r.Deletes() && a.err == nil {
		a.softDeleteKey(r.Key, a.findLiveKey(r.Key))
		// Soft deletion needs GuardLevel, which the newer state must have had.
		_, err := a.raiseFeatureLevel(&storepb.RaiseFeatureLevel{Level: GuardLevel})
		a.fail(err)
	}
}

// CountVersionsSince counts the key versions created between since and the state's last timestamp, inclusive. It scans
// all versions.
func (v *View) CountVersionsSince(since time.Time) (count int, err error) {
	var version storepb.VersionRecord
	err = v.forEachKeyRecord(record.Versions, &version, func(crypto.KeyID) {
		if version.CreatedMs >= since.UnixMilli() && version.CreatedMs <= v.state.LastStampMs {
			count++
		}
	})
	return count, err
}

// KeyPolicies returns all stored key policies.
func (v *View) KeyPolicies() (all []KeyPolicy, err error) {
	var p storepb.PolicyRecord
	err = v.forEachKeyRecord(record.Policies, &p, func(id crypto.KeyID) { all = append(all, KeyPolicy{id, p.Policy}) })
	return all, err
}
