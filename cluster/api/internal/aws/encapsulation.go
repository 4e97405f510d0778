package aws

import (
	"meridian/cluster/api/internal/wire"
	"meridian/crypto/strictjson"
)

const (
	fieldEncapsulationAlgorithm = "EncapsulationAlgorithm"
	fieldEncapsulation          = "SharedSecretCiphertextBlob"
)

func translateEncapsulate(x *Exchange) {
	translatePublicKey(x)
	x.pass(fieldDryRun, strictjson.Boolean)
	x.algorithm = x.takeRequired(fieldEncapsulationAlgorithm, strictjson.String)
	x.nativeName(encapsulationAlgorithms, fieldEncapsulationAlgorithm, x.algorithm) // there is only one
}

func respondEncapsulate(x *Exchange, native object, out *wire.Response) {
	respondDecapsulate(x, native, out)
	out.Text(fieldEncapsulation, native.text(fieldCiphertext))
}

func translateDecapsulate(x *Exchange) {
	translateEncapsulate(x)
	x.passBlob(fieldEncapsulation, fieldCiphertext)
}

func respondDecapsulate(x *Exchange, native object, out *wire.Response) {
	respondKeyID(x, native, out)
	out.Text("SharedSecret", native.text("SharedSecret"))
	out.Text(fieldEncapsulationAlgorithm, x.algorithm)
}
