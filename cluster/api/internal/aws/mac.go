package aws

import (
	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/crypto/strictjson"
)

const (
	fieldMAC          = "Mac"
	fieldMACAlgorithm = "MacAlgorithm"
)

func translateGenerateMAC(x *Exchange) {
	x.keyPrefix = x.passKey(fieldKeyID, actions.ParamKeyID)
	x.pass(fieldDryRun, strictjson.Boolean)
	x.passBlob(fieldMessage, fieldMessage)
	x.algorithm = x.takeRequired(fieldMACAlgorithm, strictjson.String)
	x.setFrom(fieldMACAlgorithm, "Algorithm", x.nativeName(macAlgorithms, fieldMACAlgorithm, x.algorithm))
}

func respondGenerateMAC(x *Exchange, native object, out *wire.Response) {
	respondKeyID(x, native, out)
	out.Text(fieldMAC, native.text(fieldMAC))
	out.Text(fieldMACAlgorithm, x.algorithm)
}

func translateVerifyMAC(x *Exchange) {
	translateGenerateMAC(x)
	x.passBlob(fieldMAC, fieldMAC)
}

// respondVerifyMAC reports an invalid MAC as an error, as AWS does. The action has succeeded all the same.
func respondVerifyMAC(x *Exchange, native object, out *wire.Response) {
	if native.text("Valid") != "true" {
		x.writeError(typeWrongMAC, "The MAC is not valid for this message and this key.")
		return
	}
	respondKeyID(x, native, out)
	out.Bool("MacValid", true)
	out.Text(fieldMACAlgorithm, x.algorithm)
}
