package store

import (
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// Between DestroyKeys and PurgeKeys a key is deleted. Its records lie aside (record.AsideKey), so that no look-up, list or counter
// has to know of them.

// Grace is for how long, in stamps, a deleted key is kept.
const Grace = 3 * 24 * time.Hour

// belongings are the records that go aside with a key, and come back with it.
var belongings = []struct {
	bucket record.Bucket
	like   proto.Message
}{
	{record.Versions, new(storepb.VersionRecord)},
	{record.Tags, new(storepb.TagRecord)},
	{record.Policies, new(storepb.PolicyRecord)},
}

// setAside deletes a key. Its record goes on naming who scheduled that.
func (a *applier) setAside(id crypto.KeyID, old *storepb.KeyRecord) {
	for _, b := range belongings {
		for _, key := range a.keysUnder(b.bucket, id) {
			m := proto.Clone(b.like)
			a.load(b.bucket, key, m)
			a.put(record.Region, record.AsideKey(b.bucket, key), m)
			if b.bucket != record.Versions {
				a.remove(b.bucket, key)
			}
		}
	}
	a.removeVersions(id, old)
	a.unlist(id, old)
	k := proto.CloneOf(old)
	k.State = storepb.KeyState_DELETED
	k.StateChangedMs = a.stamp
	k.DeleteAtMs = a.stamp + Grace.Milliseconds()
	k.ImportTokens = nil
	a.putDeleted(id, k)
}

func (a *applier) putDeleted(id crypto.KeyID, k *storepb.KeyRecord) {
	a.put(record.Region, record.AsideKey(record.Keys, id[:]), k)
	a.put(record.Due, record.TimedKey(record.DuePurge, k.DeleteAtMs, id), nil)
}

func (a *applier) removeDeleted(id crypto.KeyID, k *storepb.KeyRecord) {
	a.remove(record.Region, record.AsideKey(record.Keys, id[:]))
	a.remove(record.Due, record.TimedKey(record.DuePurge, k.DeleteAtMs, id))
}

// bringBack makes a deleted key a disabled one, or one that waits for material if it has none. It changes k.
func (a *applier) bringBack(id crypto.KeyID, k *storepb.KeyRecord) {
	for _, b := range belongings {
		for _, aside := range a.keysWith(record.Region, record.AsideKey(b.bucket, id[:])) {
			m := proto.Clone(b.like)
			a.load(record.Region, aside, m)
			a.remove(record.Region, aside)
			_, key, _ := record.ParseAsideKey(aside)
			if v, ok := m.(*storepb.VersionRecord); ok {
				a.putVersion(id, crypto.VersionID(key[record.IDBytes:]), v.CreatedMs, v.Algorithm, v.Wrapped)
			} else {
				a.put(b.bucket, key, m)
			}
		}
	}
	a.removeDeleted(id, k)
	a.changeTerms(id, k) // it had none meanwhile
	k.DeleteAtMs = 0
	if len(k.PrimaryVersion) == 0 {
		a.setState(k, storepb.KeyState_PENDING_IMPORT)
	} else {
		a.setState(k, storepb.KeyState_DISABLED)
	}
	a.put(record.Created, record.CreatedKey(k.CreatedMs, id), nil)
	a.state.Keys++
	a.putKey(id, nil, k)
}

// undeleteKey heeds neither limits nor the stamp: whoever fills the region or moves its time must not stand in the way.
func (a *applier) undeleteKey(c *storepb.UndeleteKey) (*storepb.Result, error) {
	id, err := keyID(c.KeyId)
	if err != nil {
		return nil, err
	}
	k := a.deletedKey(id)
	if k == nil {
		return nil, refuse(storepb.Code_KEY_NOT_FOUND)
	}
	a.bringBack(id, k)
	return &storepb.Result{Code: storepb.Code_OK, KeyId: c.KeyId, Key: k}, nil
}

// purgeKeys destroys the deleted keys whose grace is over. Keys that are not deleted are passed over.
func (a *applier) purgeKeys(c *storepb.PurgeKeys) (r *storepb.Result, err error) {
	r = &storepb.Result{Code: storepb.Code_OK}
	r.Destroyed, err = a.eachDue(r, c.KeyIds, a.deletedKey, (*storepb.KeyRecord).GetDeleteAtMs, func(id crypto.KeyID, k *storepb.KeyRecord) {
		a.bringBack(id, k)
		a.destroyKey(id, k)
	})
	return r, err
}

// liveKey and deletedKey return nil where there is no such key.
func (a *applier) liveKey(id crypto.KeyID) *storepb.KeyRecord { return a.keyAt(record.Keys, id[:]) }

func (a *applier) deletedKey(id crypto.KeyID) *storepb.KeyRecord {
	return a.keyAt(record.Region, record.AsideKey(record.Keys, id[:]))
}

func (a *applier) keyAt(b record.Bucket, key []byte) *storepb.KeyRecord {
	if k := new(storepb.KeyRecord); a.load(b, key, k) {
		return k
	}
	return nil
}

// DuePurges returns up to limit deleted keys whose grace is over at now, the longest due first.
func (v *View) DuePurges(now time.Time, limit int) ([]crypto.KeyID, error) {
	return v.due(record.DuePurge, now, limit)
}

// DeletedKeys returns up to limit keys that can be undeleted, in the order of their ids, from one on.
func (v *View) DeletedKeys(from crypto.KeyID, limit int) ([]*Key, error) {
	return read(func() (keys []*Key, err error) {
		t, err := v.table(record.Region)
		if err != nil || limit <= 0 {
			return nil, err
		}
		prefix := record.AsideKey(record.Keys, nil)
		err = t.scanFrom(record.AsideKey(record.Keys, from[:]), prefix, func(key, message []byte) (bool, error) {
			r := new(storepb.KeyRecord)
			if err := t.decode(key, message, r); err != nil {
				return false, err
			}
			k, err := keyOf(crypto.KeyID(key[len(prefix):]), r)
			keys = append(keys, k)
			return len(keys) < limit, err
		})
		return keys, err
	})
}
