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
	w.context, err = c.encryptionContext(contextOfBlob)
	if err != nil {
		return err
	}
	return w.onOneView(ctx, func(w *cryptoCall, v *store.View) error {
		k, x, err := w.openingKey(v, w.Action.Permissions[0])
		if err != nil {
			return err
		}
		if w.dryRun() {
			return errDryRun()
		}
		plaintext, err := w.open(x, w.context)
		if err != nil {
			return err
		}
		w.answerKeyVersion(k.ID, w.blob.VersionID)
		if w.blob.Text {
			w.Answer.Text("Plaintext", wire.StringOf(plaintext))
		} else {
			w.Answer.Base64("Plaintext", plaintext)
		}
		clear(plaintext)
		return nil
	})
}
