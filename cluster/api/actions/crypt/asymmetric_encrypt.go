package crypt

import (
	"context"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

var asymmetricEncryptAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionAsymmetricEncrypt,
	DryRun:  true,
	Summary: "Encrypts with the public key of a key version.",
	Params: []actions.ParamSpec{
		actions.AnyKeyParam, actions.KeyVersionParam, encryptionSchemeParam,
		{
			Name:     "Plaintext",
			Type:     actions.TypeBase64,
			Required: true,
			Min:      1,
			Note:     "the maximum length depends on the key and algorithm",
		},
		actions.DryRunParam,
	},
	ResponseFields: slices.Concat(keyFields, []actions.ResponseField{
		{Path: "CiphertextBlob", Type: "base64", Note: "raw RSA or SM2 ciphertext, without a header"},
	}),
	Errors: asymmetricErrors,
	Handle: handleAsymmetricEncrypt,
}

func handleAsymmetricEncrypt(ctx context.Context, c *actions.Call) error {
	plaintext, err := c.ReadBase64("Plaintext")
	if err != nil {
		return err
	}
	scheme := crypto.EncryptionScheme(c.Params.Value(paramAlgorithm))
	check := func(p *pairCall) error {
		if err := checkScheme(paramAlgorithm, scheme, crypto.UsageEncrypt, p.pair.Algorithm()); err != nil {
			return err
		}
		if limit := p.pair.Algorithm().MaxPlaintext(scheme); len(plaintext) > limit {
			return wire.Invalid(
				"Plaintext", "with this key and algorithm it must be at most "+actions.Decimal(int64(limit))+" bytes",
			)
		}
		return nil
	}
	var ciphertext []byte
	encrypt := func(p *pairCall) (err error) {
		ciphertext, err = p.pair.Public().Encrypt(scheme, plaintext)
		return err
	}
	return runWithPair(ctx, c, crypto.UsageEncrypt, check, encrypt, func(p *pairCall) {
		p.Response.Base64(paramBlob, ciphertext)
	})
}

var asymmetricDecryptAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionAsymmetricDecrypt,
	DryRun:  true,
	Summary: "Decrypts with the private key of a key version.",
	Params: []actions.ParamSpec{
		actions.AnyKeyParam, actions.KeyVersionParam, encryptionSchemeParam,
		{
			Name:     paramBlob,
			Type:     actions.TypeBlob,
			Required: true,
			Note:     "RSA: as long as the modulus; SM2: at most 6144 bytes",
		},
		actions.DryRunParam, recipientParam,
	},
	ResponseFields: slices.Concat(keyFields, []actions.ResponseField{{Path: "Plaintext", Type: "base64"}}),
	Errors:         slices.Concat(asymmetricErrors, []string{protocol.CodeUnsupportedOperation}),
	Handle:         handleAsymmetricDecrypt,
}

func handleAsymmetricDecrypt(ctx context.Context, c *actions.Call) error {
	ciphertext, err := c.ReadCiphertext(paramBlob)
	if err != nil {
		return err
	}
	scheme := crypto.EncryptionScheme(c.Params.Value(paramAlgorithm))
	check := func(p *pairCall) error { return p.checkCiphertext(paramAlgorithm, scheme, ciphertext) }
	var plaintext crypto.Secret
	defer func() { plaintext.Wipe() }()
	decrypt := func(p *pairCall) (err error) {
		plaintext, err = p.decrypt(scheme, ciphertext)
		return err
	}
	return runWithPair(ctx, c, crypto.UsageEncrypt, check, decrypt, func(p *pairCall) {
		p.Response.Base64("Plaintext", plaintext)
	})
}
