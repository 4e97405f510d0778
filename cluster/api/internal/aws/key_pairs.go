package aws

import (
	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/crypto/strictjson"
)

const (
	fieldPublicKey          = "PublicKey"
	fieldPairSpec           = "KeyPairSpec"
	fieldAgreementAlgorithm = "KeyAgreementAlgorithm"
)

func translateDataKeyPair(x *Exchange) {
	x.keyPrefix = x.passKey(fieldKeyID, actions.ParamKeyID)
	x.passContext(fieldContext)
	x.pass(fieldDryRun, strictjson.Boolean)
	x.algorithm = x.takeRequired(fieldPairSpec, strictjson.String)
	x.set(fieldPairSpec, x.nativeName(pairSpecs, fieldPairSpec, x.algorithm))
}

func respondDataKeyPair(x *Exchange, native object, out *wire.Response) {
	respondKeyID(x, native, out)
	out.Text(fieldPairSpec, x.algorithm)
	x.writeCurrentMaterialID(out, fieldMaterialID)
	out.Text(fieldPublicKey, native.text(fieldPublicKey))
	out.Text("PrivateKeyCiphertextBlob", native.text(fieldCiphertext))
	if plaintext := native.text(fieldPlaintext); plaintext != "" {
		out.Text("PrivateKeyPlaintext", plaintext)
	}
}

func translateSharedSecret(x *Exchange) {
	translatePublicKey(x)
	x.pass(fieldDryRun, strictjson.Boolean)
	x.passBlob(fieldPublicKey, fieldPublicKey)
	x.algorithm = x.takeRequired(fieldAgreementAlgorithm, strictjson.String)
	x.nativeName(agreementAlgorithms, fieldAgreementAlgorithm, x.algorithm) // there is only one
}

func respondSharedSecret(x *Exchange, native object, out *wire.Response) {
	respondKeyID(x, native, out)
	out.Text("SharedSecret", native.text("SharedSecret"))
	out.Text(fieldAgreementAlgorithm, x.algorithm)
	out.Text("KeyOrigin", origins.awsName(x.call.LastKey().Origin))
}
