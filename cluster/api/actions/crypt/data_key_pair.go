package crypt

import (
	"context"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
)

const paramPairSpec = "KeyPairSpec"

var generateDataKeyPairWithoutPlaintextAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionGenerateDataKeyPairWithoutPlaintext,
	DryRun:  true,
	Summary: "Generates a key pair that the region does not keep. It returns the public key, and the private key " +
		"encrypted under a symmetric key.",
	Params: []actions.ParamSpec{
		actions.AnyKeyParam,
		{Name: paramPairSpec, Required: true, Enum: slices.DeleteFunc(crypto.KeySpecs(), isNoPairSpec)},
		actions.ContextParam,
		actions.DryRunParam,
	},
	ResponseFields: slices.Concat(blobFields, []actions.ResponseField{
		{Path: "PublicKey", Type: "base64", Note: "SubjectPublicKeyInfo in DER"},
	}),
	Errors: generateDataKeyAction.Errors,
	Handle: handleGenerateDataKeyPair,
}

var generateDataKeyPairAction = func() actions.Action {
	a := generateDataKeyPairWithoutPlaintextAction
	a.Name = protocol.ActionGenerateDataKeyPair
	a.Summary = "Is like " + protocol.ActionGenerateDataKeyPairWithoutPlaintext + ", but also returns the private key."
	a.Params = slices.Concat(a.Params, []actions.ParamSpec{recipientParam})
	a.ResponseFields = slices.Concat(a.ResponseFields, []actions.ResponseField{
		{Path: "Plaintext", Type: "base64", Note: "the private key, in PKCS #8 DER"},
	})
	return a
}()

func isNoPairSpec(spec string) bool { return crypto.AlgorithmOf(spec).Kind() != crypto.KindKeyPair }

// handleGenerateDataKeyPair checks the key twice: before it generates the pair, which can take seconds, and on the view on
// which it encrypts.
func handleGenerateDataKeyPair(ctx context.Context, c *actions.Call) (err error) {
	algorithm := crypto.AlgorithmOf(c.Param(paramPairSpec))
	if algorithm.Available() != nil {
		return actions.ErrUnavailableSpec(paramPairSpec, algorithm)
	}
	cc := c.Crypto
	cc.Context, err = c.ParseEncryptionContext(actions.ContextPrefix)
	if err != nil {
		return err
	}
	findKey := func(v *store.View) (*store.Key, error) {
		return findSymmetricKey(cc, v, actions.ParamKeyID, c.Action.Permissions[0])
	}
	err = cc.RunOnView(ctx, func(_ *actions.CryptoCall, v *store.View) error {
		_, err := findKey(v)
		return err
	})
	switch {
	case err != nil:
		return err
	case c.IsDryRun():
		return actions.ErrDryRun()
	}
	pair, err := c.NewKeyPair(ctx, algorithm)
	if err != nil {
		return err
	}
	private, err := pair.PKCS8()
	if err != nil {
		return err
	}
	defer private.Wipe()
	cc.Plaintext = private
	return cc.RunOnView(ctx, func(_ *actions.CryptoCall, v *store.View) error {
		k, err := findKey(v)
		if err != nil {
			return err
		}
		if err := encryptAndRespond(cc, v, k); err != nil {
			return err
		}
		c.Response.Base64("PublicKey", pair.Public().DER())
		if c.Action.Name == protocol.ActionGenerateDataKeyPair {
			c.Response.Base64("Plaintext", private)
		}
		return nil
	})
}
