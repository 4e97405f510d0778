package aws

import (
	"encoding/hex"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/crypto"
	"meridian/store"
)

const fieldMaterialID = "KeyMaterialId"

// writeMaterialID writes the id of a version of a symmetric key, and nothing for other keys. AWS's ids have 64
// hexadecimal digits. Meridian's are the key's id followed by the version's, so they are the same in every region.
func (x *Exchange) writeMaterialID(out *wire.Response, field string, k *store.Key, version crypto.VersionID) {
	if k.Algorithm().Kind() != crypto.KindCipher {
		return
	}
	id := x.call.Scratch(hex.EncodedLen(len(k.ID) + len(version)))
	id = hex.AppendEncode(id, k.ID[:])
	id = hex.AppendEncode(id, version[:])
	out.Text(field, wire.UnsafeString(id))
}

// writeCurrentMaterialID writes the id of the version with which the action's last key encrypts.
func (x *Exchange) writeCurrentMaterialID(out *wire.Response, field string) {
	k := x.call.LastKey()
	x.writeMaterialID(out, field, k, k.PrimaryVersion)
}

// writeSourceMaterialID writes the id of the version that decrypted the request's ciphertext.
func (x *Exchange) writeSourceMaterialID(out *wire.Response, field string) {
	k := x.call.FirstKey()
	version := x.call.Crypto.Blob.VersionID
	if k.Origin == actions.OriginExternal { // it has one version, whatever id the ciphertext gives
		version = k.PrimaryVersion
	}
	x.writeMaterialID(out, field, k, version)
}

// writeMaterial writes the fields of a key's metadata that describe its material, if it has any. As at AWS, a key
// keeps the id of imported material that has been deleted.
func (x *Exchange) writeMaterial(out *wire.Response, k *store.Key) {
	if k.PrimaryVersion.IsZero() || x.call.KeyState(k) == store.PendingImport {
		if !k.ImportVersion.IsZero() {
			x.writeMaterialID(out, "CurrentKeyMaterialId", k, k.ImportVersion)
		}
		return
	}
	x.writeCurrentMaterialID(out, "CurrentKeyMaterialId")
	writeExpiration(out, k)
}

// writeExpiration writes whether and when imported material expires, and nothing for other keys.
func writeExpiration(out *wire.Response, k *store.Key) {
	switch {
	case k.Origin != actions.OriginExternal:
	case k.MaterialExpires.IsZero():
		out.Text(fieldExpiration, materialDoesNotExpire)
	default:
		out.Text(fieldExpiration, materialExpires)
		writeTime(out, fieldValidTo, k.MaterialExpires)
	}
}
