package store

import (
	"bytes"
	"math"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// deleteKeyMaterial deletes the imported material of a key in any state. It changes nothing if the key has no material,
// and rejects a key whose origin is not EXTERNAL.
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
		a.removeMaterial(id, k)
	}
	return a.updateKey(c.KeyId, func(k *storepb.KeyRecord) error {
		a.trackRevocation(k, true)
		return nil
	})
}

// expireKeyMaterial deletes the material of the listed keys if it has expired at the command's timestamp. Keys whose
// material has not expired are listed in the result, and keys that no longer exist are skipped.
func (a *applier) expireKeyMaterial(c *storepb.ExpireKeyMaterial) (*storepb.Result, error) {
	r := &storepb.Result{Code: storepb.Code_OK}
	var err error
	r.Expired, err = a.forEachDueKey(r, c.KeyIds, a.findLiveKey, expiryDue, a.removeMaterial)
	return r, err
}

// removeMaterial removes the version of a key with imported material, and writes the updated key record.
// The key becomes PendingImport unless it is pending deletion. The record keeps the import's version id and
// fingerprint. No tombstone is written, because the same material may be imported again.
func (a *applier) removeMaterial(id crypto.KeyID, old *storepb.KeyRecord) {
	a.removeVersions(id, old)
	k := proto.CloneOf(old)
	k.PrimaryVersion = nil
	k.Versions = 0
	k.MaterialExpiresMs = 0
	if k.State != storepb.KeyState_PENDING_DELETION {
		a.setState(k, storepb.KeyState_PENDING_IMPORT)
	}
	a.putKey(id, old, k)
}

// importKeyMaterial stores imported material in a key and consumes the import token, if the command has one. A rejected
// import does not consume the token. A key only ever accepts the same material: after the material was deleted or has
// expired, importing it again recreates the same version and enables the key. If the key still has unexpired material,
// only the expiry time changes.
func (a *applier) importKeyMaterial(c *storepb.ImportKeyMaterial) (*storepb.Result, error) {
	id, err := parseKeyID(c.KeyId)
	if err != nil {
		return nil, err
	}
	if _, err := parseVersionID(c.VersionId); err != nil {
		return nil, err
	}
	if err := checkImport(c); err != nil {
		return nil, err
	}
	old, err := a.loadKey(id)
	if err != nil {
		return nil, err
	}
	switch {
	case old.Origin != originExternal:
		return nil, reject(storepb.Code_UNSUPPORTED_ORIGIN)
	case old.State == storepb.KeyState_PENDING_DELETION:
		return nil, rejectState(old.State)
	case c.ExpiresMs != 0 && c.ExpiresMs <= a.timestamp:
		return nil, reject(storepb.Code_IN_PAST)
	}
	if err := checkAlgorithmMatchesSpec(old.Spec, c.Algorithm); err != nil {
		return nil, err
	}
	usesToken := len(c.TokenHash) > 0
	if usesToken {
		if err := a.checkTokenUsable(id, [record.IDBytes]byte(c.TokenHash)); err != nil {
			return nil, err
		}
	}
	if err := checkSameMaterial(c, old); err != nil {
		return nil, err
	}
	if usesToken {
		a.removeTokenRecords([][]byte{c.TokenHash})
	}
	k := a.storeImportedMaterial(id, c, old)
	return &storepb.Result{Code: storepb.Code_OK, KeyId: c.KeyId, Key: k, VersionId: c.VersionId}, nil
}

// checkImport rejects an ImportKeyMaterial command with a missing or malformed field.
func checkImport(c *storepb.ImportKeyMaterial) error {
	switch {
	case len(c.TokenHash) != 0 && len(c.TokenHash) != record.IDBytes:
		return rejectInvalid("token hash of %d bytes", len(c.TokenHash))
	case c.Algorithm == 0 || c.Algorithm > math.MaxUint8:
		return rejectInvalid("algorithm %d", c.Algorithm)
	case len(c.Wrapped) == 0:
		return rejectInvalid("a version without material")
	case len(c.Fingerprint) == 0:
		return rejectInvalid("material without a fingerprint")
	case c.ExpiresMs < 0 || c.ExpiresMs > maxTimestampMs:
		return rejectInvalid("material that expires at %d", c.ExpiresMs)
	}
	return nil
}

// checkSameMaterial rejects material that differs from the material previously imported into the key. A fingerprint is
// bound to its version id. If the version ids differ, the proposer did not know of the earlier import and the
// fingerprints cannot be compared, so the result is PRIMARY_CHANGED instead of MATERIAL_DIFFERS.
func checkSameMaterial(c *storepb.ImportKeyMaterial, k *storepb.KeyRecord) error {
	switch {
	case len(k.ImportVersion) == 0:
		return nil
	case !bytes.Equal(k.ImportVersion, c.VersionId):
		return reject(storepb.Code_PRIMARY_CHANGED)
	case !bytes.Equal(k.ImportFingerprint, c.Fingerprint):
		return reject(storepb.Code_MATERIAL_DIFFERS)
	}
	return nil
}

// storeImportedMaterial adds the imported version if the key lacks it, sets the expiry time, and enables a key that was
// PendingImport. It writes and returns the updated key record.
func (a *applier) storeImportedMaterial(
	id crypto.KeyID, c *storepb.ImportKeyMaterial, old *storepb.KeyRecord,
) *storepb.KeyRecord {
	k := proto.CloneOf(old)
	k.ImportTokens = withoutToken(k.ImportTokens, c.TokenHash)
	k.MaterialExpiresMs = c.ExpiresMs
	if len(k.ImportVersion) == 0 {
		k.ImportVersion = c.VersionId
		k.ImportFingerprint = c.Fingerprint
		k.ImportCreatedMs = a.timestamp
	}
	if len(k.PrimaryVersion) == 0 {
		k.PrimaryVersion = c.VersionId
		k.Versions = 1
		a.putVersion(id, crypto.VersionID(c.VersionId), k.ImportCreatedMs, c.Algorithm, c.Wrapped)
	}
	if a.effectiveState(old) == storepb.KeyState_PENDING_IMPORT {
		a.setState(k, storepb.KeyState_ENABLED)
		if !replica.IsBlocked(k.Replication) {
			a.trackRevocation(k, false)
		}
	}
	a.putKey(id, old, k)
	return k
}
