package crypt

import (
	"context"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/store"
)

var decryptAction = actions.Action{
	Version:        protocol.KMSVersion,
	Name:           protocol.ActionDecrypt,
	DryRun:         true,
	Summary:        "Opens a blob under the key version that it names.",
	Params:         []actions.ParamSpec{blobParam, actions.ContextParam, actions.DryRunParam, recipientParam},
	States:         actions.CryptoStates,
	ResponseFields: slices.Concat(keyFields, []actions.ResponseField{{Path: "Plaintext", Type: "base64"}}),
	Errors: slices.Concat([]string{protocol.CodeForbiddenKeyNotFound}, actions.CryptoStateErrors,
		[]string{protocol.CodeInvalidParameter, protocol.CodeInvalidParameterWrongRegion, protocol.CodeUnsupportedOperation}, actions.DryRunErrors),
	Handle: handleDecrypt,
}

func handleDecrypt(ctx context.Context, c *actions.Call) (err error) {
	w := c.Crypto
	w.Blob, err = readBlob(c)
	if err != nil {
		return err
	}
	w.Context, err = c.ParseEncryptionContext(actions.ContextPrefix)
	if err != nil {
		return err
	}
	return w.RunOnView(ctx, func(w *actions.CryptoCall, v *store.View) error {
		k, x, err := findDecryptionKey(w, v, w.Action.Permissions[0])
		if err != nil {
			return err
		}
		if w.IsDryRun() {
			return actions.ErrDryRun()
		}
		plaintext, err := decryptBlob(w, x, w.Context)
		if err != nil {
			return err
		}
		writeKeyVersion(w.Call, k.ID, w.Blob.VersionID)
		if w.Blob.Text {
			w.Response.Text("Plaintext", wire.StringOf(plaintext))
		} else {
			w.Response.Base64("Plaintext", plaintext)
		}
		clear(plaintext)
		return nil
	})
}
