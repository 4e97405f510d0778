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
	w.context, err = c.encryptionContext(contextOfBlob)
	if err != nil {
		return err
	}
	return w.onOneView(ctx, func(w *cryptoCall, v *store.View) error {
		if w.isText && !knowsForms(v) {
			return dryRunRefusal(w.Action, w.Params, wire.Invalid(paramPlaintext, errBase64))
		}
		k, err := w.usableKey(v, "KeyId", w.Action.Permissions[0])
		if err != nil {
			return err
		}
		return w.sealFor(v, k)
	})
}

const paramPlaintext = "Plaintext"

// readPlaintext reads the plaintext of a request into scratch space, which is wiped. Whatever is not standard Base64 with
// padding is a text that stands for itself: clients send passwords as they are. The region's setting bounds the bytes that
// are sealed.
func (c *Call) readPlaintext() (plaintext []byte, isText bool, err error) {
	text := c.Params.Value(paramPlaintext)
	limit := c.service.cfg.Limits.Plaintext
	refuse := func(reason string) ([]byte, bool, error) {
		return nil, false, dryRunRefusal(c.Action, c.Params, wire.Invalid(paramPlaintext, reason))
	}
	if n := decodedLen(text); 0 < n && n <= limit {
		if plaintext, ok := decodeBase64(c.Scratch(len(text)/4*3), text); ok {
			return plaintext, false, nil
		}
	}
	switch reason := textFault(text, 0); {
	case len(text) > limit:
		return refuse("it holds more than " + decimal(int64(limit)) + " bytes")
	case reason != "":
		return refuse(reason)
	}
	return append(c.Scratch(len(text)), text...), true, nil
}
