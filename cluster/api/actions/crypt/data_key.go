package crypt

import (
	"context"
	"crypto/rand"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
	"meridian/store"
)

// maxDataKeyBytes is the upper bound of NumberOfBytes.
const maxDataKeyBytes = 1024

var generateDataKeyAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionGenerateDataKey,
	DryRun:  true,
	Summary: "Generates a random data key and returns it both in plaintext and encrypted.",
	Params: []actions.ParamSpec{
		actions.AnyKeyParam, dataKeySpecParam, dataKeyBytesParam, actions.ContextParam, actions.DryRunParam,
		recipientParam,
	},
	ResponseFields: slices.Concat(blobFields, []actions.ResponseField{
		{Path: "Plaintext", Type: "base64", Note: "the data key"},
	}),
	Errors: slices.Concat(
		actions.AliasOrKeyErrors, actions.CryptoStateErrors,
		[]string{protocol.CodeInvalidParameter, protocol.CodeUnsupportedOperation}, actions.DryRunErrors,
	),
	Handle: handleGenerateDataKey,
}

var generateDataKeyWithoutPlaintextAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionGenerateDataKeyWithoutPlaintext,
	DryRun:  true,
	Summary: "Generates a random data key and returns only its ciphertext.",
	Params: []actions.ParamSpec{
		actions.AnyKeyParam, dataKeySpecParam, dataKeyBytesParam, actions.ContextParam, actions.DryRunParam,
	},
	ResponseFields: blobFields,
	Errors: slices.Concat(
		actions.AliasOrKeyErrors, actions.CryptoStateErrors,
		[]string{protocol.CodeInvalidParameter, protocol.CodeUnsupportedOperation}, actions.DryRunErrors,
	),
	Handle: handleGenerateDataKey,
}

// handleGenerateDataKey serves both GenerateDataKey and GenerateDataKeyWithoutPlaintext.
func handleGenerateDataKey(ctx context.Context, c *actions.Call) (err error) {
	cc := c.Crypto
	cc.Context, err = c.ParseEncryptionContext(actions.ContextPrefix)
	if err != nil {
		return err
	}
	cc.Plaintext = c.Scratch(maxDataKeyBytes)[:dataKeyLength(c)]
	return cc.RunOnView(ctx, func(cc *actions.CryptoCall, v *store.View) error {
		k, err := findSymmetricKey(cc, v, "KeyId", cc.Action.Permissions[0])
		if err != nil {
			return err
		}
		rand.Read(cc.Plaintext)
		if err := encryptAndRespond(cc, v, k); err != nil {
			return err
		}
		if cc.Action.Name == protocol.ActionGenerateDataKey {
			cc.Response.Base64("Plaintext", cc.Plaintext)
		}
		clear(cc.Plaintext)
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
	dataKeySpecParam = actions.ParamSpec{
		Name:    "KeySpec",
		Default: "AES_256",
		Enum:    []string{"AES_256", "AES_128"},
		Unless:  "NumberOfBytes",
		Note:    "ignored if NumberOfBytes is set",
	}
	dataKeyBytesParam = actions.ParamSpec{
		Name: "NumberOfBytes",
		Type: actions.TypeInteger,
		Min:  1,
		Max:  maxDataKeyBytes,
		Note: "defaults to the length given by KeySpec",
	}
)
