package actions

import (
	"errors"

	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
)

// paramBlob is the parameter with the ciphertext of Decrypt and ReEncrypt.
const paramBlob = "CiphertextBlob"

// errBlob is the one answer to a blob that does not open: damaged, sealed in another context, or none of ours. A caller
// who could tell these apart would learn something about what is inside.
func errBlob() *wire.Error {
	return errBlobBecause("it is damaged, its encryption context is another, or it is not one of ours")
}

// errBlobBecause is for a reason that the blob's header shows, and that says nothing about its plaintext.
func errBlobBecause(reason string) *wire.Error {
	e := wire.Invalid(paramBlob, "")
	e.Details.Reason = protocol.ReasonInvalidCiphertext
	e.Message = "CiphertextBlob does not open: " + reason + "."
	return e
}

// errMissingVersion is for a caller who may use the blob's key.
func errMissingVersion(blob *crypto.Blob) *wire.Error {
	return errBlobBecause("it needs version " + blob.VersionID.String() + " of key " + blob.KeyID.String() + ", which this region does not have. " +
		"The ciphertext is damaged, or the region was restored from a backup that is older than the version")
}

// readBlob decodes the blob of a request and takes it apart. It points into the scratch space of the request.
func (c *Call) readBlob() (crypto.Blob, error) {
	text := c.Params.Value(paramBlob)
	n := decodedLen(text)
	if int64(n) > blobParam.Max {
		return crypto.Blob{}, errBlob()
	}
	if n < 0 {
		return crypto.Blob{}, wire.Invalid(paramBlob, errBase64)
	}
	raw, ok := decodeBase64(c.Scratch(n), text)
	if !ok {
		return crypto.Blob{}, wire.Invalid(paramBlob, errBase64)
	}
	blob, err := crypto.ParseBlob(raw)
	if err != nil && crypto.IsBase64OfBlob(raw) {
		return crypto.Blob{}, errBlobBecause("it is Base64-encoded twice. Send the CiphertextBlob of the response as it is")
	}
	if err != nil {
		return crypto.Blob{}, errBlob()
	}
	if err := c.ownBlob(&blob); err != nil {
		return crypto.Blob{}, err
	}
	return blob, nil
}

// ownBlob refuses a blob of another region, and says where it belongs.
func (c *Call) ownBlob(blob *crypto.Blob) error {
	own := c.service.cfg.RegionID
	if blob.Region == own {
		return nil
	}
	e := c.errWrongRegion(paramBlob, blob.Region)
	e.Message = "This blob was sealed in " + blob.Region + " by key " + blob.KeyID.String() + " version " + blob.VersionID.String() +
		". This region, " + own + ", can't open it. Ask that region, or move the ciphertext: meridian reencrypt KEY --to-region " + own
	return e
}

// openingKey finds the key that a blob names, judges permission and state, and returns the cipher of its version. The
// record decides which algorithm opens it, never the blob.
func (w *cryptoCall) openingKey(v *store.View, need protocol.Permission) (*store.Key, crypto.Cipher, error) {
	k, err := w.keyByID(v, w.blob.KeyID, need.Action)
	if err != nil {
		return nil, nil, err
	}
	if err := w.checkKey(k); err != nil {
		return nil, nil, err
	}
	version, err := v.Version(k.ID, w.blob.VersionID)
	if errors.Is(err, store.ErrVersionNotFound) {
		return nil, nil, errMissingVersion(&w.blob)
	}
	if err != nil {
		return nil, nil, err
	}
	if version.Algorithm != w.blob.Algorithm {
		return nil, nil, errBlob()
	}
	w.Record.Used(k.ID, version.ID)
	x, err := w.service.cfg.Backend.Cipher(v, k, version.ID)
	return k, x, err
}

// open opens the blob of the request in context into scratch space.
func (w *cryptoCall) open(x crypto.Cipher, context givenContext) ([]byte, error) {
	plaintext, err := w.blob.Open(w.Scratch(w.blob.PlaintextBytes()), x, context.Context)
	if err != nil && context.asNames != nil {
		plaintext, err = w.blob.Open(w.Scratch(w.blob.PlaintextBytes()), x, *context.asNames)
	}
	if err != nil {
		return nil, errBlob()
	}
	return plaintext, nil
}
