package crypt

import (
	"context"
	"fmt"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
)

var asymmetricSignAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionAsymmetricSign,
	DryRun:  true,
	Summary: "Signs a digest with a key version.",
	Params: []actions.ParamSpec{
		actions.AnyKeyParam, actions.KeyVersionParam, signatureSchemeParam, digestParam, actions.DryRunParam,
	},
	States: actions.CryptoStates,
	ResponseFields: slices.Concat(keyFields, []actions.ResponseField{
		{Path: "Value", Type: "base64", Note: "the signature; RSA: as long as the modulus; elliptic curves: ASN.1 DER"},
	}),
	Errors: asymmetricErrors,
	Handle: handleAsymmetricSign,
}

func handleAsymmetricSign(ctx context.Context, c *actions.Call) error {
	digest, err := c.ReadBase64("Digest")
	if err != nil {
		return err
	}
	var signature []byte
	sign := func(p *pairCall) (err error) {
		signature, err = p.pair.Sign(p.signatureScheme(), digest)
		return err
	}
	return runWithPair(ctx, c, crypto.UsageSign, checkDigest(digest), sign, func(p *pairCall) {
		p.Response.Base64("Value", signature)
	})
}

var asymmetricVerifyAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionAsymmetricVerify,
	DryRun:  true,
	Summary: "Verifies a signature.",
	Params: []actions.ParamSpec{
		actions.AnyKeyParam, actions.KeyVersionParam, signatureSchemeParam, digestParam,
		{Name: "Value", Type: actions.TypeBase64, Required: true, Note: "the signature"}, actions.DryRunParam,
	},
	States: actions.CryptoStates,
	ResponseFields: slices.Concat(keyFields, []actions.ResponseField{
		{Path: "Value", Type: "boolean", Note: "whether the signature is valid; an invalid signature is not an error"},
	}),
	Errors: asymmetricErrors,
	Handle: handleAsymmetricVerify,
}

func handleAsymmetricVerify(ctx context.Context, c *actions.Call) error {
	digest, err := c.ReadBase64("Digest")
	if err != nil {
		return err
	}
	signature, err := c.ReadBase64("Value")
	if err != nil {
		return err
	}
	valid := false
	verify := func(p *pairCall) (err error) {
		valid, err = p.pair.Public().Verify(p.signatureScheme(), digest, signature)
		return err
	}
	return runWithPair(ctx, c, crypto.UsageSign, checkDigest(digest), verify, func(p *pairCall) {
		p.Response.Bool("Value", valid)
	})
}

func (p *pairCall) signatureScheme() crypto.SignatureScheme {
	return crypto.SignatureScheme(p.Params.Value(paramAlgorithm))
}

// checkDigest returns a check that the key supports the request's scheme, and that digest has the scheme's length.
func checkDigest(digest []byte) func(*pairCall) error {
	return func(p *pairCall) error {
		s := p.signatureScheme()
		err := checkScheme(paramAlgorithm, s, crypto.UsageSign, p.pair.Algorithm())
		if err == nil && len(digest) != s.DigestBytes() {
			return wire.Invalid("Digest", fmt.Sprintf("it must have %d bytes for %s", s.DigestBytes(), s))
		}
		return err
	}
}
