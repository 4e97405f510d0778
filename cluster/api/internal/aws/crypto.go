package aws

import (
	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto/strictjson"
)

const (
	fieldKeyID      = "KeyId"
	fieldPlaintext  = "Plaintext"
	fieldCiphertext = "CiphertextBlob"
	fieldContext    = "EncryptionContext"
	fieldAlgorithm  = "EncryptionAlgorithm"
	fieldDryRun     = "DryRun"

	fieldDestinationAlgorithm = "DestinationEncryptionAlgorithm"
)

// takeEncryptionAlgorithm returns the algorithm in a field by its AWS name and by Meridian's.
func (x *Exchange) takeEncryptionAlgorithm(field string) (aws, native string) {
	aws = x.takeOr(field, strictjson.String, symmetricDefault)
	return aws, x.nativeName(encryptionAlgorithms, field, aws)
}

// translateCipher handles the fields that Encrypt and Decrypt share. The algorithm decides whether the request runs as
// asymmetricAction instead.
func (x *Exchange) translateCipher(asymmetricAction string) {
	var scheme string
	x.algorithm, scheme = x.takeEncryptionAlgorithm(fieldAlgorithm)
	x.pass(fieldDryRun, strictjson.Boolean)
	if x.algorithm == symmetricDefault {
		x.passContext(fieldContext)
		return
	}
	x.runAs(protocol.KMSVersion, asymmetricAction)
	x.setFrom(fieldAlgorithm, "Algorithm", scheme)
	x.set(actions.ParamKeyVersionID, actions.FirstVersionPlaceholder)
	context := x.takeOr(fieldContext, strictjson.Object, "{}")
	if !isEmpty(strictjson.Field{Kind: strictjson.Object, Value: wire.UnsafeBytes(context)}) {
		x.reject(wire.InvalidQuoting(fieldContext, x.algorithm+" cannot bind an encryption context",
			"this algorithm cannot bind an encryption context"))
	}
}

func translateEncrypt(x *Exchange) {
	x.keyPrefix = x.passKey(fieldKeyID, actions.ParamKeyID)
	x.passBlob(fieldPlaintext, fieldPlaintext)
	x.translateCipher(protocol.ActionAsymmetricEncrypt)
}

func respondEncrypt(x *Exchange, native object, out *wire.Response) {
	respondKeyID(x, native, out)
	out.Text(fieldCiphertext, native.text(fieldCiphertext))
	out.Text(fieldAlgorithm, x.algorithm)
}

// passCiphertext copies the ciphertext of a Decrypt or ReEncrypt to the native request, with the optional key in
// keyField. It returns the prefix for that key's ARN. If the request names no key, it also returns the ciphertext, whose
// header then identifies the key. It reads the field DryRun, so call it before that field is consumed.
func (x *Exchange) passCiphertext(keyField string) (prefix arnPrefix, blobWithoutKey []byte) {
	prefix, hasKey := x.passOptionalKey(keyField, keyField)
	ignoresCiphertext := x.takeIgnoreCiphertext()
	isDryRun := x.input.text(fieldDryRun) == "true"
	if ignoresCiphertext && isDryRun {
		x.skipCiphertext()
		if !hasKey { // nothing else identifies the key
			x.reject(wire.Missing(keyField))
		}
		return prefix, nil
	}
	ciphertext := x.passBlob(fieldCiphertext, fieldCiphertext)
	if hasKey {
		return prefix, nil
	}
	return prefix, ciphertext
}

// skipCiphertext discards the request's ciphertext, if any, so that a dry run checks only the key and the permission.
func (x *Exchange) skipCiphertext() {
	x.take(fieldCiphertext, strictjson.String)
	x.call.Conventions.IgnoresCiphertext = true
	x.call.Conventions.DryRunsVerify = false
	x.call.Conventions.CheckedParams = []string{fieldCiphertext}
}

