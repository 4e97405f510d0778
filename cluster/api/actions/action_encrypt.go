package actions

import (
	"context"

	"meridian/cluster/api/wire"
	"meridian/store"
)

func handleEncrypt(ctx context.Context, c *Call) (err error) {
	w := c.crypto
	w.plaintext, w.isText, err = c.readPlaintext()
	if err != nil {
		return err
	}
	w.context, err = c.parseEncryptionContext(contextOfBlob)
	if err != nil {
		return err
	}
	return w.runOnView(ctx, func(w *cryptoCall, v *store.View) error {
		if w.isText && !supportsNewForms(v) {
			return asDryRunError(w.Action, w.Params, wire.Invalid(paramPlaintext, reasonNotBase64))
		}
		k, err := w.findSymmetricKey(v, "KeyId", w.Action.Permissions[0])
		if err != nil {
			return err
		}
		return w.encryptAndRespond(v, k)
	})
}

const paramPlaintext = "Plaintext"

// readPlaintext copies the request's plaintext into scratch space, which is wiped later. A value that is not padded
// standard Base64 is taken literally, and isText is set, because clients send passwords unencoded. The region's
// plaintext limit applies to the bytes that get encrypted.
func (c *Call) readPlaintext() (plaintext []byte, isText bool, err error) {
	text := c.Params.Value(paramPlaintext)
	limit := c.service.cfg.Limits.Plaintext
	reject := func(reason string) ([]byte, bool, error) {
		return nil, false, asDryRunError(c.Action, c.Params, wire.Invalid(paramPlaintext, reason))
	}
	if n := decodedLen(text); 0 < n && n <= limit {
		if plaintext, ok := decodeBase64(c.Scratch(len(text)/4*3), text); ok {
			return plaintext, false, nil
		}
	}
	reason := textProblem(text, 0)
	switch {
	case len(text) > limit:
		return reject("it holds more than " + decimal(int64(limit)) + " bytes")
	case reason != "":
		return reject(reason)
	}
	return append(c.Scratch(len(text)), text...), true, nil
}
