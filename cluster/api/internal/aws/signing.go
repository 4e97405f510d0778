package aws

import (
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/crypto/strictjson"
)

const (
	fieldSigningAlgorithm = "SigningAlgorithm"
	fieldMessage          = "Message"
	fieldMessageType      = "MessageType"
)

// The values of MessageType.
const (
	messageRaw     = "RAW"
	messageDigest  = "DIGEST"
	messagePreHash = "PRE_HASH"    // the SHA-512 of the message, only for Ed25519ph
	messageMu      = "EXTERNAL_MU" // mu of FIPS 204, only for ML-DSA
)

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

func translateSign(x *Exchange) { x.passSigningFields() }

// passSigningFields translates the fields that Sign and Verify share, and returns the type of the message.
func (x *Exchange) passSigningFields() (messageType string) {
	translatePublicKey(x)
	x.pass(fieldDryRun, strictjson.Boolean)
	x.algorithm = x.takeRequired(fieldSigningAlgorithm, strictjson.String)
	scheme := crypto.SignatureScheme(x.nativeName(signingAlgorithms, fieldSigningAlgorithm, x.algorithm))
	if scheme == "" {
		return ""
	}
	messageType = x.nativeName(messageTypes, fieldMessageType, x.takeOr(fieldMessageType, strictjson.String, messageRaw))
	x.passMessage(scheme, messageType)
	if messageType == messageMu {
		scheme = scheme.MuScheme()
	}
	x.setFrom(fieldSigningAlgorithm, "Algorithm", string(scheme))
	return messageType
}

// passMessage sets the input of a signature scheme. The request has the message either raw or already hashed.
func (x *Exchange) passMessage(s crypto.SignatureScheme, messageType string) {
	text, message := x.takeBlob(fieldMessage)
	isPreHash := messageType == messagePreHash
	isDigest := messageType == messageDigest || isPreHash
	isMu := messageType == messageMu
	switch {
	case s.SignsMessage() && isDigest, s != crypto.Ed25519ph && isPreHash, s.MuScheme() == "" && isMu:
		x.reject(wire.InvalidQuoting(fieldMessageType, x.algorithm+" does not take the type "+messageType,
			"the signing algorithm does not take this type"))
	case isMu && len(message) != s.MuScheme().DigestBytes():
		x.reject(wire.Invalid(fieldMessage, fmt.Sprintf("mu has %d bytes", s.MuScheme().DigestBytes())))
	case isMu:
		x.setFrom(fieldMessage, "Digest", text)
	case isDigest && len(message) != s.DigestBytes():
		x.reject(wire.InvalidQuoting(fieldMessage, fmt.Sprintf("a %v digest has %d bytes", s.Hash(), s.DigestBytes()),
			"its length is not that of the algorithm's digest"))
	case len(message) > protocol.MaxMessageBytes:
		advice := "send its digest"
		if s.MuScheme() != "" {
			advice = "sign its mu, with the type " + messageMu + ", and verify with the public key"
		}
		x.reject(wire.Invalid(fieldMessage, "it is longer than "+actions.Decimal(protocol.MaxMessageBytes)+
			" bytes; "+advice))
	case s.SignsMessage():
		x.set(fieldMessage, text)
	case isPreHash, isDigest && s != crypto.Ed25519ph: // for that scheme, AWS hashes a DIGEST again
		x.setFrom(fieldMessage, "Digest", text)
	default:
		h := s.Hash().New()
		h.Write(message)
		x.setFrom(fieldMessage, "Digest", base64.StdEncoding.EncodeToString(h.Sum(nil)))
	}
}

func respondSign(x *Exchange, native object, out *wire.Response) {
	respondKeyID(x, native, out)
	out.Text("Signature", native.text("Value"))
	out.Text(fieldSigningAlgorithm, x.algorithm)
}

func translateVerify(x *Exchange) {
	if x.passSigningFields() == messageMu {
		const reason = "send the message as RAW, or verify with the public key"
		x.reject(errUnsupported(fieldMessageType+" "+messageMu, reason).WithCause(fieldMessageType, reason))
	}
	x.passBlob("Signature", "Value")
}

// respondVerify reports an invalid signature as an error, as AWS does. The action has succeeded all the same.
func respondVerify(x *Exchange, native object, out *wire.Response) {
	if native.text("Value") != "true" {
		x.writeError(typeWrongSignature,
			"The signature is not valid for this message, this algorithm and the first version of this key.")
		return
	}
	respondKeyID(x, native, out)
	out.Bool("SignatureValid", true)
	out.Text(fieldSigningAlgorithm, x.algorithm)
}
