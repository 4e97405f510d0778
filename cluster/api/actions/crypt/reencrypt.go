package crypt

import (
	"context"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
)

// These parameters identify an asymmetric source key, which needs all three.
const (
	paramSourceKey     = "SourceKeyId"
	paramSourceVersion = "SourceKeyVersionId"
)

var reEncryptAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionReEncrypt,
	DryRun:  true,
	Summary: "Opens a blob and seals the content under another key, without showing it.",
	Params: []actions.ParamSpec{
		blobParam,
		{Name: "DestinationKeyId", Type: actions.TypeKeyID, Required: true, Alias: true, Note: "key id, key ARN, alias or alias ARN"},
		actions.ContextSpec("SourceEncryptionContext"), actions.ContextSpec("DestinationEncryptionContext"),
		{Name: "SourceKeyId", Type: actions.TypeKeyID, Alias: true, Note: "needed with an asymmetric source; with a blob it may be sent and must then be the key inside"},
		{Name: "SourceKeyVersionId", Note: "asymmetric source only"},
		{Name: "SourceEncryptionAlgorithm", Enum: encryptionSchemes, Note: "asymmetric source only"},
		actions.DryRunParam,
	},
	States:         actions.CryptoStates,
	ResponseFields: blobFields,
	Errors: slices.Concat(actions.AliasOrKeyErrors, []string{protocol.CodeForbiddenKeyVersionNotFound}, actions.CryptoStateErrors,
		[]string{protocol.CodeInvalidParameter, protocol.CodeInvalidParameterWrongRegion, protocol.CodeUnsupportedOperation}, actions.DryRunErrors),
	Handle: handleReEncrypt,
}

func handleReEncrypt(ctx context.Context, c *actions.Call) (err error) {
	w := c.Crypto
	w.Context, err = c.ParseEncryptionContext(actions.DestinationContextPrefix)
	if err != nil {
		return err
	}
	w.SourceContext, err = c.ParseEncryptionContext(actions.SourceContextPrefix)
	if err != nil {
		return err
	}
	if c.Params.Value(paramSourceVersion) != "" || c.Params.Value(actions.ParamSourceAlgorithm) != "" {
		return reEncryptFromPair(w, ctx)
	}
	w.Blob, err = readBlob(c)
	if err != nil {
		return err
	}
	return w.RunOnView(ctx, reEncrypt)
}

// reEncrypt decrypts a symmetric ciphertext and encrypts the plaintext under the destination key, on one view.
func reEncrypt(w *actions.CryptoCall, v *store.View) error {
	from := w.Action.Permissions[0]
	to := w.Action.Permissions[1]
	source, x, err := findDecryptionKey(w, v, from)
	if err != nil {
		return err
	}
	if err := checkSource(w, v, source, from); err != nil {
		return err
	}
	destination, err := findSymmetricKey(w, v, "DestinationKeyId", to)
	if err != nil {
		return err
	}
	if !w.IsDryRun() {
		w.Plaintext, err = decryptBlob(w, x, w.SourceContext)
		if err != nil {
			return err
		}
		defer clear(w.Plaintext)
		w.IsText = w.Blob.Text
	}
	return encryptAndRespond(w, v, destination)
}

// checkSource checks that SourceKeyId, if it was sent, names the key in the blob's header.
func checkSource(w *actions.CryptoCall, v *store.View, source *store.Key, permission protocol.Permission) error {
	if w.Params.Value(paramSourceKey) == "" {
		return nil
	}
	named, err := w.FindKey(v, paramSourceKey, permission)
	if err != nil {
		return err
	}
	if named.ID != source.ID {
		return wire.Invalid(paramSourceKey, "the blob was sealed under another key")
	}
	return nil
}

// reEncryptFromPair re-encrypts a ciphertext that was encrypted with the public half of one of this region's keys.
// Another region's ExportDataKey produces such ciphertexts.
func reEncryptFromPair(w *actions.CryptoCall, ctx context.Context) error {
	for _, name := range []string{paramSourceKey, paramSourceVersion, actions.ParamSourceAlgorithm} {
		if w.Params.Value(name) == "" {
			return wire.Missing(name)
		}
	}
	if !w.SourceContext.Empty() {
		return wire.Invalid("SourceEncryptionContext", "what an asymmetric key encrypted has none")
	}
	ciphertext, err := w.ReadBase64(paramBlob)
	if err != nil {
		return errNotDecrypted()
	}
	scheme := crypto.EncryptionScheme(w.Params.Value(actions.ParamSourceAlgorithm))
	p, err := findSourcePair(w, ctx, scheme, ciphertext)
	if err != nil {
		return err
	}
	if w.IsDryRun() {
		return actions.ErrDryRun()
	}
	var plaintext crypto.Secret
	defer func() { plaintext.Wipe() }()
	err = w.RunAsymmetric(ctx, w.Owner(), func() (err error) {
		plaintext, err = p.decrypt(scheme, ciphertext)
		return err
	})
	if err != nil {
		return err
	}
	if len(plaintext) > crypto.MaxBlobBytes-crypto.BlobBytes(w.Config().RegionID, 0) {
		return errNotDecrypted()
	}
	w.Plaintext = plaintext
	return w.RunOnView(ctx, func(w *actions.CryptoCall, v *store.View) error {
		if err := p.recheckKey(v, w.Action.Permissions[0]); err != nil {
			return err
		}
		destination, err := findSymmetricKey(w, v, "DestinationKeyId", w.Action.Permissions[1])
		if err != nil {
			return err
		}
		return encryptAndRespond(w, v, destination)
	})
}

// findSourcePair finds the source key pair. It checks both keys and the ciphertext's length before the expensive
// decryption.
func findSourcePair(w *actions.CryptoCall, ctx context.Context, scheme crypto.EncryptionScheme, ciphertext []byte) (p *pairCall, err error) {
	err = w.RunOnView(ctx, func(w *actions.CryptoCall, v *store.View) (err error) {
		p, err = findPair(w.Call, v, paramSourceKey, paramSourceVersion, w.Action.Permissions[0])
		if err != nil {
			return err
		}
		if p.key.Usage != actions.UsageEncrypt {
			return errUnsupported(w.Call, "key "+p.key.ID.String()+" is for "+p.key.Usage)
		}
		if err := p.checkCiphertext(actions.ParamSourceAlgorithm, scheme, ciphertext); err != nil {
			return err
		}
		_, err = findSymmetricKey(w, v, "DestinationKeyId", w.Action.Permissions[1])
		return err
	})
	return p, err
}
