package store

import (
	"cmp"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/pair"
	"meridian/store/storepb"
)

// Between DestroyKeys and PurgeKeys a key is soft-deleted. Its records are moved under a separate prefix
// (record.SoftDeletedKey), so lookups, lists and counters need no special case for them.

// UndeleteWindow is how long a soft-deleted key can be undeleted before it is purged. It is measured in command
// timestamps.
const UndeleteWindow = 3 * 24 * time.Hour

// keyChildRecords lists the buckets whose records are soft-deleted and undeleted together with their key, each with a
// prototype of its message.
var keyChildRecords = []struct {
	bucket record.Bucket
	like   proto.Message
}{
	{record.Versions, new(storepb.VersionRecord)},
	{record.Tags, new(storepb.TagRecord)},
	{record.Policies, new(storepb.PolicyRecord)},
}

// softDeleteKey moves a key and its child records under the soft-deleted prefix and schedules the purge. The key's
// aliases and import tokens are removed permanently. StateChangedBy keeps the principal that scheduled the deletion.
func (a *applier) softDeleteKey(id crypto.KeyID, old *storepb.KeyRecord) {
	for _, b := range keyChildRecords {
		for _, key := range a.recordKeysOf(b.bucket, id) {
			m := proto.Clone(b.like)
			a.load(b.bucket, key, m)
			a.put(record.Region, record.SoftDeletedKey(b.bucket, key), m)
			if b.bucket != record.Versions {
				a.remove(b.bucket, key)
			}
		}
	}
	a.removeVersions(id, old)
	a.removeKeyRecord(id, old)
	k := proto.CloneOf(old)
	k.State = storepb.KeyState_DELETED
	k.StateChangedMs = a.timestamp
	k.DeleteAtMs = a.timestamp + UndeleteWindow.Milliseconds()
	k.ImportTokens = nil
	a.putDeletedKey(id, k)
}

// putDeletedKey writes the record of a soft-deleted key and schedules its purge.
func (a *applier) putDeletedKey(id crypto.KeyID, k *storepb.KeyRecord) {
	a.put(record.Region, record.SoftDeletedKey(record.Keys, id[:]), k)
	a.put(record.Due, record.TimedKey(record.DuePurge, k.DeleteAtMs, id), nil)
}

// removeDeletedKey removes the record of a soft-deleted key and its scheduled purge.
func (a *applier) removeDeletedKey(id crypto.KeyID, k *storepb.KeyRecord) {
	a.remove(record.Region, record.SoftDeletedKey(record.Keys, id[:]))
	a.remove(record.Due, record.TimedKey(record.DuePurge, k.DeleteAtMs, id))
}

