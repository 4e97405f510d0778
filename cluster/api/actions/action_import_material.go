package actions

import (
	"context"
	"errors"
	"math"

	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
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

// importing is what an import of key material stands on: the key and the token, of one view.
type importing struct {
	key   *store.Key
	hash  [16]byte
	token *store.ImportToken
	used  bool // the token is used up already
}

func (im *importing) scheme() crypto.EncryptionScheme {
	return crypto.EncryptionScheme(im.token.Scheme)
}

func handleImportKeyMaterial(ctx context.Context, c *Call) error {
	expires, err := c.materialExpiry()
	if err != nil {
		return err
	}
	encrypted, err := c.readBase64(paramMaterial)
	if err != nil {
		return err
	}
	im, err := c.findImport(ctx)
	if err != nil {
		return err
	}
	if im.scheme() != crypto.RSAESPKCS1v15 {
		return c.decryptAndImport(ctx, im, encrypted, expires)
	}
	if err := c.useToken(ctx, im); err != nil {
		return err
	}
	if err := c.decryptAndImport(ctx, im, encrypted, expires); err != nil {
		return c.errTokenGone(err)
	}
	return nil
}

func (c *Call) decryptAndImport(ctx context.Context, im *importing, encrypted []byte, expires int64) error {
	material, err := c.decryptImport(ctx, im, encrypted)
	if err != nil {
		return err
	}
	defer material.Wipe()
	return c.importMaterial(ctx, im, material, expires)
}

// errTokenGone says of an import that failed that its token is used up. It is never one that clients repeat as it is.
func (c *Call) errTokenGone(err error) error {
	e := apiError(c, err)
	switch e.Code {
	case protocol.CodeInternalFailure: // and whether it was done may be unknown
		return err
	case protocol.CodeRejectedThrottling, protocol.CodeServiceUnavailableTemporary:
		cause := e.Message
		e = wire.NewError(protocol.CodeInvalidImportToken)
		e.Message = "The import was not done: " + cause
	}
	e.Message += " The import token is used up; GetParametersForImport gives another."
	return e
}

// importMaterial proposes the import. When another import of the key comes first, what is proposed no longer fits, and is
// made once more.
func (c *Call) importMaterial(ctx context.Context, im *importing, material crypto.Secret, expires int64) error {
	propose := c.propose
	for {
		body, err := c.importCommand(im, material)
		if err != nil {
			return err
		}
		body.ExpiresMs = expires
		command := &storepb.Command{Body: &storepb.Command_ImportKeyMaterial{ImportKeyMaterial: body}}
		_, err = propose(ctx, command, im.subject())
		switch err {
		case errPrimaryChanged:
			propose = c.proposeOwn // the nonce is used
		case errOvertaken: // the handler can't begin anew: the token may be used
		default:
			return err
		}
		err = c.read(ctx, func(v *store.View) error {
			im.key, err = c.findExternalKey(v)
			return err
		})
		if err != nil {
			return err
		}
	}
}

// useToken uses the token up before the decryption, in the name of the region: whoever asks a second time is told that
// there is no such token, on whatever node and however often at once. Under PKCS #1 v1.5 whether a ciphertext decrypts
// tells about what is in it.
func (c *Call) useToken(ctx context.Context, im *importing) error {
	_, err := c.proposeOwn(ctx, &storepb.Command{Body: &storepb.Command_UseImportToken{UseImportToken: &storepb.UseImportToken{
		KeyId: idBytes(im.key.ID), TokenHash: im.hash[:],
	}}}, im.subject())
	im.used = err == nil
	return err
}

// subject has what ImportKeyMaterial alone comes to: what was seen before may have changed since.
func (im *importing) subject() subject {
	return subject{key: im.key.ID, refusals: refusals{
		storepb.Code_TOKEN_UNKNOWN:    wire.NewError(protocol.CodeInvalidImportToken),
		storepb.Code_TOKEN_EXPIRED:    wire.NewError(protocol.CodeExpiredImportToken, im.token.Expires.UTC().Format(wire.TimeLayout)),
		storepb.Code_MATERIAL_DIFFERS: errOtherMaterial(),
		storepb.Code_IN_PAST:          wire.Invalid(paramMaterialExpire, "it must be later than now"),
		storepb.Code_PRIMARY_CHANGED:  errPrimaryChanged,
	}}
}

// maxExpiry is the end of the year 9999, in seconds since 1970.
const maxExpiry = 253402300799

// materialExpiry reads when the material is to expire, in Unix milliseconds; 0: never.
func (c *Call) materialExpiry() (int64, error) {
	seconds := c.integer(paramMaterialExpire)
	switch {
	case seconds == 0:
		return 0, nil
	case seconds > maxExpiry || seconds > math.MaxInt64/1000:
		return 0, wire.Invalid(paramMaterialExpire, "it is after the year 9999")
	case seconds <= c.service.cfg.Now().Unix():
		return 0, wire.Invalid(paramMaterialExpire, "it must be later than now")
	}
	return seconds * 1000, nil
}

// findImport finds key and token of the request. A token of another key is an unknown one.
func (c *Call) findImport(ctx context.Context) (*importing, error) {
	raw, err := c.readBase64(paramImportToken)
	if err != nil {
		return nil, err
	}
	im := &importing{hash: importTokenHash(raw)}
	err = c.read(ctx, func(v *store.View) error {
		im.key, err = c.findExternalKey(v)
		if err != nil {
			return err
		}
		im.token, err = v.ImportToken(im.hash)
		switch {
		case errors.Is(err, store.ErrTokenNotFound), err == nil && im.token.KeyID != im.key.ID:
			return wire.NewError(protocol.CodeInvalidImportToken)
		case err == nil && !c.service.cfg.Now().Before(im.token.Expires):
			return wire.NewError(protocol.CodeExpiredImportToken, im.token.Expires.UTC().Format(wire.TimeLayout))
		}
		return err
	})
	return im, err
}

// decryptImport decrypts the material with the private key of the token.
func (c *Call) decryptImport(ctx context.Context, im *importing, encrypted []byte) (crypto.Secret, error) {
	binding := c.importBinding(im.key.ID, im.hash, im.scheme())
	private, err := c.service.cfg.Backend.Unwrap(binding, im.token.Wrapped)
	if err != nil {
		return nil, err
	}
	defer private.Wipe()
	var material crypto.Secret
	size := algorithmOf(im.key.Spec).MaterialBytes()
	// In a line of their own: to be sent away for the caller's signatures may cost the token.
	err = c.inTurn(ctx, c.service.asymmetric, "imports of "+c.Owner(), func() error {
		pair, err := crypto.ParsePrivateKey(binding.Algorithm, private)
		if err == nil {
			material, err = pair.DecryptImport(im.scheme(), encrypted, size)
		}
		return err
	})
	switch {
	case errors.Is(err, crypto.ErrDecrypt):
		return nil, wire.NewError(protocol.CodeInvalidKeyMaterial, "it does not decrypt under the public key of the token, or is not "+decimal(int64(size))+" bytes long")
	case errors.Is(err, crypto.ErrNotApproved):
		return nil, wire.NewError(protocol.CodeInvalidKeyMaterial, "its wrapping algorithm is not served in FIPS-only mode")
	}
	return material, err
}

// importCommand wraps the material for its version: a new one at first, later always the same, since only the same
// material can be imported again and what was sealed under it has to open.
func (c *Call) importCommand(im *importing, material crypto.Secret) (*storepb.ImportKeyMaterial, error) {
	k := im.key
	backend := c.service.cfg.Backend
	algorithm := algorithmOf(k.Spec)
	version := k.ImportVersion
	fingerprint := k.ImportFingerprint
	if len(fingerprint) == 0 {
		version = crypto.NewVersionID()
	}
	place := crypto.MaterialOf(c.service.cfg.RegionID, k.ID, version, algorithm)
	if len(fingerprint) == 0 {
		var err error
		fingerprint, err = backend.Fingerprint(place, material)
		if err != nil {
			return nil, err
		}
	} else {
		same, err := backend.SameMaterial(place, fingerprint, material)
		if err != nil {
			return nil, err
		}
		if !same {
			return nil, errOtherMaterial()
		}
	}
	wrapped, err := backend.Wrap(place, material)
	if err != nil {
		return nil, err
	}
	if err := backend.SelfCheck(place, wrapped); err != nil {
		return nil, err
	}
	token := im.hash[:]
	if im.used {
		token = nil
	}
	return &storepb.ImportKeyMaterial{
		KeyId: idBytes(k.ID), TokenHash: token, VersionId: idBytes(version), Algorithm: uint32(algorithm), Wrapped: wrapped, Fingerprint: fingerprint,
	}, nil
}

func errOtherMaterial() error {
	return wire.NewError(protocol.CodeInvalidKeyMaterial, "it is not the material that the key had before")
}

func handleDeleteKeyMaterial(ctx context.Context, c *Call) error {
	return c.changeKey(ctx, func(id crypto.KeyID) (*storepb.Command, refusals) {
		body := &storepb.DeleteKeyMaterial{KeyId: idBytes(id)}
		return &storepb.Command{Body: &storepb.Command_DeleteKeyMaterial{DeleteKeyMaterial: body}}, refusals{
			storepb.Code_UNSUPPORTED_ORIGIN: c.errUnsupportedOrigin(id, originOwn),
		}
	})
}
