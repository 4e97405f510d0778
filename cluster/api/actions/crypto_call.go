package actions

import (
	"context"

	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
)

// cryptoCall holds the inputs of a cryptographic action, which the handler parses before it reads the state. The struct
// and the function passed to the backend are reused with their Call, so a request allocates neither.
//
// A handler keeps its inputs here and not in local variables, because a closure that captures variables would allocate.
type cryptoCall struct {
	*Call
	work          func(*cryptoCall, *store.View) error
	context       requestContext // of the blob that is created or decrypted
	sourceContext requestContext // ReEncrypt only: of the blob that is decrypted
	blob          crypto.Blob    // the blob to decrypt
	plaintext     []byte         // the bytes to encrypt, in scratch space
	isText        bool           // the plaintext was sent as text and not as Base64
	onView        func(*store.View) error
}

func newCryptoCall(c *Call) *cryptoCall {
	w := &cryptoCall{Call: c}
	w.onView = func(v *store.View) error {
		// If the view turns out to be stale when the work is done, all of the work is repeated on a newer one.
		w.Response.Reset()
		w.Index = v.Index()
		w.Denial = nil
		w.Record.Keys = w.Record.Keys[:0]
		return w.work(w, v)
	}
	return w
}

// runOnView runs work on a view of the state. It runs work again, with an empty response, if the view was stale.
func (w *cryptoCall) runOnView(ctx context.Context, work func(*cryptoCall, *store.View) error) error {
	w.work = work
	return w.service.cfg.Backend.ReadWith(ctx, w.ReadOptions, w.onView)
}

// checkSymmetricKey rejects a key that the symmetric actions cannot use because of its state or its spec.
func (w *cryptoCall) checkSymmetricKey(k *store.Key) error {
	if err := w.checkState(k); err != nil {
		return err
	}
	switch {
	case !isSymmetric(k):
		return w.errUnsupported("key " + k.ID.String() + " is of spec " + k.Spec)
	case k.Spec == specSM4 && crypto.AlgorithmXSM4GCM.Available() != nil:
		return w.errUnsupported("keys of spec " + k.Spec + " are not served in FIPS-only mode")
	}
	return nil
}

// findSymmetricKey finds the symmetric key that a parameter names, and checks the permission and the key's state.
func (w *cryptoCall) findSymmetricKey(v *store.View, param string, permission protocol.Permission) (*store.Key, error) {
	k, err := w.findKey(v, param, permission)
	if err != nil {
		return nil, err
	}
	return k, w.checkSymmetricKey(k)
}

// encryptAndRespond encrypts w.Plaintext under the key's primary version, with that version's stored algorithm, and
// writes the response. A dry run stops before encrypting.
func (w *cryptoCall) encryptAndRespond(v *store.View, k *store.Key) error {
	version, err := v.Version(k.ID, k.PrimaryVersion)
	if err != nil {
		return err
	}
	x, err := w.service.cfg.Backend.Cipher(v, k, k.PrimaryVersion)
	if err != nil {
		return err
	}
	if w.isDryRun() {
		return errDryRun()
	}
	region := w.service.cfg.RegionID
	header := crypto.Header{Algorithm: version.Algorithm, Region: region, KeyID: k.ID, VersionID: k.PrimaryVersion, Text: w.isText}
	buffer := w.Scratch(crypto.BlobBytes(region, len(w.plaintext)))
	blob, err := crypto.SealBlob(buffer, x, header, w.context.forEncryption(v), w.plaintext)
	if err != nil {
		return err
	}
	w.writeKeyVersion(k.ID, k.PrimaryVersion)
	w.Response.Base64("CiphertextBlob", blob)
	return nil
}

// writeKeyVersion writes the key and version that were used to the response and to the audit record.
func (c *Call) writeKeyVersion(id crypto.KeyID, version crypto.VersionID) {
	c.Record.Used(id, version)
	text := id.AppendTo(c.Scratch(keyIDChars))
	c.Response.Text("KeyId", wire.StringOf(text))
	text = version.AppendTo(text[:0])
	c.Response.Text("KeyVersionId", wire.StringOf(text))
}
