package key

import (
	"context"
	"errors"
	"math"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// Parameters of ImportKeyMaterial.
const (
	paramImportToken    = "ImportToken"
	paramMaterial       = "EncryptedKeyMaterial"
	paramMaterialExpire = "KeyMaterialExpireUnix"
)

// materialImport holds the key and the import token of an ImportKeyMaterial request, read from one view.
type materialImport struct {
	key   *store.Key
	hash  [16]byte // of the token
	token *store.ImportToken
	used  bool // this request has already consumed the token
}

func (im *materialImport) scheme() crypto.EncryptionScheme {
	return crypto.EncryptionScheme(im.token.Scheme)
}

var importKeyMaterialAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionImportKeyMaterial,
	Summary: "Imports material into a key with origin EXTERNAL. Later imports must use the same material.",
	Params: []actions.ParamSpec{
		keyIDParam,
		{
			Name:     "EncryptedKeyMaterial",
			Type:     actions.TypeBlob,
			Required: true,
			Note: "the material, wrapped under the public key from GetParametersForImport. A private key is in PKCS #8 " +
				"DER, and an HMAC key has 32 to 512 bytes (HMAC_224: from 28)",
		},
		{Name: "ImportToken", Type: actions.TypeBase64, Required: true},
		{Name: "KeyMaterialExpireUnix", Type: actions.TypeLong, Default: "0", Note: "Unix time in seconds; 0 means no expiry"},
	},
	Errors: keyErrors(
		protocol.CodeUnsupportedOrigin, protocol.CodeInvalidImportToken, protocol.CodeExpiredImportToken,
		protocol.CodeInvalidKeyMaterial,
		protocol.CodeRejectedStateModifiedFailed, protocol.CodeInvalidParameter,
	),
	Handle: handleImportKeyMaterial,
}

func handleImportKeyMaterial(ctx context.Context, c *actions.Call) error {
	expires, err := materialExpiry(c)
	if err != nil {
		return err
	}
	encrypted, err := c.ReadCiphertext(paramMaterial)
	if err != nil {
		return err
	}
	im, err := findImport(ctx, c)
	if err != nil {
		return err
	}
	if im.scheme() != crypto.RSAESPKCS1v15 {
		return decryptAndImport(ctx, c, im, encrypted, expires)
	}
	if err := consumeToken(ctx, c, im); err != nil {
		return err
	}
	if err := decryptAndImport(ctx, c, im, encrypted, expires); err != nil {
		return errTokenConsumed(c, err)
	}
	return nil
}

func decryptAndImport(ctx context.Context, c *actions.Call, im *materialImport, encrypted []byte, expires int64) error {
	material, err := decryptImport(ctx, c, im, encrypted)
	if err != nil {
		return err
	}
	defer material.Wipe()
	return importMaterial(ctx, c, im, material, expires)
}

// errTokenConsumed adds to the error of a failed import that its token is used up, and may modify err to do so. It
// replaces the codes that clients retry automatically, because a retry with the same token cannot succeed. An internal
// failure is returned unchanged.
func errTokenConsumed(c *actions.Call, err error) error {
	e := actions.ToAPIError(c, err)
	switch e.Code {
	case protocol.CodeInternalFailure: // the outcome may be unknown
		return err
	case protocol.CodeRejectedThrottling, protocol.CodeServiceUnavailableTemporary:
		cause := e.Message
		e = wire.NewError(protocol.CodeInvalidImportToken)
		e.Message = "The import failed: " + cause
	}
	e.Message += " The import token has been consumed; call GetParametersForImport for a new one."
	return e
}

// importMaterial proposes the import. If a concurrent write invalidates the command, it reads the key again and builds
// a new command.
func importMaterial(
	ctx context.Context, c *actions.Call, im *materialImport, material crypto.Secret, expires int64,
) error {
	propose := c.Propose
	for {
		body, err := importCommand(ctx, c, im, material)
		if err != nil {
			return err
		}
		body.ExpiresMs = expires
		command := &storepb.Command{Body: &storepb.Command_ImportKeyMaterial{ImportKeyMaterial: body}}
		_, err = propose(ctx, command, im.writeSubject())
		switch err {
		case errPrimaryChanged:
			propose = c.ProposeWithoutNonce // the first attempt used the nonce
		case actions.ErrConflict: // retry here: rerunning the handler could find the token consumed
		default:
			return err
		}
		err = c.Read(ctx, func(v *store.View) error {
			im.key, err = findExternalKey(c, v)
			return err
		})
		if err != nil {
			return err
		}
	}
}

