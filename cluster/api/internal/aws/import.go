package aws

import (
	"strconv"
	"time"

	"meridian/cluster/api/internal/wire"
	"meridian/crypto/strictjson"
)

const (
	fieldWrappingAlgorithm = "WrappingAlgorithm"
	fieldWrappingSpec      = "WrappingKeySpec"
	fieldImportToken       = "ImportToken"
	fieldExpiration        = "ExpirationModel"
	fieldValidTo           = "ValidTo"

	materialExpires       = "KEY_MATERIAL_EXPIRES"
	materialDoesNotExpire = "KEY_MATERIAL_DOES_NOT_EXPIRE"
	newMaterial           = "NEW_KEY_MATERIAL"
	existingMaterial      = "EXISTING_KEY_MATERIAL"
)

var (
	expirationModels = sharedNames(materialExpires, materialDoesNotExpire)
	importTypes      = sharedNames(newMaterial, existingMaterial)
)

func translateImportToken(x *Exchange) {
	translateKeyOnly(x)
	algorithm := x.takeRequired(fieldWrappingAlgorithm, strictjson.String)
	x.set(fieldWrappingAlgorithm, x.nativeName(wrappingAlgorithms, fieldWrappingAlgorithm, algorithm))
	spec := x.takeRequired(fieldWrappingSpec, strictjson.String)
	x.set(fieldWrappingSpec, x.nativeName(wrappingSpecs, fieldWrappingSpec, spec))
}

func respondImportToken(x *Exchange, native object, out *wire.Response) {
	respondKeyID(x, native, out)
	out.Text(fieldImportToken, native.text(fieldImportToken))
	out.Text(fieldPublicKey, native.text(fieldPublicKey))
	expires, err := time.Parse(wire.TimeLayout, native.text("TokenExpireTime"))
	if err != nil {
		x.reject(x.call.Failure(err))
	}
	writeTime(out, "ParametersValidTo", expires)
}

func translateImport(x *Exchange) {
	translateKeyOnly(x)
	x.passBlob(fieldImportToken, fieldImportToken)
	x.passBlob("EncryptedKeyMaterial", "EncryptedKeyMaterial")
	importType := x.nativeName(importTypes, "ImportType", x.takeOr("ImportType", strictjson.String, newMaterial))
	x.call.Conventions.ImportsAgain = importType == existingMaterial

	model := x.takeOr(fieldExpiration, strictjson.String, materialExpires)
	model = x.nativeName(expirationModels, fieldExpiration, model)
	validTo, expires := x.take(fieldValidTo, strictjson.Number)
	if expires != (model == materialExpires) {
		x.reject(wire.Invalid(fieldValidTo, "it must be given if and only if ExpirationModel is "+materialExpires+
			", which is the default"))
	}
	if expires {
		// The action rejects these bounds as in the past and too late. It would take 0 for "never".
		const earliest, latest = 1, 1 << 40
		seconds, _ := strconv.ParseFloat(validTo, 64) // a number out of range becomes infinite
		x.setFrom(fieldValidTo, "KeyMaterialExpireUnix", strconv.FormatInt(int64(min(max(seconds, earliest), latest)), 10))
	}
}

// respondImportedMaterial names a key and the material that it has or had.
func respondImportedMaterial(x *Exchange, native object, out *wire.Response) {
	respondKeyID(x, native, out)
	if k := x.call.LastKey(); !k.ImportVersion.IsZero() {
		x.writeMaterialID(out, fieldMaterialID, k, k.ImportVersion)
	}
}
