package store

import (
	"math"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// Withdrawal is a key that is out of use. A restore must not bring it back into use.
type Withdrawal struct {
	Key        crypto.KeyID `json:"key"`
	State      string       `json:"state"` // Destroyed, or the word of a KeyState
	NoMaterial bool         `json:"no_material,omitempty"`
	Since      time.Time    `json:"since"`
}

// Destroyed is the State of a key of which only tombstones are left.
const Destroyed = "Destroyed"

// Withdrawals returns the keys that were destroyed or deleted, or are not enabled. It looks at every key.
func (v *View) Withdrawals() (all []Withdrawal, err error) {
	var (
		stone storepb.Tombstone
		k     storepb.KeyRecord
	)
	err = v.eachOfKeys(record.Tombstones, &stone, func(id crypto.KeyID) {
		if len(all) == 0 || all[len(all)-1].Key != id { // there is one for each version
			all = append(all, Withdrawal{Key: id, State: Destroyed, Since: timeOf(stone.DestroyedMs)})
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
	err = v.eachOfKeys(record.Keys, &k, func(id crypto.KeyID) {
		if k.State != storepb.KeyState_ENABLED && k.StateChangedMs != 0 { // else it has never had material
			all = append(all, Withdrawal{id, KeyState(k.State).String(), k.Versions == 0, timeOf(k.StateChangedMs)})
		}
	})
	return all, err
}

// eachOfKeys decodes each record of a bucket into m, and calls f with the key that it belongs to.
func (v *View) eachOfKeys(bucket record.Bucket, m proto.Message, f func(crypto.KeyID)) error {
	return guarded(func() error {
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

// ChangesWithdrawals reports whether they may be others after a command with this result.
func ChangesWithdrawals(r *storepb.Result) bool {
	return r.GetKey().GetStateChangedMs() != 0 || len(r.GetDestroyed())+len(r.GetExpired()) > 0
}

// Effect is what a Withdrawal does to a key of an earlier state.
type Effect uint8

// The effects. A deletion that was scheduled since only disables: whether it was cancelled in the last moment nobody knows.
const (
	NoEffect Effect = iota
	Destroys
	TakesMaterial
	Disables
)

// On returns the effect on a key in a state, with so many versions.
func (w Withdrawal) On(state KeyState, versions int) Effect {
	switch {
	case w.State == Destroyed:
		return Destroys
	case w.NoMaterial && versions > 0:
		return TakesMaterial
	case w.State != "" && state == Enabled:
		return Disables
	}
	return NoEffect
}

// Deletes reports whether the key is deleted as well, after the effect.
func (w Withdrawal) Deletes() bool { return w.State == Deleted.String() }

func (a *applier) withdraw(w Withdrawal) {
	if k := a.deletedKey(w.Key); k != nil { // the later state decides
		a.bringBack(w.Key, k)
	}
	old := new(storepb.KeyRecord)
	if !a.load(record.Keys, w.Key[:], old) {
		if w.State == Destroyed && len(a.keysUnder(record.Tombstones, w.Key)) == 0 { // another backup may have it
			a.putTombstone(record.VersionKey(w.Key, crypto.VersionID{}))
		}
		return
	}
	switch w.On(KeyState(old.State), int(old.Versions)) {
	case Destroys:
		a.destroyKey(w.Key, old)
	case TakesMaterial:
		a.removeMaterial(w.Key, old)
	case Disables:
		k := proto.CloneOf(old)
		a.setState(k, storepb.KeyState_DISABLED)
		a.putKey(w.Key, old, k)
	}
	if w.Deletes() && a.err == nil {
		a.setAside(w.Key, a.liveKey(w.Key))
		_, err := a.raiseFeatureLevel(&storepb.RaiseFeatureLevel{Level: GuardLevel}) // the later state had it
		a.fail(err)
	}
}

// CountVersionsSince counts the key versions that were created from a time on, up to the state's last timestamp. It
// looks at every version.
func (v *View) CountVersionsSince(since time.Time) (count int, err error) {
	var version storepb.VersionRecord
	err = v.eachOfKeys(record.Versions, &version, func(crypto.KeyID) {
		if version.CreatedMs >= since.UnixMilli() && version.CreatedMs <= v.state.LastStampMs {
			count++
		}
	})
	return count, err
}

// KeyPolicies returns the policies of all keys that have their own.
func (v *View) KeyPolicies() (all []KeyPolicy, err error) {
	var p storepb.PolicyRecord
	err = v.eachOfKeys(record.Policies, &p, func(id crypto.KeyID) { all = append(all, KeyPolicy{id, p.Policy}) })
	return all, err
}
