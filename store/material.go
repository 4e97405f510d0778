package store

import (
	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/storepb"
)

// deleteKeyMaterial deletes the imported material of a key in any state. It changes nothing if the key has no material.
func (a *applier) deleteKeyMaterial(c *storepb.DeleteKeyMaterial) (*storepb.Result, error) {
	id, err := parseKeyID(c.KeyId)
	if err != nil {
		return nil, err
	}
	k, err := a.loadKey(id)
	if err != nil {
		return nil, err
	}
	if k.Origin != originExternal {
		return nil, reject(storepb.Code_UNSUPPORTED_ORIGIN)
	}
	if len(k.PrimaryVersion) != 0 {
		k = a.removeMaterial(id, k)
	}
	return &storepb.Result{Code: storepb.Code_OK, KeyId: c.KeyId, Key: k}, nil
}

// expireKeyMaterial deletes the material of the listed keys if it has expired at the command's timestamp. Keys whose
// material has not expired are listed in the result, and keys that no longer exist are skipped.
func (a *applier) expireKeyMaterial(c *storepb.ExpireKeyMaterial) (*storepb.Result, error) {
	r := &storepb.Result{Code: storepb.Code_OK}
	expire := func(id crypto.KeyID, k *storepb.KeyRecord) { a.removeMaterial(id, k) }
	var err error
	r.Expired, err = a.forEachDueKey(r, c.KeyIds, a.findLiveKey, expiryDue, expire)
	return r, err
}

// removeMaterial removes the version of a key with imported material, and returns the updated key record. The record
// keeps the import's version id and fingerprint. No tombstone is written, because the same material may be imported
// again.
func (a *applier) removeMaterial(id crypto.KeyID, old *storepb.KeyRecord) *storepb.KeyRecord {
	a.removeVersions(id, old)
	k := proto.CloneOf(old)
	k.PrimaryVersion = nil
	k.Versions = 0
	k.MaterialExpiresMs = 0
	if k.State != storepb.KeyState_PENDING_DELETION {
		a.setState(k, storepb.KeyState_PENDING_IMPORT)
	}
	a.putKey(id, old, k)
	return k
}
