package store

import (
	"bytes"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// maxDestroyed bounds the keys of one DestroyKeys or ExpireKeyMaterial, so that a
// transaction stays small.
const maxDestroyed = 1024

// destroyKeys removes the keys whose deletion is due by the command's stamp.
// Keys that are not due, or no longer pending deletion, stay and are listed in
// the result; keys that are gone already are passed over.
func (a *applier) destroyKeys(c *storepb.DestroyKeys) (*storepb.Result, error) {
	r := &storepb.Result{Code: storepb.Code_OK}
	remove := a.destroyKey
	if a.level() >= GuardLevel {
		remove = a.setAside
	}
	var err error
	r.Destroyed, err = a.eachDue(r, c.KeyIds, a.liveKey, deletionDue, remove)
	return r, err
}

// eachDue does f to every key of ids that is due by the command's stamp, and
// returns which these were. Keys that are not due stay and are listed in r, whose
// code says so if there are no others; keys that are gone are passed over.
func (a *applier) eachDue(r *storepb.Result, ids [][]byte, find func(crypto.KeyID) *storepb.KeyRecord,
	due func(*storepb.KeyRecord) int64, f func(crypto.KeyID, *storepb.KeyRecord)) (done [][]byte, err error) {
	if len(ids) > maxDestroyed {
		return nil, invalid("%d keys", len(ids))
	}
	for _, rawID := range ids {
		if _, err := keyID(rawID); err != nil {
			return nil, err
		}
	}
	for _, rawID := range ids {
		id := crypto.KeyID(rawID)
		k := find(id)
		if k == nil {
			continue
		}
		if at := due(k); at == 0 || at > a.stamp {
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

// destroyKey removes a key with all that belongs to it and leaves a tombstone
// for each version. A key that never had material leaves one under the zero
// version, so that its id stays taken.
func (a *applier) destroyKey(id crypto.KeyID, k *storepb.KeyRecord) {
	versions := a.removeVersions(id, k)
	if len(versions) == 0 { // none ever, or material that was taken out before
		none := make([]byte, record.IDBytes)
		copy(none, k.ImportVersion)
		versions = [][]byte{record.VersionKey(id, crypto.VersionID(none))}
	}
	for _, key := range versions {
		a.putTombstone(key)
	}
	for _, key := range a.keysUnder(record.Tags, id) {
		a.remove(record.Tags, key)
	}
	if k.Policy {
		a.remove(record.Policies, id[:])
	}
	a.unlist(id, k)
}

// unlist removes the record of a key, and all that leads to it.
func (a *applier) unlist(id crypto.KeyID, k *storepb.KeyRecord) {
	for _, key := range a.keysUnder(record.KeyAliases, id) {
		a.removeAlias(id, string(key[record.IDBytes:]))
	}
	a.dropTokens(k.ImportTokens)
	a.moveDues(id, k, nil)
	a.remove(record.Created, record.CreatedKey(k.CreatedMs, id))
	a.state.Keys--
	a.memos.keys.touch(id, a.index)
	a.remove(record.Keys, id[:])
}

func (a *applier) putTombstone(version []byte) {
	a.state.Tombstones++
	a.put(record.Tombstones, version, &storepb.Tombstone{Index: a.index, DestroyedMs: a.stamp})
}

// removeVersions removes the versions of a key and returns their keys in
// Versions.
func (a *applier) removeVersions(id crypto.KeyID, k *storepb.KeyRecord) [][]byte {
	versions := a.keysUnder(record.Versions, id)
	if len(versions) != int(k.Versions) {
		a.fail(damaged("key %s has %d versions, not %d", id, len(versions), k.Versions))
	}
	for _, key := range versions {
		a.removeVersion(id, key)
	}
	return versions
}

// keysUnder collects the keys of a table that begin with a key's id.
func (a *applier) keysUnder(b record.Bucket, id crypto.KeyID) [][]byte { return a.keysWith(b, id[:]) }

// keysWith collects those with a prefix. Deleting while a cursor runs would skip some.
func (a *applier) keysWith(b record.Bucket, prefix []byte) (keys [][]byte) {
	a.fail(a.tables[b].scan(prefix, func(key, _ []byte) (bool, error) {
		keys = append(keys, bytes.Clone(key))
		return true, nil
	}))
	return keys
}
