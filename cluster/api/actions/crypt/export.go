package crypt

import (
	"context"
	"crypto/rand"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
	"meridian/store"
)

var exportDataKeyAction = actions.Action{
	Version:        protocol.KMSVersion,
	Name:           protocol.ActionExportDataKey,
	DryRun:         true,
	Summary:        "Opens a sealed data key and returns it encrypted under the public key that the caller sends.",
	Params:         []actions.ParamSpec{blobParam, actions.ContextParam, publicKeyParam, wrappingSchemeParam, wrappingKeySpecParam, actions.DryRunParam},
	States:         actions.CryptoStates,
	ResponseFields: slices.Concat(keyFields, []actions.ResponseField{{Path: "ExportedDataKey", Type: "base64", Note: "encrypted under the public key"}}),
	Errors:         slices.Concat([]string{protocol.CodeForbiddenKeyNotFound, protocol.CodeInvalidParameterWrongRegion, protocol.CodeUnsupportedOperation}, exportErrors),
	Handle:         handleExportDataKey,
}

func handleExportDataKey(ctx context.Context, c *actions.Call) (err error) {
	w := c.Crypto
	w.Blob, err = readBlob(c)
	if err != nil {
		return err
	}
	w.Context, err = c.ParseEncryptionContext(actions.ContextPrefix)
	if err != nil {
		return err
	}
	target, err := parseExportTarget(c)
	if err != nil {
		return err
	}
	return w.RunOnView(ctx, func(w *actions.CryptoCall, v *store.View) error {
		k, x, err := findDecryptionKey(w, v, w.Action.Permissions[0])
		if err != nil {
			return err
		}
		if err := checkExportAllowed(w.Call, v, target); err != nil {
			return err
		}
		if w.Blob.Text {
			return errUnsupported(w.Call, reasonTextBlob)
		}
		// The plaintext's length is no secret to a caller that may export the plaintext.
		if err := target.checkLength(paramPublicKey, w.Blob.PlaintextBytes()); err != nil {
			return err
		}
		if w.IsDryRun() {
			return actions.ErrDryRun()
		}
		plaintext, err := decryptBlob(w, x, w.Context)
		if err != nil {
			return err
		}
		defer clear(plaintext)
		writeKeyVersion(w.Call, k.ID, w.Blob.VersionID)
		return writeExportedDataKey(w.Call, target, plaintext)
	})
}

// reasonTextBlob explains why a text blob is not exported: the recipient could not tell that it is text and not a data
// key.
const reasonTextBlob = "the blob holds a text, which only Decrypt gives back, and no data key"

var generateAndExportDataKeyAction = actions.Action{
	Version:        protocol.KMSVersion,
	Name:           protocol.ActionGenerateAndExportDataKey,
	DryRun:         true,
	Summary:        "Makes a data key and returns it sealed, and encrypted under the public key that the caller sends.",
	Params:         []actions.ParamSpec{actions.AnyKeyParam, dataKeySpecParam, dataKeyBytesParam, actions.ContextParam, publicKeyParam, wrappingSchemeParam, wrappingKeySpecParam, actions.DryRunParam},
	States:         actions.CryptoStates,
	ResponseFields: slices.Concat(blobFields, []actions.ResponseField{{Path: "ExportedDataKey", Type: "base64", Note: "encrypted under the public key"}}),
	Errors:         slices.Concat(actions.AliasOrKeyErrors, exportErrors),
	Handle:         handleGenerateAndExportDataKey,
}

func handleGenerateAndExportDataKey(ctx context.Context, c *actions.Call) (err error) {
	w := c.Crypto
	w.Context, err = c.ParseEncryptionContext(actions.ContextPrefix)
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
	w.Plaintext = c.Scratch(maxDataKeyBytes)[:dataKeyLength(c)]
	return w.RunOnView(ctx, func(w *actions.CryptoCall, v *store.View) error {
		k, err := findSymmetricKey(w, v, actions.ParamKeyID, w.Action.Permissions[0])
		if err != nil {
			return err
		}
		if err := checkExportAllowed(w.Call, v, target); err != nil {
			return err
		}
		rand.Read(w.Plaintext)
		defer clear(w.Plaintext)
		if err := encryptAndRespond(w, v, k); err != nil {
			return err
		}
		return writeExportedDataKey(w.Call, target, w.Plaintext)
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
