package actions

import (
	"context"
	"crypto/rand"

	"meridian/cluster/api/protocol"
	"meridian/store"
)

// maxDataKeyBytes is the upper bound of NumberOfBytes.
const maxDataKeyBytes = 1024

// handleGenerateDataKey serves both GenerateDataKey and GenerateDataKeyWithoutPlaintext.
func handleGenerateDataKey(ctx context.Context, c *Call) (err error) {
	w := c.crypto
	w.context, err = c.parseEncryptionContext(contextOfBlob)
	if err != nil {
		return err
	}
	w.plaintext = c.Scratch(maxDataKeyBytes)[:c.dataKeyLength()]
	return w.runOnView(ctx, func(w *cryptoCall, v *store.View) error {
		k, err := w.findSymmetricKey(v, "KeyId", w.Action.Permissions[0])
		if err != nil {
			return err
		}
		rand.Read(w.plaintext)
		if err := w.encryptAndRespond(v, k); err != nil {
			return err
		}
		if w.Action.Name == protocol.ActionGenerateDataKey {
			w.Response.Base64("Plaintext", w.plaintext)
		}
		clear(w.plaintext)
		return nil
	})
}

// dataKeyLength returns the requested length of the data key in bytes.
func (c *Call) dataKeyLength() int64 {
	switch {
	case c.Params.Value("NumberOfBytes") != "":
		return c.intParam("NumberOfBytes")
	case c.param("KeySpec") == "AES_128":
		return 16
	}
	return 32 // AES_256
}
