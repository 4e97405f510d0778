package actions

import (
	"context"

	"meridian/crypto"
)

func handleAsymmetricSign(ctx context.Context, c *Call) error {
	digest, err := c.readBase64("Digest")
	if err != nil {
		return err
	}
	var signature []byte
	sign := func(p *pairCall) (err error) {
		signature, err = p.pair.Sign(p.signatureScheme(), digest)
		return err
	}
	return c.runWithPair(ctx, usageSign, checkSignatureScheme, sign, func(p *pairCall) { p.Response.Base64("Value", signature) })
}

func handleAsymmetricVerify(ctx context.Context, c *Call) error {
	digest, err := c.readBase64("Digest")
	if err != nil {
		return err
	}
	signature, err := c.readBase64("Value")
	if err != nil {
		return err
	}
	valid := false
	verify := func(p *pairCall) (err error) {
		valid, err = p.pair.Public().Verify(p.signatureScheme(), digest, signature)
		return err
	}
	return c.runWithPair(ctx, usageSign, checkSignatureScheme, verify, func(p *pairCall) { p.Response.Bool("Value", valid) })
}

func (p *pairCall) signatureScheme() crypto.SignatureScheme {
	return crypto.SignatureScheme(p.Params.Value(paramAlgorithm))
}

func checkSignatureScheme(p *pairCall) error {
	return checkScheme(paramAlgorithm, p.signatureScheme(), p.pair.Algorithm().SignatureSchemes())
}
