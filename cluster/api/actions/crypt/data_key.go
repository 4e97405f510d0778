package crypt

import (
	"context"
	"crypto/rand"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
	"meridian/store"
)

// maxDataKeyBytes is the upper bound of NumberOfBytes.
const maxDataKeyBytes = 1024

var generateDataKeyAction = actions.Action{
	Version:        protocol.KMSVersion,
	Name:           protocol.ActionGenerateDataKey,
	DryRun:         true,
	Summary:        "Makes a random data key and returns it in clear and sealed.",
	Params:         []actions.ParamSpec{actions.AnyKeyParam, dataKeySpecParam, dataKeyBytesParam, actions.ContextParam, actions.DryRunParam, recipientParam},
	States:         actions.CryptoStates,
	ResponseFields: slices.Concat(blobFields, []actions.ResponseField{{Path: "Plaintext", Type: "base64", Note: "the data key"}}),
	Errors:         slices.Concat(actions.AliasOrKeyErrors, actions.CryptoStateErrors, []string{protocol.CodeInvalidParameter, protocol.CodeUnsupportedOperation}, actions.DryRunErrors),
	Handle:         handleGenerateDataKey,
}

var generateDataKeyWithoutPlaintextAction = actions.Action{
	Version:        protocol.KMSVersion,
	Name:           protocol.ActionGenerateDataKeyWithoutPlaintext,
	DryRun:         true,
	Summary:        "Makes a random data key and returns it sealed only.",
	Params:         []actions.ParamSpec{actions.AnyKeyParam, dataKeySpecParam, dataKeyBytesParam, actions.ContextParam, actions.DryRunParam},
	States:         actions.CryptoStates,
	ResponseFields: blobFields,
	Errors:         slices.Concat(actions.AliasOrKeyErrors, actions.CryptoStateErrors, []string{protocol.CodeInvalidParameter, protocol.CodeUnsupportedOperation}, actions.DryRunErrors),
	Handle:         handleGenerateDataKey,
}

// handleGenerateDataKey serves both GenerateDataKey and GenerateDataKeyWithoutPlaintext.
func handleGenerateDataKey(ctx context.Context, c *actions.Call) (err error) {
	w := c.Crypto
	w.Context, err = c.ParseEncryptionContext(actions.ContextPrefix)
	if err != nil {
		return err
	}
	w.Plaintext = c.Scratch(maxDataKeyBytes)[:dataKeyLength(c)]
	return w.RunOnView(ctx, func(w *actions.CryptoCall, v *store.View) error {
		k, err := findSymmetricKey(w, v, "KeyId", w.Action.Permissions[0])
		if err != nil {
			return err
		}
		rand.Read(w.Plaintext)
		if err := encryptAndRespond(w, v, k); err != nil {
			return err
		}
		if w.Action.Name == protocol.ActionGenerateDataKey {
			w.Response.Base64("Plaintext", w.Plaintext)
		}
		clear(w.Plaintext)
		return nil
	})
}

// dataKeyLength returns the requested length of the data key in bytes.
func dataKeyLength(c *actions.Call) int64 {
	switch {
	case c.Params.Value("NumberOfBytes") != "":
		return c.IntParam("NumberOfBytes")
	case c.Param("KeySpec") == "AES_128":
		return 16
	}
	return 32 // AES_256
}

var (
	dataKeySpecParam  = actions.ParamSpec{Name: "KeySpec", Default: "AES_256", Enum: []string{"AES_256", "AES_128"}, Unless: "NumberOfBytes", Note: "ignored if NumberOfBytes is there"}
	dataKeyBytesParam = actions.ParamSpec{Name: "NumberOfBytes", Type: actions.TypeInteger, Min: 1, Max: maxDataKeyBytes, Note: "default: what KeySpec says"}
)
