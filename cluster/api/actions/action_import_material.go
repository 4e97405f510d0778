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
	if err := c.consumeToken(ctx, im); err != nil {
		return err
	}
	if err := c.decryptAndImport(ctx, im, encrypted, expires); err != nil {
		return c.errTokenConsumed(err)
	}
	return nil
}

func (c *Call) decryptAndImport(ctx context.Context, im *materialImport, encrypted []byte, expires int64) error {
	material, err := c.decryptImport(ctx, im, encrypted)
	if err != nil {
		return err
	}
	defer material.Wipe()
	return c.importMaterial(ctx, im, material, expires)
}

// errTokenConsumed adds to the error of a failed import that its token is used up. It replaces the codes that clients
// retry automatically, because a retry with the same token cannot succeed.
func (c *Call) errTokenConsumed(err error) error {
	e := toAPIError(c, err)
	switch e.Code {
	case protocol.CodeInternalFailure: // the outcome may be unknown
		return err
	case protocol.CodeRejectedThrottling, protocol.CodeServiceUnavailableTemporary:
		cause := e.Message
		e = wire.NewError(protocol.CodeInvalidImportToken)
		e.Message = "The import was not done: " + cause
	}
	e.Message += " The import token is used up; GetParametersForImport gives another."
	return e
}

// importMaterial proposes the import. If a concurrent write invalidates the command, it reads the key again and builds
// a new command.
func (c *Call) importMaterial(ctx context.Context, im *materialImport, material crypto.Secret, expires int64) error {
	propose := c.propose
	for {
		body, err := c.importCommand(im, material)
		if err != nil {
			return err
		}
		body.ExpiresMs = expires
		command := &storepb.Command{Body: &storepb.Command_ImportKeyMaterial{ImportKeyMaterial: body}}
		_, err = propose(ctx, command, im.writeSubject())
		switch err {
		case errPrimaryChanged:
			propose = c.proposeWithoutNonce // the first attempt used the nonce
		case errConflict: // retry here: rerunning the handler could find the token consumed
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

// consumeToken consumes the token through the Raft log before the material is decrypted. Under PKCS #1 v1.5, whether a
// ciphertext decrypts reveals something about its plaintext (a padding oracle). A token therefore allows one attempt,
// even if requests go to several nodes concurrently.
func (c *Call) consumeToken(ctx context.Context, im *materialImport) error {
	_, err := c.proposeWithoutNonce(ctx, &storepb.Command{Body: &storepb.Command_UseImportToken{UseImportToken: &storepb.UseImportToken{
		KeyId: idBytes(im.key.ID), TokenHash: im.hash[:],
	}}}, im.writeSubject())
	im.used = err == nil
	return err
}

// writeSubject maps the result codes that are specific to an import. The handler has checked the same conditions, but
// the state may change before the command is applied.
func (im *materialImport) writeSubject() writeSubject {
	return writeSubject{key: im.key.ID, errors: resultErrors{
		storepb.Code_TOKEN_UNKNOWN:    wire.NewError(protocol.CodeInvalidImportToken),
		storepb.Code_TOKEN_EXPIRED:    wire.NewError(protocol.CodeExpiredImportToken, im.token.Expires.UTC().Format(wire.TimeLayout)),
		storepb.Code_MATERIAL_DIFFERS: errDifferentMaterial(),
		storepb.Code_IN_PAST:          wire.Invalid(paramMaterialExpire, "it must be later than now"),
		storepb.Code_PRIMARY_CHANGED:  errPrimaryChanged,
	}}
}

// maxExpiry is the end of the year 9999, in seconds since 1970.
const maxExpiry = 253402300799

// materialExpiry returns when the material expires, in Unix milliseconds, or 0 if it never does.
func (c *Call) materialExpiry() (int64, error) {
	seconds := c.intParam(paramMaterialExpire)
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

// findImport finds the request's key and import token. A token of another key is treated as unknown.
func (c *Call) findImport(ctx context.Context) (*materialImport, error) {
	raw, err := c.readBase64(paramImportToken)
	if err != nil {
		return nil, err
	}
	im := &materialImport{hash: importTokenHash(raw)}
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
func (c *Call) decryptImport(ctx context.Context, im *materialImport, encrypted []byte) (crypto.Secret, error) {
	binding := c.importBinding(im.key.ID, im.hash, im.scheme())
	private, err := c.service.cfg.Backend.Unwrap(binding, im.token.Wrapped)
	if err != nil {
		return nil, err
	}
	defer private.Wipe()
	var material crypto.Secret
	size := algorithmOf(im.key.Spec).MaterialBytes()
	// Imports queue separately from the caller's other asymmetric work, because being throttled for that work could
	// waste the token.
	err = c.runQueued(ctx, c.service.asymmetric, "imports of "+c.Owner(), func() error {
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

// importCommand wraps the material and builds the command that stores it. The first import creates a key version. A
// later import must bring the same material and reuses that version, so that existing ciphertexts still decrypt.
func (c *Call) importCommand(im *materialImport, material crypto.Secret) (*storepb.ImportKeyMaterial, error) {
	k := im.key
	backend := c.service.cfg.Backend
	algorithm := algorithmOf(k.Spec)
	version := k.ImportVersion
	fingerprint := k.ImportFingerprint
	if len(fingerprint) == 0 {
		version = crypto.NewVersionID()
	}
	binding := crypto.MaterialOf(c.service.cfg.RegionID, k.ID, version, algorithm)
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
	if err := backend.SelfCheck(binding, wrapped); err != nil {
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

func errDifferentMaterial() error {
	return wire.NewError(protocol.CodeInvalidKeyMaterial, "it is not the material that the key had before")
}

func handleDeleteKeyMaterial(ctx context.Context, c *Call) error {
	return c.changeKey(ctx, func(id crypto.KeyID) (*storepb.Command, resultErrors) {
		body := &storepb.DeleteKeyMaterial{KeyId: idBytes(id)}
		return &storepb.Command{Body: &storepb.Command_DeleteKeyMaterial{DeleteKeyMaterial: body}}, resultErrors{
			storepb.Code_UNSUPPORTED_ORIGIN: c.errUnsupportedOrigin(id, originKMS),
		}
	})
}