// reinstateKey reverses softDeleteKey, except that aliases and import tokens stay removed. The key becomes Disabled, or
// PendingImport if it has no material. reinstateKey modifies k.
func (a *applier) reinstateKey(id crypto.KeyID, k *storepb.KeyRecord) {
	for _, b := range keyChildRecords {
		for _, deletedKey := range a.recordKeysWithPrefix(record.Region, record.SoftDeletedKey(b.bucket, id[:])) {
			m := proto.Clone(b.like)
			a.load(record.Region, deletedKey, m)
			a.remove(record.Region, deletedKey)
			_, key, _ := record.ParseSoftDeletedKey(deletedKey)
			if v, ok := m.(*storepb.VersionRecord); ok {
				a.putVersionRecord(id, crypto.VersionID(key[record.IDBytes:]), v)
			} else {
				a.put(b.bucket, key, m)
			}
		}
	}
	a.removeDeletedKey(id, k)
	a.markAttributesChanged(id, k) // the key had no tags or policy while it was deleted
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

// undeleteKey reinstates a soft-deleted key. It deliberately ignores the region's limits and the command's timestamp,
// so that an attacker cannot block it by filling the region or advancing its time.
func (a *applier) undeleteKey(c *storepb.UndeleteKey) (*storepb.Result, error) {
	id, err := parseKeyID(c.KeyId)
	if err != nil {
		return nil, err
	}
	k := a.findDeletedKey(id)
	if k == nil {
		return nil, reject(storepb.Code_KEY_NOT_FOUND)
	}
	// The home's undelete restores both copies. A survivor has not promoted a deleted key that has a third region.
	isSurvivor := a.pair().HasTakenOver() && a.featureLevel() >= safeRejoinLevel
	if pair.AwaitsHome(k, a.regionID()) && k.Replication.PrimaryRegion != "" && !isSurvivor {
		return nil, a.requireHome(k.Pairing, k.Replication.PrimaryRegion)
	}
	a.reinstateKey(id, k)
	return &storepb.Result{Code: storepb.Code_OK, KeyId: c.KeyId, Key: k}, nil
}

// purgeKeys permanently destroys the listed soft-deleted keys whose purge is due at the command's timestamp. Keys that
// are not due are kept and listed in the result. Keys that are not soft-deleted are skipped.
func (a *applier) purgeKeys(c *storepb.PurgeKeys) (r *storepb.Result, err error) {
	r = &storepb.Result{Code: storepb.Code_OK}
	purge := func(id crypto.KeyID, k *storepb.KeyRecord) {
		a.reinstateKey(id, k)
		a.destroyKey(id, k)
	}
	due := a.unlessPostponed((*storepb.KeyRecord).GetDeleteAtMs)
	r.Destroyed, err = a.forEachDueKey(r, c.KeyIds, a.findDeletedKey, due, purge)
	return r, err
}

// findLiveKey returns a key's record, or nil if the key does not exist or is soft-deleted.
func (a *applier) findLiveKey(id crypto.KeyID) *storepb.KeyRecord {
	return a.findKeyRecord(record.Keys, id[:])
}

// findDeletedKey returns the record of a soft-deleted key, or nil if there is none.
func (a *applier) findDeletedKey(id crypto.KeyID) *storepb.KeyRecord {
	return a.findKeyRecord(record.Region, record.SoftDeletedKey(record.Keys, id[:]))
}

// findKeyRecord decodes the KeyRecord stored under a bucket key, or returns nil if there is none. It also returns nil
// after a storage error, which it passes to fail.
func (a *applier) findKeyRecord(b record.Bucket, key []byte) *storepb.KeyRecord {
	if k := new(storepb.KeyRecord); a.load(b, key, k) {
		return k
	}
	return nil
}

// DuePurges returns up to limit soft-deleted keys whose purge is due at now, the most overdue first.
func (v *View) DuePurges(now time.Time, limit int) ([]crypto.KeyID, error) {
	return v.dueKeys(record.DuePurge, now, limit)
}

// DeletedKey returns a soft-deleted key, or nil if there is none.
func (v *View) DeletedKey(id crypto.KeyID) (*Key, error) {
	r, err := loadRegionRecord[storepb.KeyRecord](v, record.SoftDeletedKey(record.Keys, id[:]))
	if r == nil {
		return nil, err
	}
	return decodeKey(id, r)
}

// DeletedKeyAttributes returns the tags and the policy that a result of DeletedKey would have again if it were
// undeleted. They grant nothing until then. They share the cache of KeyAttributes, which first checks that its key is
// live, and whose entry an undeletion invalidates.
func (v *View) DeletedKeyAttributes(k *Key) (KeyAttributes, error) {
	return readCached(v, v.caches.attributes, k.ID, func() (KeyAttributes, error) {
		t, err := v.table(record.Region)
		if err != nil {
			return KeyAttributes{}, err
		}
		var tags []Tag
		prefix := record.SoftDeletedKey(record.Tags, k.ID[:])
		errTags := t.scan(prefix, func(key, message []byte) (bool, error) {
			r := new(storepb.TagRecord)
			err := t.decode(key, message, r)
			tags = append(tags, Tag{Key: string(key[len(prefix):]), Value: r.Value})
			return true, err
		})
		policy, err := loadRegionRecord[storepb.PolicyRecord](v, record.SoftDeletedKey(record.Policies, k.ID[:]))
		if err = cmp.Or(errTags, err); err != nil {
			return KeyAttributes{}, err
		}
		return v.buildKeyAttributes(k, tags, policy, nil)
	})
}

// PurgeAt returns the earliest time at which a key that is pending deletion or soft-deleted is purged.
func (k *Key) PurgeAt() time.Time {
	if k.State == Deleted {
		return k.DeleteAt
	}
	return k.DeleteAt.Add(UndeleteWindow)
}

// DeletedKeys returns up to limit soft-deleted keys in id order, starting at the id from, inclusive.
func (v *View) DeletedKeys(from crypto.KeyID, limit int) ([]*Key, error) {
	return readGuarded(func() (keys []*Key, err error) {
		t, err := v.table(record.Region)
		if err != nil || limit <= 0 {
			return nil, err
		}
		prefix := record.SoftDeletedKey(record.Keys, nil)
		err = t.scanFrom(record.SoftDeletedKey(record.Keys, from[:]), prefix, func(key, message []byte) (bool, error) {
			r := new(storepb.KeyRecord)
			if err := t.decode(key, message, r); err != nil {
				return false, err
			}
			k, err := decodeKey(crypto.KeyID(key[len(prefix):]), r)
			keys = append(keys, k)
			return len(keys) < limit, err
		})
		return keys, err
	})
}