// consumeToken consumes the token through the Raft log before the material is decrypted. Under PKCS #1 v1.5, whether a
// ciphertext decrypts reveals something about its plaintext (a padding oracle). A token therefore allows one attempt,
// even if requests go to several nodes concurrently.
func consumeToken(ctx context.Context, c *actions.Call, im *materialImport) error {
	command := &storepb.Command{Body: &storepb.Command_UseImportToken{UseImportToken: &storepb.UseImportToken{
		KeyId: actions.IDBytes(im.key.ID), TokenHash: im.hash[:],
	}}}
	_, err := c.ProposeWithoutNonce(ctx, command, im.writeSubject())
	im.used = err == nil
	return err
}

// writeSubject maps the result codes that are specific to an import. The handler has checked the same conditions, but
// the state may change before the command is applied.
func (im *materialImport) writeSubject() actions.WriteSubject {
	return actions.WriteSubject{Key: im.key.ID, Errors: actions.ResultErrors{
		storepb.Code_TOKEN_UNKNOWN: wire.NewError(protocol.CodeInvalidImportToken),
		storepb.Code_TOKEN_EXPIRED: wire.NewError(
			protocol.CodeExpiredImportToken, im.token.Expires.UTC().Format(wire.TimeLayout),
		),
		storepb.Code_MATERIAL_DIFFERS: errDifferentMaterial(),
		storepb.Code_IN_PAST:          wire.Invalid(paramMaterialExpire, "it must be in the future"),
		storepb.Code_PRIMARY_CHANGED:  errPrimaryChanged,
	}}
}

// maxExpiry is the end of the year 9999, in seconds since 1970.
const maxExpiry = 253402300799

// materialExpiry returns when the material expires, in Unix milliseconds, or 0 if it never does.
func materialExpiry(c *actions.Call) (int64, error) {
	seconds := c.IntParam(paramMaterialExpire)
	switch {
	case seconds == 0:
		return 0, nil
	case seconds > maxExpiry || seconds > math.MaxInt64/1000:
		return 0, wire.Invalid(paramMaterialExpire, "it is after the year 9999")
	case seconds <= c.Config().Now().Unix():
		return 0, wire.Invalid(paramMaterialExpire, "it must be in the future")
	}
	return seconds * 1000, nil
}

// findImport finds and authorizes the request's key, and finds its import token. It rejects an expired token, and
// treats a token of another key as unknown.
func findImport(ctx context.Context, c *actions.Call) (*materialImport, error) {
	raw, err := c.ReadBase64(paramImportToken)
	if err != nil {
		return nil, err
	}
	im := &materialImport{hash: importTokenHash(raw)}
	err = c.Read(ctx, func(v *store.View) error {
		im.key, err = findExternalKey(c, v)
		if err != nil {
			return err
		}
		if c.Conventions.ImportsAgain && im.key.ImportVersion.IsZero() {
			return wire.NewError(protocol.CodeInvalidKeyMaterial, "it is declared to exist, but the key has never had any")
		}
		im.token, err = v.ImportToken(im.hash)
		switch {
		case errors.Is(err, store.ErrTokenNotFound), err == nil && im.token.KeyID != im.key.ID:
			return wire.NewError(protocol.CodeInvalidImportToken)
		case err == nil && !c.Config().Now().Before(im.token.Expires):
			return wire.NewError(protocol.CodeExpiredImportToken, im.token.Expires.UTC().Format(wire.TimeLayout))
		}
		return err
	})
	return im, err
}

// decryptImport decrypts the material with the private key of the token, in a slot of the asymmetric queue. The caller
// must wipe the result.
func decryptImport(ctx context.Context, c *actions.Call, im *materialImport, encrypted []byte) (crypto.Secret, error) {
	binding := importBinding(c, im.key.ID, im.hash, im.scheme())
	private, err := c.Config().Backend.Unwrap(binding, im.token.Wrapped)
	if err != nil {
		return nil, err
	}
	defer private.Wipe()
	var material crypto.Secret
	// Imports queue separately from the caller's other asymmetric work, because being throttled for that work could
	// waste the token.
	err = c.RunAsymmetric(ctx, "imports of "+c.Owner(), func() error {
		pair, err := parseWrappingKey(private)
		if err == nil {
			material, err = pair.UnwrapImport(im.scheme(), encrypted, im.key.Algorithm())
		}
		return err
	})
	switch {
	case errors.Is(err, crypto.ErrDecrypt):
		reason := "it was not wrapped with " + im.token.Scheme + " under the import token's public key"
		if im.scheme() == crypto.RSAESPKCS1v15 {
			reason += ", or is not " + actions.Decimal(int64(im.key.Algorithm().MaterialBytes())) + " bytes long"
		} else if im.scheme().WrapsKey() {
			reason += ", or has fewer than 16 bytes"
		}
		e := wire.NewError(protocol.CodeInvalidKeyMaterial, reason)
		return nil, e.With(protocol.ErrorDetails{Reason: protocol.ReasonInvalidAsymmetricCiphertext})
	case errors.Is(err, crypto.ErrMaterial):
		return nil, wire.NewError(protocol.CodeInvalidKeyMaterial, err.Error())
	case errors.Is(err, crypto.ErrNotApproved):
		return nil, wire.NewError(
			protocol.CodeInvalidKeyMaterial, "its wrapping algorithm is not supported in FIPS-only mode",
		)
	}
	return material, err
}

