package actions

import (
	"context"
	"crypto/rand"

	"meridian/cluster/api/protocol"
	"meridian/store"
)

// maxDataKeyBytes is the longest data key (NumberOfBytes).
const maxDataKeyBytes = 1024

// handleGenerateDataKey is GenerateDataKeyWithoutPlaintext, too.
func handleGenerateDataKey(ctx context.Context, c *Call) (err error) {
	w := c.crypto
	w.context, err = c.encryptionContext(contextOfBlob)
	if err != nil {
		return err
	}
	w.plaintext = c.Scratch(maxDataKeyBytes)[:c.dataKeyBytes()]
	return w.onOneView(ctx, func(w *cryptoCall, v *store.View) error {
		k, err := w.usableKey(v, "KeyId", w.Action.Permissions[0])
		if err != nil {
			return err
		}
		rand.Read(w.plaintext)
		if err := w.sealFor(v, k); err != nil {
			return err
		}
		if w.Action.Name == protocol.ActionGenerateDataKey {
			w.Answer.Base64("Plaintext", w.plaintext)
		}
		clear(w.plaintext)
		return nil
	})
}

// dataKeyBytes is the length of the data key that is asked for.
func (c *Call) dataKeyBytes() int64 {
	switch {
	case c.Params.Value("NumberOfBytes") != "":
		return c.integer("NumberOfBytes")
	case c.value("KeySpec") == "AES_128":
		return 16
	}
	return 32 // AES_256
}
