package actions

import (
	"context"

	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
)

// These parameters identify an asymmetric source key, which needs all three.
const (
	paramSourceKey       = "SourceKeyId"
	paramSourceVersion   = "SourceKeyVersionId"
	paramSourceAlgorithm = "SourceEncryptionAlgorithm"
)

func handleReEncrypt(ctx context.Context, c *Call) (err error) {
	w := c.crypto
	w.context, err = c.parseEncryptionContext(contextOfDestination)
	if err != nil {
		return err
	}
	w.sourceContext, err = c.parseEncryptionContext(contextOfSource)
	if err != nil {
		return err
	}
	if c.Params.Value(paramSourceVersion) != "" || c.Params.Value(paramSourceAlgorithm) != "" {
		return w.reEncryptFromPair(ctx)
	}
	w.blob, err = c.readBlob()
	if err != nil {
		return err
	}
	return w.runOnView(ctx, reEncrypt)
}

// reEncrypt decrypts a symmetric ciphertext and encrypts the plaintext under the destination key, on one view.
func reEncrypt(w *cryptoCall, v *store.View) error {
	from := w.Action.Permissions[0]
	to := w.Action.Permissions[1]
	source, x, err := w.findDecryptionKey(v, from)
	if err != nil {
		return err
	}
	if err := w.checkSource(v, source, from); err != nil {
		return err
	}
	destination, err := w.findSymmetricKey(v, "DestinationKeyId", to)
	if err != nil {
		return err
	}
	if !w.isDryRun() {
		w.plaintext, err = w.decryptBlob(x, w.sourceContext)
		if err != nil {
			return err
		}
		defer clear(w.plaintext)
		w.isText = w.blob.Text
	}
	return w.encryptAndRespond(v, destination)
}

// checkSource checks that SourceKeyId, if it was sent, names the key in the blob's header.
func (w *cryptoCall) checkSource(v *store.View, source *store.Key, permission protocol.Permission) error {
	if w.Params.Value(paramSourceKey) == "" {
		return nil
	}
	named, err := w.findKey(v, paramSourceKey, permission)
	if err != nil {
		return err
	}
	if named.ID != source.ID {
		return wire.Invalid(paramSourceKey, "the blob was sealed under another key")
	}
	return nil
}

// reEncryptFromPair re-encrypts a ciphertext that was encrypted with the public half of one of this region's keys.
// Another region's ExportDataKey produces such ciphertexts.
func (w *cryptoCall) reEncryptFromPair(ctx context.Context) error {
	for _, name := range []string{paramSourceKey, paramSourceVersion, paramSourceAlgorithm} {
		if w.Params.Value(name) == "" {
			return wire.Missing(name)
		}
	}
	if !w.sourceContext.Empty() {
		return wire.Invalid("SourceEncryptionContext", "what an asymmetric key encrypted has none")
	}
	ciphertext, err := w.readBase64(paramBlob)
	if err != nil {
		return errNotDecrypted()
	}
	scheme := crypto.EncryptionScheme(w.Params.Value(paramSourceAlgorithm))
	p, err := w.findSourcePair(ctx, scheme, ciphertext)
	if err != nil {
		return err
	}
	if w.isDryRun() {
		return errDryRun()
	}
	var plaintext crypto.Secret
	defer func() { plaintext.Wipe() }()
	err = w.runQueued(ctx, w.service.asymmetric, w.Owner(), func() (err error) {
		plaintext, err = p.decrypt(scheme, ciphertext)
		return err
	})
	if err != nil {
		return err
	}
	if len(plaintext) > crypto.MaxBlobBytes-crypto.BlobBytes(w.service.cfg.RegionID, 0) {
		return errNotDecrypted()
	}
	w.plaintext = plaintext
	return w.runOnView(ctx, func(w *cryptoCall, v *store.View) error {
		if err := p.recheckKey(v, w.Action.Permissions[0]); err != nil {
			return err
		}
		destination, err := w.findSymmetricKey(v, "DestinationKeyId", w.Action.Permissions[1])
		if err != nil {
			return err
		}
		return w.encryptAndRespond(v, destination)
	})
}

// findSourcePair finds the source key pair. It checks both keys and the ciphertext's length before the expensive
// decryption.
func (w *cryptoCall) findSourcePair(ctx context.Context, scheme crypto.EncryptionScheme, ciphertext []byte) (p *pairCall, err error) {
	err = w.runOnView(ctx, func(w *cryptoCall, v *store.View) (err error) {
		p, err = w.findPair(v, paramSourceKey, paramSourceVersion, w.Action.Permissions[0])
		if err != nil {
			return err
		}
		if p.key.Usage != usageEncrypt {
			return w.errUnsupported("key " + p.key.ID.String() + " is for " + p.key.Usage)
		}
		if err := p.checkCiphertext(paramSourceAlgorithm, scheme, ciphertext); err != nil {
			return err
		}
		_, err = w.findSymmetricKey(v, "DestinationKeyId", w.Action.Permissions[1])
		return err
	})
	return p, err
}
