package actions

import (
	"context"

	"meridian/cluster/api/wire"
	"meridian/crypto"
)

func handleAsymmetricEncrypt(ctx context.Context, c *Call) error {
	plaintext, err := c.readBase64("Plaintext")
	if err != nil {
		return err
	}
	scheme := crypto.EncryptionScheme(c.Params.Value(paramAlgorithm))
	check := func(p *pairCall) error {
		if err := checkScheme(paramAlgorithm, scheme, p.pair.Algorithm().EncryptionSchemes()); err != nil {
			return err
		}
		if limit := p.pair.Algorithm().MaxPlaintext(scheme); len(plaintext) > limit {
			return wire.Invalid("Plaintext", "with this key and algorithm it may hold "+decimal(int64(limit))+" bytes")
		}
		return nil
	}
	var ciphertext []byte
	encrypt := func(p *pairCall) (err error) {
		ciphertext, err = p.pair.Public().Encrypt(scheme, plaintext)
		return err
	}
	return c.runWithPair(ctx, usageEncrypt, check, encrypt, func(p *pairCall) { p.Response.Base64(paramBlob, ciphertext) })
}

func handleAsymmetricDecrypt(ctx context.Context, c *Call) error {
	ciphertext, err := c.readBase64(paramBlob)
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
	return c.runWithPair(ctx, usageEncrypt, check, decrypt, func(p *pairCall) { p.Response.Base64("Plaintext", plaintext) })
}
