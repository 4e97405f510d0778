package crypt

import (
	"context"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

var encapsulatedSecretField = actions.ResponseField{
	Path: fieldSharedSecret, Type: "base64", Note: "32 bytes, which can be used as a key",
}

var encapsulateAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionEncapsulate,
	DryRun:  true,
	Summary: "Generates a shared secret with an ML-KEM key, and the ciphertext from which Decapsulate recovers it.",
	Params:  []actions.ParamSpec{actions.AnyKeyParam, actions.KeyVersionParam, actions.DryRunParam, recipientParam},
	ResponseFields: slices.Concat(keyFields, []actions.ResponseField{
		encapsulatedSecretField,
		{Path: paramBlob, Type: "base64", Note: "as in FIPS 203; it does not name the key"},
	}),
	Errors: slices.Concat(asymmetricErrors, []string{protocol.CodeUnsupportedOperation}),
	Handle: handleEncapsulate,
}

var decapsulateAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionDecapsulate,
	DryRun:  true,
	Summary: "Recovers a shared secret with an ML-KEM key. A ciphertext of the right length never fails: " +
		"if it is corrupt or belongs to another key, the result is an unrelated secret.",
	Params: []actions.ParamSpec{
		actions.AnyKeyParam, actions.KeyVersionParam,
		{Name: paramBlob, Type: actions.TypeBlob, Required: true, Note: "ML_KEM_768: 1088 bytes; ML_KEM_1024: 1568 bytes"},
		actions.DryRunParam, recipientParam,
	},
	ResponseFields: slices.Concat(keyFields, []actions.ResponseField{encapsulatedSecretField}),
	Errors:         encapsulateAction.Errors,
	Handle:         handleDecapsulate,
}

func handleEncapsulate(ctx context.Context, c *actions.Call) error {
	var ciphertext []byte
	var secret crypto.Secret
	defer func() { secret.Wipe() }()
	check := func(*pairCall) error { return nil }
	encapsulate := func(p *pairCall) (err error) {
		secret, ciphertext, err = p.pair.Public().Encapsulate()
		return err
	}
	return runWithPair(ctx, c, crypto.UsageEncapsulate, check, encapsulate, func(p *pairCall) {
		p.Response.Base64(fieldSharedSecret, secret)
		p.Response.Base64(paramBlob, ciphertext)
	})
}

func handleDecapsulate(ctx context.Context, c *actions.Call) error {
	ciphertext, err := c.ReadCiphertext(paramBlob)
	if err != nil {
		return err
	}
	checkLength := func(p *pairCall) error {
		want := p.pair.Algorithm().EncapsulationBytes()
		if len(ciphertext) == want {
			return nil
		}
		e := wire.Invalid(paramBlob, "it must have "+actions.Decimal(int64(want))+" bytes for this key")
		e.Details.Reason = protocol.ReasonInvalidAsymmetricCiphertext
		return e
	}
	var secret crypto.Secret
	defer func() { secret.Wipe() }()
	decapsulate := func(p *pairCall) (err error) {
		secret, err = p.pair.Decapsulate(ciphertext)
		return err
	}
	return runWithPair(ctx, c, crypto.UsageEncapsulate, checkLength, decapsulate, func(p *pairCall) {
		p.Response.Base64(fieldSharedSecret, secret)
	})
}
