package auth

import (
	"cmp"
	"crypto/sha256"
	"hash"
	"strings"
	"sync"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
)

// MaxToldText bounds the text to sign that a wrong signature is answered with. SDKs compare it as a whole, so a longer one is not cut
// but left out, with the words before it.
const MaxToldText = 32 << 10

var signers = sync.Pool{New: func() any { return &signer{digest: sha256.New()} }}

// signedBy demands the signature of an identity that may use it. For none at all it takes the same steps.
func (v *Verifier) signedBy(x *wire.Request, id *access.Identity, now time.Time) error {
	e := signers.Get().(*signer)
	defer signers.Put(e)
	defer e.wipe()
	signed := e.verify(x, cmp.Or(id, v.root.Dummy()))
	if !signed && id != nil && id.Before != nil {
		id = id.Before
		signed = e.verify(x, id)
	}
	switch {
	case id == nil:
	case !signed:
		return e.errSignature(x)
	case x.V3 && !bodyFits(x):
		return e.errBody(x)
	case id.Active && id.MinSignature == access.V3 && !x.V3:
		return wire.NewError(protocol.CodeInvalidSignatureMethod, "of V1 with access key "+id.AccessKeyID, "those of V3")
	}
	return Usable(id, x.Claim.AccessKeyID, now)
}

// verify computes the MAC of the request under the secret of id and compares it with the one that was sent.
func (e *signer) verify(x *wire.Request, id *access.Identity) bool {
	kind := access.V1SHA256
	same := sameBase64
	switch {
	case x.V3:
		kind = access.V3SHA256
		same = sameHex
	case x.Claim.SHA1:
		kind = access.V1SHA1
	}
	mac := id.MAC(kind)
	defer mac.Release()
	e.writeText(x, mac)
	return same(mac.Sum(e.sum[:0]), x.Claim.Signature)
}

// writeText writes the text to sign into h, as begin takes it.
func (e *signer) writeText(x *wire.Request, h hash.Hash) {
	if !x.V3 {
		e.begin(h)
		e.writeV1(x)
		return
	}
	e.digest.Reset()
	e.begin(e.digest)
	e.writeCanonical(x)
	e.begin(h)
	e.writeV3()
}

// errSignature tells the text that verify put into the MAC: it goes to the caller and nowhere else.
func (e *signer) errSignature(x *wire.Request) *wire.Error {
	if e.written > MaxToldText {
		return errUntold("The signature does not fit the request. The text to sign is over 32 KiB and is not shown.",
			"Check the secret, then try a shorter request to compare the texts.")
	}
	e.writeText(x, nil)
	defer clear(e.text)
	return wire.NewError(protocol.CodeSignatureDoesNotMatch, wire.StringOf(e.text)) // at the end of the message: clients split it there
}

// errBody says that the body is not the one whose hash was signed. If the header is no hash of a body at all, the text
// to sign would lead nowhere and is left out.
func (e *signer) errBody(x *wire.Request) *wire.Error {
	if hash := x.Claim.BodyHash; len(hash) != len(emptyHash) || strings.EqualFold(hash, emptyHash) {
		return errUntold("The body does not fit x-acs-content-sha256, which must be the hex SHA-256 of its bytes.", "Hash the body as it is sent.")
	}
	err := e.errSignature(x)
	err.Message = "The body does not fit x-acs-content-sha256: it was changed after it was hashed. " + err.Message
	return err
}

func errUntold(message, recommend string) *wire.Error {
	err := wire.NewError(protocol.CodeSignatureDoesNotMatch)
	err.Message = message
	err.Recommend = recommend
	return err
}
