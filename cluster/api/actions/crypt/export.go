package crypt

import (
	"context"
	"crypto/rand"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
	"meridian/store"
)

var exportDataKeyAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionExportDataKey,
	DryRun:  true,
	Summary: "Decrypts a data key and returns it encrypted under the caller's public key.",
	Params: []actions.ParamSpec{
		blobParam, actions.ContextParam, publicKeyParam, wrappingSchemeParam, wrappingKeySpecParam, actions.DryRunParam,
	},
	ResponseFields: slices.Concat(keyFields, []actions.ResponseField{
		{Path: "ExportedDataKey", Type: "base64", Note: "encrypted under the public key"},
	}),
	Errors: slices.Concat(
		[]string{
			protocol.CodeForbiddenKeyNotFound, protocol.CodeInvalidParameterWrongRegion,
			protocol.CodeUnsupportedOperation,
		},
		exportErrors,
	),
	Handle: handleExportDataKey,
}

func handleExportDataKey(ctx context.Context, c *actions.Call) (err error) {
	cc := c.Crypto
	cc.Blob, err = readBlob(c)
	if err != nil {
		return err
	}
	cc.Context, err = c.ParseEncryptionContext(actions.ContextPrefix)
	if err != nil {
		return err
	}
	target, err := parseExportTarget(c)
	if err != nil {
		return err
	}
	return cc.RunOnView(ctx, func(cc *actions.CryptoCall, v *store.View) error {
		k, cipher, err := findDecryptionKey(cc, v, cc.Action.Permissions[0])
		if err != nil {
			return err
		}
		if err := checkExportAllowed(cc.Call, v, target); err != nil {
			return err
		}
		if cc.Blob.Text {
			return errUnsupported(cc.Call, reasonTextBlob, reasonTextBlob)
		}
		// The plaintext's length is no secret to a caller that may export the plaintext.
		if err := target.checkLength(paramPublicKey, cc.Blob.PlaintextBytes()); err != nil {
			return err
		}
		if cc.IsDryRun() {
			return actions.ErrDryRun()
		}
		plaintext, err := decryptBlob(cc, cipher, cc.Context)
		if err != nil {
			return err
		}
		defer clear(plaintext)
		writeKeyVersion(cc.Call, k.ID, cc.Blob.VersionID)
		return writeExportedDataKey(cc.Call, target, plaintext)
	})
}

// reasonTextBlob explains why a text blob is not exported: the recipient could not tell that it is text and not a data
// key.
const reasonTextBlob = "the ciphertext contains text rather than a data key, and only Decrypt returns text"

var generateAndExportDataKeyAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionGenerateAndExportDataKey,
	DryRun:  true,
	Summary: "Generates a data key and returns it twice: encrypted under the KMS key, and encrypted under the caller's public key.",
	Params: []actions.ParamSpec{
		actions.AnyKeyParam, dataKeySpecParam, dataKeyBytesParam, actions.ContextParam, publicKeyParam,
		wrappingSchemeParam, wrappingKeySpecParam, actions.DryRunParam,
	},
	ResponseFields: slices.Concat(blobFields, []actions.ResponseField{
		{Path: "ExportedDataKey", Type: "base64", Note: "encrypted under the public key"},
	}),
	Errors: slices.Concat(actions.AliasOrKeyErrors, exportErrors),
	Handle: handleGenerateAndExportDataKey,
}

func handleGenerateAndExportDataKey(ctx context.Context, c *actions.Call) (err error) {
	cc := c.Crypto
	cc.Context, err = c.ParseEncryptionContext(actions.ContextPrefix)
	if err != nil {
		return err
	}
	target, err := parseExportTarget(c)
	if err != nil {
		return err
	}
	if err := target.checkLength("NumberOfBytes", int(dataKeyLength(c))); err != nil {
		return err
	}
	cc.Plaintext = c.Scratch(maxDataKeyBytes)[:dataKeyLength(c)]
	return cc.RunOnView(ctx, func(cc *actions.CryptoCall, v *store.View) error {
		k, err := findSymmetricKey(cc, v, actions.ParamKeyID, cc.Action.Permissions[0])
		if err != nil {
			return err
		}
		if err := checkExportAllowed(cc.Call, v, target); err != nil {
			return err
		}
		rand.Read(cc.Plaintext)
		defer clear(cc.Plaintext)
		if err := encryptAndRespond(cc, v, k); err != nil {
			return err
		}
		return writeExportedDataKey(cc.Call, target, cc.Plaintext)
	})
}

// writeExportedDataKey encrypts a data key under the target's public key and writes it to the response.
func writeExportedDataKey(c *actions.Call, t *exportTarget, plaintext []byte) error {
	exported, err := t.public.Encrypt(t.scheme, plaintext)
	if err != nil {
		return err
	}
	c.Response.Base64("ExportedDataKey", exported)
	return nil
}