// takeIgnoreCiphertext reports whether DryRunModifiers has the only modifier that exists.
func (x *Exchange) takeIgnoreCiphertext() bool {
	const field = "DryRunModifiers"
	modifiers := takeList[string](x, field)
	for _, modifier := range modifiers {
		x.nativeName(sharedNames("IGNORE_CIPHERTEXT"), field, modifier)
	}
	return len(modifiers) > 0
}

func translateDecrypt(x *Exchange) {
	prefix, blobWithoutKey := x.passCiphertext(fieldKeyID)
	x.keyPrefix = prefix
	x.translateCipher(protocol.ActionAsymmetricDecrypt)
	if x.algorithm == symmetricDefault {
		x.unnamedBlob = blobWithoutKey
	}
}

func respondDecrypt(x *Exchange, native object, out *wire.Response) {
	respondKeyID(x, native, out)
	plaintext := native.text(fieldPlaintext)
	if x.call.Crypto.Blob.Text { // the other API returns a text as it was sent, and not as Base64
		out.Base64(fieldPlaintext, wire.UnsafeBytes(plaintext))
	} else {
		out.Text(fieldPlaintext, plaintext)
	}
	out.Text(fieldAlgorithm, x.algorithm)
	x.writeSourceMaterialID(out, fieldMaterialID)
}

func translateReEncrypt(x *Exchange) {
	x.keyPrefix = x.passKey("DestinationKeyId", "DestinationKeyId")
	x.sourcePrefix, _ = x.passCiphertext("SourceKeyId")
	x.passContext("SourceEncryptionContext")
	x.passContext("DestinationEncryptionContext")
	x.pass(fieldDryRun, strictjson.Boolean)
	var scheme string
	x.sourceAlgorithm, scheme = x.takeEncryptionAlgorithm(actions.ParamSourceAlgorithm)
	if x.sourceAlgorithm != symmetricDefault {
		x.set(actions.ParamSourceAlgorithm, scheme)
		x.set("SourceKeyVersionId", actions.FirstVersionPlaceholder)
	}
	_, algorithm := x.takeEncryptionAlgorithm(fieldDestinationAlgorithm)
	if algorithm != symmetricDefault {
		const reason = "the destination key must be symmetric"
		x.reject(errUnsupported(fieldDestinationAlgorithm+" "+algorithm, reason).WithCause(fieldDestinationAlgorithm, reason))
	}
}

func respondReEncrypt(x *Exchange, native object, out *wire.Response) {
	respondKeyID(x, native, out)
	out.Text("SourceKeyId", x.keyARN(x.sourcePrefix, x.call.FirstKey()))
	out.Text(fieldCiphertext, native.text(fieldCiphertext))
	out.Text(actions.ParamSourceAlgorithm, x.sourceAlgorithm)
	out.Text(fieldDestinationAlgorithm, symmetricDefault)
	x.writeSourceMaterialID(out, "SourceKeyMaterialId")
	x.writeCurrentMaterialID(out, "DestinationKeyMaterialId")
}

func translateDataKey(x *Exchange) {
	x.keyPrefix = x.passKey(fieldKeyID, actions.ParamKeyID)
	x.passContext(fieldContext)
	x.pass(fieldDryRun, strictjson.Boolean)
	hasSpec := x.pass("KeySpec", strictjson.String)
	hasLength := x.pass("NumberOfBytes", strictjson.Number)
	if hasSpec == hasLength {
		x.reject(wire.Invalid("KeySpec", "the request must have either KeySpec or NumberOfBytes"))
	}
}

func respondDataKey(x *Exchange, native object, out *wire.Response) {
	respondKeyID(x, native, out)
	out.Text(fieldCiphertext, native.text(fieldCiphertext))
	x.writeCurrentMaterialID(out, fieldMaterialID)
	plaintext := native.text(fieldPlaintext)
	if plaintext != "" {
		out.Text(fieldPlaintext, plaintext)
	}
}

func translateRandom(x *Exchange) { x.pass("NumberOfBytes", strictjson.Number) }

func respondRandom(_ *Exchange, native object, out *wire.Response) {
	out.Text(fieldPlaintext, native.text(fieldPlaintext))
}
