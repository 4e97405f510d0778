package crypt

import (
	"context"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
)

var decryptAction = actions.Action{
	Version:        protocol.KMSVersion,
	Name:           protocol.ActionDecrypt,
	DryRun:         true,
	Summary:        "Decrypts a ciphertext with the key version named in its header.",
	Params:         []actions.ParamSpec{blobParam, actions.ContextParam, actions.DryRunParam, recipientParam},
	ResponseFields: slices.Concat(keyFields, []actions.ResponseField{{Path: "Plaintext", Type: "base64"}}),
	Errors: slices.Concat([]string{protocol.CodeForbiddenKeyNotFound}, actions.CryptoStateErrors,
		[]string{
			protocol.CodeInvalidParameter, protocol.CodeInvalidParameterWrongRegion, protocol.CodeUnsupportedOperation,
		},
		actions.DryRunErrors),
	Handle: handleDecrypt,
}

func handleDecrypt(ctx context.Context, c *actions.Call) (err error) {
	cc := c.Crypto
	cc.Blob, err = readNamedBlob(ctx, c, actions.ParamKeyID)
	if err != nil {
		return err
	}
	cc.Context, err = c.ParseEncryptionContext(actions.ContextPrefix)
	if err != nil {
		return err
	}
	return cc.RunOnView(ctx, func(cc *actions.CryptoCall, v *store.View) error {
		var k *store.Key
		var cipher crypto.Cipher
		var err error
		if cc.Conventions.DecryptChecksKey {
			k, cipher, err = findNamedDecryptionKey(cc, v, actions.ParamKeyID, cc.Action.Permissions[0])
		} else {
			k, cipher, err = findDecryptionKey(cc, v, cc.Action.Permissions[0])
		}
		if err != nil {
			return err
		}
		if cc.SkipsCryptography() {
			return actions.ErrDryRun()
		}
		plaintext, err := decryptBlob(cc, cipher, cc.Context)
		if err != nil {
			return err
		}
		defer clear(plaintext)
		if cc.IsDryRun() {
			return actions.ErrDryRun()
		}
		writeKeyVersion(cc.Call, k.ID, cc.Blob.VersionID)
		if cc.Blob.Text {
			cc.Response.Text("Plaintext", wire.UnsafeString(plaintext))
		} else {
			cc.Response.Base64("Plaintext", plaintext)
		}
		return nil
	})
}
