package crypt

import (
	"context"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
)

// An asymmetric source key needs these parameters and SourceEncryptionAlgorithm.
const (
	paramSourceKey     = "SourceKeyId"
	paramSourceVersion = "SourceKeyVersionId"
)

var reEncryptAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionReEncrypt,
	DryRun:  true,
	Summary: "Decrypts a ciphertext and encrypts it under another key, without returning the plaintext.",
	Params: []actions.ParamSpec{
		blobParam,
		{
			Name:     "DestinationKeyId",
			Type:     actions.TypeKeyID,
			Required: true,
			Alias:    true,
			Note:     "key id, key ARN, alias or alias ARN",
		},
		actions.ContextSpec("SourceEncryptionContext"), actions.ContextSpec("DestinationEncryptionContext"),
		{
			Name:  "SourceKeyId",
			Type:  actions.TypeKeyID,
			Alias: true,
			Note: "required for an asymmetric source; optional for a symmetric ciphertext, where it must match the " +
				"key in the header",
		},
		{Name: "SourceKeyVersionId", Note: "asymmetric source only"},
		{Name: "SourceEncryptionAlgorithm", Enum: encryptionSchemes, Note: "asymmetric source only"},
		actions.DryRunParam,
	},
	ResponseFields: blobFields,
	Errors: slices.Concat(
		actions.AliasOrKeyErrors, []string{protocol.CodeForbiddenKeyVersionNotFound}, actions.CryptoStateErrors,
		[]string{
			protocol.CodeInvalidParameter, protocol.CodeInvalidParameterWrongRegion, protocol.CodeUnsupportedOperation,
		},
		actions.DryRunErrors,
	),
	Handle: handleReEncrypt,
}

func handleReEncrypt(ctx context.Context, c *actions.Call) (err error) {
	cc := c.Crypto
	cc.Context, err = c.ParseEncryptionContext(actions.DestinationContextPrefix)
	if err != nil {
		return err
	}
	cc.SourceContext, err = c.ParseEncryptionContext(actions.SourceContextPrefix)
	if err != nil {
		return err
	}
	if c.Params.Value(paramSourceVersion) != "" || c.Params.Value(actions.ParamSourceAlgorithm) != "" {
		return reEncryptFromPair(ctx, cc)
	}
	cc.Blob, err = readNamedBlob(ctx, c, paramSourceKey)
	if err != nil {
		return err
	}
	return cc.RunOnView(ctx, reEncrypt)
}

// reEncrypt decrypts a symmetric ciphertext and encrypts the plaintext under the destination key, on one view.
func reEncrypt(cc *actions.CryptoCall, v *store.View) error {
	from := cc.Action.Permissions[0]
	to := cc.Action.Permissions[1]
	_, cipher, err := findNamedDecryptionKey(cc, v, paramSourceKey, from)
	if err != nil {
		return err
	}
	destination, err := findSymmetricKey(cc, v, "DestinationKeyId", to)
	if err != nil {
		return err
	}
	if !cc.SkipsCryptography() {
		cc.Plaintext, err = decryptBlob(cc, cipher, cc.SourceContext)
		if err != nil {
			return err
		}
		defer clear(cc.Plaintext)
		cc.IsText = cc.Blob.Text
	}
	return encryptAndRespond(cc, v, destination)
}

// reEncryptFromPair re-encrypts a ciphertext that was encrypted with the public half of one of this region's keys.
// Another region's ExportDataKey produces such ciphertexts.
func reEncryptFromPair(ctx context.Context, cc *actions.CryptoCall) error {
	for _, name := range []string{paramSourceKey, paramSourceVersion, actions.ParamSourceAlgorithm} {
		if cc.Params.Value(name) == "" {
			return wire.Missing(name)
		}
	}
	if !cc.SourceContext.Empty() {
		return wire.Invalid("SourceEncryptionContext", "a ciphertext from an asymmetric key has no encryption context")
	}
	ciphertext, err := cc.ReadCiphertext(paramBlob)
	if err != nil {
		return errNotDecrypted()
	}
	scheme := crypto.EncryptionScheme(cc.Params.Value(actions.ParamSourceAlgorithm))
	p, err := findSourcePair(ctx, cc, scheme, ciphertext)
	if err != nil {
		return err
	}
	if cc.SkipsCryptography() {
		return actions.ErrDryRun()
	}
	var plaintext crypto.Secret
	defer func() { plaintext.Wipe() }()
	err = cc.RunAsymmetric(ctx, cc.Owner(), func() (err error) {
		plaintext, err = p.decrypt(scheme, ciphertext)
		return err
	})
	if err != nil {
		return err
	}
	if len(plaintext) > crypto.MaxBlobBytes-crypto.BlobBytes(cc.Config().RegionID, 0) {
		return errNotDecrypted()
	}
	cc.Plaintext = plaintext
	return cc.RunOnView(ctx, func(cc *actions.CryptoCall, v *store.View) error {
		if err := p.recheckKey(v, cc.Action.Permissions[0]); err != nil {
			return err
		}
		destination, err := findSymmetricKey(cc, v, "DestinationKeyId", cc.Action.Permissions[1])
		if err != nil {
			return err
		}
		return encryptAndRespond(cc, v, destination)
	})
}

// findSourcePair finds the source key pair. It checks both keys and the ciphertext's length before the expensive
// decryption.
func findSourcePair(
	ctx context.Context, cc *actions.CryptoCall, scheme crypto.EncryptionScheme, ciphertext []byte,
) (p *pairCall, err error) {
	err = cc.RunOnView(ctx, func(cc *actions.CryptoCall, v *store.View) (err error) {
		p, err = findPair(cc.Call, v, paramSourceKey, paramSourceVersion, cc.Action.Permissions[0])
		if err != nil {
			return err
		}
		if p.key.Usage != crypto.UsageEncrypt {
			return errWrongKeyType(cc.Call, "key "+p.key.ID.String()+" has usage "+p.key.Usage)
		}
		if err := p.checkCiphertext(actions.ParamSourceAlgorithm, scheme, ciphertext); err != nil {
			return err
		}
		_, err = findSymmetricKey(cc, v, "DestinationKeyId", cc.Action.Permissions[1])
		return err
	})
	return p, err
}
