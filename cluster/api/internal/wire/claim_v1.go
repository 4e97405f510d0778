package wire

import (
	"crypto/fips140"
	"unicode/utf8"

	"meridian/cluster/protocol"
)

const (
	methodSHA1   = "HMAC-SHA1"
	methodSHA256 = "HMAC-SHA256"

	// MaxNonceBytes limits the length of a signature nonce.
	MaxNonceBytes = 128
)

// readClaimV1 fills x.Claim from the parameters of a V1 request and checks that the claim is complete.
func (x *Request) readClaimV1() *Error {
	p := x.Params
	c := &x.Claim
	c.Action = p.Value("Action")
	c.Version = p.Value("Version")
	c.AccessKeyID = p.Value("AccessKeyId")
	c.Nonce = p.Value("SignatureNonce")
	c.Timestamp = p.Value("Timestamp")
	c.Signature = p.Value("Signature")
	c.SessionToken = p.Value("SecurityToken")
	method := p.Value("SignatureMethod")
	version := p.Value("SignatureVersion")
	err := checkComplete([]claimPart{
		{"Action", c.Action},
		{"Version", c.Version},
		{"AccessKeyId", c.AccessKeyID},
		{"SignatureMethod", method},
		{"SignatureVersion", version},
		{"SignatureNonce", c.Nonce},
		{"Timestamp", c.Timestamp},
		{"Signature", c.Signature},
	})
	if err != nil {
		return err
	}
	c.SHA1 = method == methodSHA1
	switch {
	case c.SHA1 && fips140.Enforced(), !c.SHA1 && method != methodSHA256:
		return errSignatureMethod(method)
	case version != "1.0":
		return Invalid("SignatureVersion", "it must be 1.0")
	case p.Value("SignatureType") != "":
		return Invalid("SignatureType", "it must be empty")
	}
	return validateNonce("SignatureNonce", c.Nonce)
}

// errSignatureMethod returns the error for an unsupported signature method. The error lists the supported methods.
func errSignatureMethod(method string) *Error {
	served := "ACS3-HMAC-SHA256 (V3), HMAC-SHA256 and HMAC-SHA1 (V1)"
	if fips140.Enforced() {
		served = "ACS3-HMAC-SHA256 (V3) and HMAC-SHA256 (V1)"
	}
	return NewError(protocol.CodeInvalidSignatureMethod, Truncate(method), served)
}

// validateNonce rejects a nonce that is too long or is not UTF-8. name is the parameter or header that carried it.
func validateNonce(name, nonce string) *Error {
	if len(nonce) > MaxNonceBytes {
		return Invalid(name, "it is longer than 128 bytes")
	}
	if !utf8.ValidString(nonce) {
		return Invalid(name, "it is not UTF-8")
	}
	return nil
}
