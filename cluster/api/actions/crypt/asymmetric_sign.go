package crypt

import (
	"context"
	"fmt"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

var asymmetricSignAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionAsymmetricSign,
	DryRun:  true,
	Summary: "Signs a digest with a key version.",
	Params: []actions.ParamSpec{
		actions.AnyKeyParam, actions.KeyVersionParam, signatureSchemeParam, digestParam, signedMessageParam,
		actions.DryRunParam,
	},
	ResponseFields: slices.Concat(keyFields, []actions.ResponseField{
		{Path: "Value", Type: "base64", Note: "the signature; RSA: as long as the modulus; Ed25519: 64 bytes; " +
			"other curves: ASN.1 DER; ML-DSA: 2,420, 3,309 or 4,627 bytes"},
	}),
	Errors: asymmetricErrors,
	Handle: handleAsymmetricSign,
}

func handleAsymmetricSign(ctx context.Context, c *actions.Call) error {
	digest, err := readSignedInput(c)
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
		actions.AnyKeyParam, actions.KeyVersionParam, signatureSchemeParam, digestParam, signedMessageParam,
		{Name: "Value", Type: actions.TypeBase64, Required: true, Note: "the signature"}, actions.DryRunParam,
	},
	ResponseFields: slices.Concat(keyFields, []actions.ResponseField{
		{Path: "Value", Type: "boolean", Note: "whether the signature is valid; an invalid signature is not an error"},
	}),
	Errors: asymmetricErrors,
	Handle: handleAsymmetricVerify,
}

func handleAsymmetricVerify(ctx context.Context, c *actions.Call) error {
	if s := crypto.SignatureScheme(c.Params.Value(paramAlgorithm)); s.VerifyingScheme() != s {
		return wire.Invalid(paramAlgorithm, "it only signs: send the message with "+string(s.VerifyingScheme())+
			", or verify with the public key")
	}
	digest, err := readSignedInput(c)
	if err != nil {
		return err
	}
	signature, err := c.ReadBase64("Value")
	if err != nil {
		return err
	}
	verify := func(p *pairCall) error {
		isValid, err := p.pair.Public().Verify(p.signatureScheme(), digest, signature)
		p.isSignatureInvalid = !isValid
		return err
	}
	return runWithPair(ctx, c, crypto.UsageSign, checkDigest(digest), verify, func(p *pairCall) {
		p.Response.Bool("Value", !p.isSignatureInvalid)
	})
}

func (p *pairCall) signatureScheme() crypto.SignatureScheme {
	return crypto.SignatureScheme(p.Params.Value(paramAlgorithm))
}

// readSignedInput returns the digest, or the message if the scheme signs that itself.
func readSignedInput(c *actions.Call) ([]byte, error) {
	scheme := crypto.SignatureScheme(c.Params.Value(paramAlgorithm))
	param, other := paramDigest, paramMessage
	if scheme.SignsMessage() {
		param, other = other, param
	}
	switch hasOther := c.Params.Value(other) != ""; {
	case hasOther && other == paramDigest:
		reason := string(scheme) + " signs the message itself: send Message"
		if prehash := scheme.PrehashScheme(); prehash != "" {
			reason += ", or use " + string(prehash)
		}
		return nil, wire.InvalidQuoting(other, reason, "this algorithm signs the message itself: send Message")
	case hasOther:
		return nil, wire.InvalidQuoting(other, string(scheme)+" signs a digest: send only Digest",
			"this algorithm signs a digest: send only Digest")
	}
	return c.ReadBase64(param)
}

// checkDigest returns a check that the key supports the request's scheme, and that digest has the scheme's length.
func checkDigest(digest []byte) func(*pairCall) error {
	return func(p *pairCall) error {
		s := p.signatureScheme()
		err := checkScheme(paramAlgorithm, s, crypto.UsageSign, p.pair.Algorithm())
		if size := s.DigestBytes(); err == nil && size != 0 && len(digest) != size {
			return wire.InvalidQuoting(paramDigest, fmt.Sprintf("it must have %d bytes for %s", size, s),
				"its length does not fit the algorithm")
		}
		return err
	}
}