// parseWrappingKey parses the private key of an import token, whose record does not have its size.
func parseWrappingKey(private crypto.Secret) (pair *crypto.PrivateKey, err error) {
	for _, a := range wrappingAlgorithms {
		pair, err = crypto.ParsePrivateKey(a, private)
		if err == nil {
			break
		}
	}
	return pair, err
}

// importCommand wraps the material and builds the command that stores it. The first import creates a key version. A
// later import must bring the same material and reuses that version, so that existing ciphertexts still decrypt.
func importCommand(
	ctx context.Context, c *actions.Call, im *materialImport, material crypto.Secret,
) (*storepb.ImportKeyMaterial, error) {
	k := im.key
	backend := c.Config().Backend
	algorithm := k.Algorithm()
	version := k.ImportVersion
	fingerprint := k.ImportFingerprint
	if len(fingerprint) == 0 {
		version = crypto.NewVersionID()
	}
	binding := crypto.MaterialBinding(c.Config().RegionID, k.ID, version, algorithm)
	if len(fingerprint) == 0 {
		var err error
		fingerprint, err = backend.Fingerprint(binding, material)
		if err != nil {
			return nil, err
		}
	} else {
		same, err := backend.SameMaterial(binding, fingerprint, material)
		if err != nil {
			return nil, err
		}
		if !same {
			return nil, errDifferentMaterial()
		}
	}
	wrapped, err := backend.Wrap(binding, material)
	if err != nil {
		return nil, err
	}
	if err := selfCheck(ctx, c, binding, wrapped); err != nil {
		return nil, err
	}
	token := im.hash[:]
	if im.used {
		token = nil
	}
	return &storepb.ImportKeyMaterial{
		KeyId:       actions.IDBytes(k.ID),
		TokenHash:   token,
		VersionId:   actions.IDBytes(version),
		Algorithm:   uint32(algorithm),
		Wrapped:     wrapped,
		Fingerprint: fingerprint,
	}, nil
}

func errDifferentMaterial() error {
	return wire.NewError(protocol.CodeInvalidKeyMaterial, "it differs from the material that was previously imported into the key")
}

var deleteKeyMaterialAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionDeleteKeyMaterial,
	Summary: "Destroys imported key material and sets the key to PendingImport. Does nothing if the key has no material.",
	Params:  []actions.ParamSpec{keyIDParam},
	Errors:  keyErrors(protocol.CodeUnsupportedOrigin, protocol.CodeRejectedDeletionProtection),
	Handle:  handleDeleteKeyMaterial,
}

// handleDeleteKeyMaterial checks the deletion protection itself, because the command ignores it: every release must
// apply a log alike.
func handleDeleteKeyMaterial(ctx context.Context, c *actions.Call) error {
	id, err := c.AuthorizeKeyWrite(ctx, "KeyId", c.Action.Permissions[0])
	if err != nil {
		return err
	}
	err = checkBeforeWrite(ctx, c, id, func(_ *store.View, k *store.Key) error {
		if k.DeletionProtection && k.Origin == actions.OriginExternal && !k.PrimaryVersion.IsZero() {
			return actions.ErrDeletionProtection(k.ID)
		}
		return nil
	})
	if err != nil {
		return err
	}
	body := &storepb.DeleteKeyMaterial{KeyId: actions.IDBytes(id)}
	command := &storepb.Command{Body: &storepb.Command_DeleteKeyMaterial{DeleteKeyMaterial: body}}
	resultErrors := actions.ResultErrors{storepb.Code_UNSUPPORTED_ORIGIN: errUnsupportedOrigin(c, id, actions.OriginKMS)}
	_, err = c.Propose(ctx, command, actions.WriteSubject{Key: id, Errors: resultErrors})
	return err
}
