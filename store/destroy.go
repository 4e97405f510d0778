package store

import (
	"bytes"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// maxKeysPerBatch limits the keys of one DestroyKeys, PurgeKeys or ExpireKeyMaterial command, and the items of one
// transaction of ForceNewCluster, so that transactions stay small.
const maxKeysPerBatch = 1024

// destroyKeys deletes the listed keys whose deletion is due at the command's timestamp. From GuardLevel on it
// soft-deletes them; below that level it destroys them immediately. Keys that are not due or no longer pending deletion
// are kept and listed in the result. Keys that no longer exist are skipped.
func (a *applier) destroyKeys(c *storepb.DestroyKeys) (*storepb.Result, error) {
	r := &storepb.Result{Code: storepb.Code_OK}
	remove := a.destroyKey
	if a.featureLevel() >= GuardLevel {
		remove = a.softDeleteKey
	}
	var err error
	r.Destroyed, err = a.forEachDueKey(r, c.KeyIds, a.findLiveKey, a.unlessPostponed(a.deletionDue), remove)
	return r, err
}

// forEachDueKey calls f for each key in ids that is due at the command's timestamp, and returns the ids of those keys.
// find loads a key, and due returns its due time, or 0 for never.
//
// Keys that find does not return are skipped. Keys that are not due are added to r.NotDue. If there are such keys and
// no key was due, r.Code becomes NOT_DUE.
func (a *applier) forEachDueKey(r *storepb.Result, ids [][]byte, find func(crypto.KeyID) *storepb.KeyRecord,
	due func(*storepb.KeyRecord) int64, f func(crypto.KeyID, *storepb.KeyRecord)) (done [][]byte, err error) {
	if len(ids) > maxKeysPerBatch {
		return nil, rejectInvalid("%d keys", len(ids))
	}
	for _, rawID := range ids {
		if _, err := parseKeyID(rawID); err != nil {
			return nil, err
		}
	}
	for _, rawID := range ids {
		id := crypto.KeyID(rawID)
		k := find(id)
		if k == nil {
			continue
		}
		if at := due(k); at == 0 || at > a.timestamp {
			r.NotDue = append(r.NotDue, rawID)
			continue
		}
		f(id, k)
		done = append(done, rawID)
	}
	if len(done) == 0 && len(r.NotDue) > 0 {
		r.Code = storepb.Code_NOT_DUE
	}
	return done, nil
}

// destroyKey permanently removes a key with all its child records and leaves a tombstone for each version. A key that
// never had material leaves a tombstone under the zero version id, so that the key id cannot be reused.
func (a *applier) destroyKey(id crypto.KeyID, k *storepb.KeyRecord) {
	versions := a.removeVersions(id, k)
	if len(versions) == 0 { // the key never had material, or its imported material was deleted
		version := make([]byte, record.IDBytes)
		copy(version, k.ImportVersion)
		versions = [][]byte{record.VersionKey(id, crypto.VersionID(version))}
	}
	for _, key := range versions {
		a.putTombstone(key)
	}
	for _, key := range a.recordKeysOf(record.Tags, id) {
		a.remove(record.Tags, key)
	}
	if k.Policy {
		a.remove(record.Policies, id[:])
	}
	a.removeKeyRecord(id, k)
}

// removeKeyRecord removes a key's record, its aliases, its import tokens and its index entries. Versions, tags and the
// policy are left to the caller.
func (a *applier) removeKeyRecord(id crypto.KeyID, k *storepb.KeyRecord) {
	for _, key := range a.recordKeysOf(record.KeyAliases, id) {
		a.removeAlias(id, string(key[record.IDBytes:]))
	}
	a.removeTokenRecords(k.ImportTokens)
	a.trackKeyRemoval(id, k)
	a.updateDueIndex(id, k, nil)
	a.remove(record.Created, record.CreatedKey(k.CreatedMs, id))
	a.state.Keys--
	a.caches.keys.invalidate(id, a.index)
	a.remove(record.Keys, id[:])
}

// putTombstone records that a key version was destroyed. version is a record.VersionKey.
func (a *applier) putTombstone(version []byte) {
	a.state.Tombstones++
	a.put(record.Tombstones, version, &storepb.Tombstone{Index: a.index, DestroyedMs: a.timestamp})
}

// removeVersions removes all versions of a key and returns their keys in the Versions bucket. It writes no tombstones
// and does not update the key record.
func (a *applier) removeVersions(id crypto.KeyID, k *storepb.KeyRecord) [][]byte {
	versions := a.recordKeysOf(record.Versions, id)
	if len(versions) != int(k.Versions) {
		a.fail(corruptf("key %s has %d versions, not %d", id, len(versions), k.Versions))
	}
	for _, key := range versions {
		a.removeVersion(id, key)
	}
	return versions
}

// recordKeysOf returns the keys of a bucket's records that belong to the given KMS key.
func (a *applier) recordKeysOf(b record.Bucket, id crypto.KeyID) [][]byte {
	return a.recordKeysWithPrefix(b, id[:])
}

// recordKeysWithPrefix returns copies of the bucket keys that start with prefix. Callers collect the keys first because
// deleting records under an open cursor would skip some.
func (a *applier) recordKeysWithPrefix(b record.Bucket, prefix []byte) (keys [][]byte) {
	a.fail(a.tables[b].scan(prefix, func(key, _ []byte) (bool, error) {
		keys = append(keys, bytes.Clone(key))
		return true, nil
	}))
	return keys
}
