package actions

import (
	"context"
	"crypto/rand"

	"meridian/store"
)

func handleExportDataKey(ctx context.Context, c *Call) (err error) {
	w := c.crypto
	w.blob, err = c.readBlob()
	if err != nil {
		return err
	}
	w.context, err = c.parseEncryptionContext(contextOfBlob)
	if err != nil {
		return err
	}
	target, err := c.parseExportTarget()
	if err != nil {
		return err
	}
	return w.runOnView(ctx, func(w *cryptoCall, v *store.View) error {
		k, x, err := w.findDecryptionKey(v, w.Action.Permissions[0])
		if err != nil {
			return err
		}
		if err := w.checkExportAllowed(v, target); err != nil {
			return err
		}
		if w.blob.Text {
			return w.errUnsupported(reasonTextBlob)
		}
		// The plaintext's length is no secret to a caller that may export the plaintext.
		if err := target.checkLength(paramPublicKey, w.blob.PlaintextBytes()); err != nil {
			return err
		}
		if w.isDryRun() {
			return errDryRun()
		}
		plaintext, err := w.decryptBlob(x, w.context)
		if err != nil {
			return err
		}
		defer clear(plaintext)
		w.writeKeyVersion(k.ID, w.blob.VersionID)
		return w.writeExportedDataKey(target, plaintext)
	})
}

// reasonTextBlob explains why a text blob is not exported: the recipient could not tell that it is text and not a data
// key.
const reasonTextBlob = "the blob holds a text, which only Decrypt gives back, and no data key"

func handleGenerateAndExportDataKey(ctx context.Context, c *Call) (err error) {
	w := c.crypto
	w.context, err = c.parseEncryptionContext(contextOfBlob)
	if err != nil {
		return err
	}
	target, err := c.parseExportTarget()
	if err != nil {
		return err
	}
	if err := target.checkLength("NumberOfBytes", int(c.dataKeyLength())); err != nil {
		return err
	}
	w.plaintext = c.Scratch(maxDataKeyBytes)[:c.dataKeyLength()]
	return w.runOnView(ctx, func(w *cryptoCall, v *store.View) error {
		k, err := w.findSymmetricKey(v, paramKeyID, w.Action.Permissions[0])
		if err != nil {
			return err
		}
		if err := w.checkExportAllowed(v, target); err != nil {
			return err
		}
		rand.Read(w.plaintext)
		defer clear(w.plaintext)
		if err := w.encryptAndRespond(v, k); err != nil {
			return err
		}
		return w.writeExportedDataKey(target, w.plaintext)
	})
}

// writeExportedDataKey encrypts a data key under the target's public key and writes it to the response.
func (c *Call) writeExportedDataKey(t *exportTarget, plaintext []byte) error {
	exported, err := t.public.Encrypt(t.scheme, plaintext)
	if err != nil {
		return err
	}
	c.Response.Base64("ExportedDataKey", exported)
	return nil
}
