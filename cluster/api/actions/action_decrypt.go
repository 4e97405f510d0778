package actions

import (
	"context"

	"meridian/cluster/api/wire"
	"meridian/store"
)

func handleDecrypt(ctx context.Context, c *Call) (err error) {
	w := c.crypto
	w.blob, err = c.readBlob()
	if err != nil {
		return err
	}
	w.context, err = c.parseEncryptionContext(contextOfBlob)
	if err != nil {
		return err
	}
	return w.runOnView(ctx, func(w *cryptoCall, v *store.View) error {
		k, x, err := w.findDecryptionKey(v, w.Action.Permissions[0])
		if err != nil {
			return err
		}
		if w.isDryRun() {
			return errDryRun()
		}
		plaintext, err := w.decryptBlob(x, w.context)
		if err != nil {
			return err
		}
		w.writeKeyVersion(k.ID, w.blob.VersionID)
		if w.blob.Text {
			w.Response.Text("Plaintext", wire.StringOf(plaintext))
		} else {
			w.Response.Base64("Plaintext", plaintext)
		}
		clear(plaintext)
		return nil
	})
}
