package aws

import (
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/crypto/strictjson"
)

// maxMessageBytes limits a message that the server hashes, as at AWS.
const maxMessageBytes = 4096

const fieldSigningAlgorithm = "SigningAlgorithm"

func translatePublicKey(x *Exchange) {
	x.keyPrefix = x.passKey(fieldKeyID, actions.ParamKeyID)
	x.set(actions.ParamKeyVersionID, actions.FirstVersionPlaceholder)
}

func respondPublicKey(x *Exchange, native object, out *wire.Response) {
	block, _ := pem.Decode(wire.UnsafeBytes(native.text("PublicKey")))
	if block == nil {
		x.reject(x.call.Failure(errors.New("aws: the public key is not PEM")))
		return
	}
	respondKeyID(x, native, out)
	out.Base64("PublicKey", block.Bytes)
	writeKeyType(x.call.LastKey(), out)
}

func translateSign(x *Exchange) {
	translatePublicKey(x)
	x.pass(fieldDryRun, strictjson.Boolean)
	x.algorithm = x.takeRequired(fieldSigningAlgorithm, strictjson.String)
	scheme := x.nativeName(signingAlgorithms, fieldSigningAlgorithm, x.algorithm)
	x.set("Algorithm", scheme)
	x.set("Digest", base64.StdEncoding.EncodeToString(x.takeDigest(crypto.SignatureScheme(scheme))))
}

// takeDigest returns the scheme's digest of the message, which the request contains either raw or already hashed.
func (x *Exchange) takeDigest(s crypto.SignatureScheme) []byte {
	const field = "Message"
	_, message := x.takeBlob(field)
	switch messageType := x.takeOr("MessageType", strictjson.String, "RAW"); {
	case s == "": // the algorithm has been rejected
		return nil
	case messageType == "DIGEST" && len(message) != s.DigestBytes():
		x.reject(wire.Invalid(field, fmt.Sprintf("a %v digest has %d bytes", s.Hash(), s.DigestBytes())))
	case messageType == "DIGEST":
		return message
	case messageType != "RAW":
		x.reject(errUnsupported("MessageType "+wire.Truncate(messageType), "it must be RAW or DIGEST"))
	case len(message) > maxMessageBytes:
		x.reject(wire.Invalid(field, "it is longer than "+actions.Decimal(maxMessageBytes)+" bytes; send its digest"))
	}
	h := s.Hash().New()
	h.Write(message)
	return h.Sum(nil)
}

func respondSign(x *Exchange, native object, out *wire.Response) {
	respondKeyID(x, native, out)
	out.Text("Signature", native.text("Value"))
	out.Text(fieldSigningAlgorithm, x.algorithm)
}

func translateVerify(x *Exchange) {
	translateSign(x)
	x.passBlob("Signature", "Value")
}

// respondVerify reports an invalid signature as an error, as AWS does. The action has succeeded all the same.
func respondVerify(x *Exchange, native object, out *wire.Response) {
	if native.text("Value") != "true" {
		x.writeError("KMSInvalidSignatureException",
			"The signature is not valid for this message, this algorithm and the first version of this key.")
		return
	}
	respondKeyID(x, native, out)
	out.Bool("SignatureValid", true)
	out.Text(fieldSigningAlgorithm, x.algorithm)
}
