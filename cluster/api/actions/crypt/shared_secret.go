package crypt

import (
	"context"
	"slices"
	"strings"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

const (
	paramPeerKey      = "PublicKey"
	fieldSharedSecret = "SharedSecret"
)

var deriveSharedSecretAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionDeriveSharedSecret,
	DryRun:  true,
	Summary: "Computes the ECDH secret of a key version and another party's public key.",
	Params: []actions.ParamSpec{
		actions.AnyKeyParam, actions.KeyVersionParam,
		{Name: paramPeerKey, Type: actions.TypeBase64, Required: true, Note: "SubjectPublicKeyInfo in DER, on the key's curve"},
		actions.DryRunParam, recipientParam,
	},
	ResponseFields: slices.Concat(keyFields, []actions.ResponseField{
		{Path: fieldSharedSecret, Type: "base64", Note: "the raw x coordinate; derive keys from it, for example with HKDF"},
	}),
	Errors: slices.Concat(asymmetricErrors, []string{protocol.CodeUnsupportedOperation}),
	Handle: handleDeriveSharedSecret,
}

func handleDeriveSharedSecret(ctx context.Context, c *actions.Call) error {
	der, err := c.ReadBase64(paramPeerKey)
	if err != nil {
		return err
	}
	var peer *crypto.PublicKey
	parse := func(p *pairCall) (err error) {
		if peer, err = crypto.ParsePublicKey(p.pair.Algorithm(), der); err != nil {
			return wire.InvalidQuoting(paramPeerKey, strings.TrimPrefix(err.Error(), "crypto: "),
				"it is not a valid public key on the key's curve")
		}
		return nil
	}
	var secret crypto.Secret
	defer func() { secret.Wipe() }()
	derive := func(p *pairCall) (err error) {
		secret, err = p.pair.SharedSecret(peer)
		return err
	}
	return runWithPair(ctx, c, crypto.UsageKeyAgreement, parse, derive, func(p *pairCall) {
		p.Response.Base64(fieldSharedSecret, secret)
	})
}
