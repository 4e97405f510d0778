package auth

import (
	"cmp"
	"crypto/sha256"
	"hash"
	"strings"
	"sync"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
)

// MaxEchoedStringToSign limits the string to sign that a SignatureDoesNotMatch error includes. SDKs compare the whole
// string, so a longer one is omitted, together with the phrase that introduces it, rather than truncated.
const MaxEchoedStringToSign = 32 << 10

var signers = sync.Pool{New: func() any { return &signer{digest: sha256.New()} }}

// checkSignature checks that id signed the request with a scheme that it may use, that a V3 body matches its signed
// hash, and that the access key is usable. It also accepts the access key's previous secret, if id still has one. If id
// is nil, it computes a MAC with a dummy secret, so that an unknown access key takes the same steps as a known one.
func (v *Verifier) checkSignature(x *wire.Request, id *access.Identity, now time.Time) error {
	e := signers.Get().(*signer)
	defer signers.Put(e)
	defer e.wipe()
	signed := e.verify(x, cmp.Or(id, v.root.Dummy()))
	if !signed && id != nil && id.Previous != nil {
		id = id.Previous
		signed = e.verify(x, id)
	}
	switch {
	case id == nil:
	case !signed:
		return e.errSignature(x)
	case x.V3 && !bodyMatchesHash(x):
		return e.errBodyMismatch(x)
	case id.Active && id.MinSignature == protocol.SignatureV3 && x.V4:
		return errV4NotAllowed(id.AccessKeyID)
	case id.Active && id.MinSignature == protocol.SignatureV3 && !x.V3:
		return wire.NewError(protocol.CodeInvalidSignatureMethod,
			"V1 with access key "+id.AccessKeyID, "V3")
	}
	return CheckUsable(id, credentialOf(x), now)
}

// verify reports whether the request's signature equals its MAC under the secret of id.
func (e *signer) verify(x *wire.Request, id *access.Identity) bool {
	var mac *access.MAC
	equal := equalBase64
	switch {
	case x.V4:
		mac = id.ScopedMAC(x.Claim.Scope)
		equal = equalLowerHex
	case x.V3:
		mac = id.MAC(access.V3SHA256)
		equal = equalHex
	case x.Claim.SHA1:
		mac = id.MAC(access.V1SHA1)
	default:
		mac = id.MAC(access.V1SHA256)
	}
	defer mac.Release()
	e.writeStringToSign(x, mac)
	return equal(mac.Sum(e.sum[:0]), x.Claim.Signature)
}

// writeStringToSign writes the request's string to sign to h, or collects it in e.text if h is nil.
func (e *signer) writeStringToSign(x *wire.Request, h hash.Hash) {
	switch {
	case x.V4:
		e.digest.Reset()
		e.begin(e.digest)
		e.writeCanonicalV4(x)
		e.begin(h)
		e.writeV4(&x.Claim)
	case x.V3:
		e.digest.Reset()
		e.begin(e.digest)
		e.writeCanonical(x)
		e.begin(h)
		e.writeV3()
	default:
		e.begin(h)
		e.writeV1(x)
	}
}

// errSignature returns SignatureDoesNotMatch with the string that verify has just signed. That string may contain a
// plaintext, so the error must go only to the client.
func (e *signer) errSignature(x *wire.Request) *wire.Error {
	if x.V4 {
		return errWithoutStringToSign(
			"The signature does not match the request: the secret is wrong, or the request was changed.",
			"Check the secret access key, and that no proxy changes the Host header or the body.")
	}
	if e.written > MaxEchoedStringToSign {
		return errWithoutStringToSign(
			"The signature does not match the request: check the secret. The string to sign is over 32 KiB and is not shown.",
			"Check the secret, then try a shorter request to compare the strings to sign.")
	}
	e.writeStringToSign(x, nil)
	defer clear(e.text)
	// The string must be the end of the message, because clients split the message there.
	return wire.NewError(protocol.CodeSignatureDoesNotMatch, wire.UnsafeString(e.text))
}

// errBodyMismatch returns the error for a V3 body that does not match its signed hash. If the header is malformed or is
// the hash of an empty body, the string to sign would not help and is omitted.
func (e *signer) errBodyMismatch(x *wire.Request) *wire.Error {
	if hash := x.Claim.BodyHash; len(hash) != len(emptyHash) || strings.EqualFold(hash, emptyHash) {
		return errWithoutStringToSign(
			"The body does not match x-acs-content-sha256: that header must be the hex SHA-256 of the body.",
			"Hash the body exactly as it is sent.")
	}
	err := e.errSignature(x)
	err.Message = "The body does not match x-acs-content-sha256: it was changed after it was hashed. " + err.Message
	return err
}

// errWithoutStringToSign returns SignatureDoesNotMatch with a custom message instead of the string to sign. The message
// must contain a colon, or the classic Python SDK fails with an IndexError.
func errWithoutStringToSign(message, recommend string) *wire.Error {
	err := wire.NewError(protocol.CodeSignatureDoesNotMatch)
	err.Message = message
	err.Recommend = recommend
	return err
}
