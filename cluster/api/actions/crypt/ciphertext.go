package crypt

import (
	"cmp"
	"context"
	"errors"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
)

// paramBlob is the parameter with the ciphertext of Decrypt and ReEncrypt.
const paramBlob = "CiphertextBlob"

// errInvalidBlob is the only error for a blob that is corrupt, has another encryption context, or is not Meridian's.
// Telling these cases apart would leak information about the plaintext.
func errInvalidBlob() *wire.Error {
	return errInvalidBlobBecause("it is corrupt, the encryption context does not match, or it is not a Meridian ciphertext")
}

// errInvalidBlobBecause rejects a blob for a reason that its header shows, and that reveals nothing about its
// plaintext. If the reason quotes the header, the caller must replace the error's cause.
func errInvalidBlobBecause(reason string) *wire.Error {
	e := wire.Invalid(paramBlob, reason)
	e.Details.Reason = protocol.ReasonInvalidCiphertext
	e.Message = "CiphertextBlob does not open: " + reason + "."
	return e
}

// errMissingVersion reports that the blob's key version does not exist. The caller must already be authorized on the
// key.
func errMissingVersion(blob *crypto.Blob) *wire.Error {
	e := errInvalidBlobBecause("it needs version " + blob.VersionID.String() + " of key " + blob.KeyID.String() +
		", which this region does not have. The ciphertext is corrupt, or the region was restored from a backup that " +
		"is older than the version, or the version has not arrived because the region's partner is unreachable")
	return e.WithCause(paramBlob, "it needs a key version that this region does not have")
}

// readBlob decodes and parses CiphertextBlob. The result points into the call's scratch space.
func readBlob(c *actions.Call) (crypto.Blob, error) {
	if c.Conventions.IgnoresCiphertext {
		return crypto.Blob{}, nil
	}
	text := c.CiphertextBase64(paramBlob)
	n := actions.DecodedLen(text)
	if int64(n) > blobParam.Max {
		return crypto.Blob{}, errInvalidBlob()
	}
	if n < 0 {
		return crypto.Blob{}, wire.Invalid(paramBlob, actions.ReasonNotBase64)
	}
	raw, ok := actions.DecodeBase64(c.Scratch(n), text)
	if !ok {
		return crypto.Blob{}, wire.Invalid(paramBlob, actions.ReasonNotBase64)
	}
	blob, err := crypto.ParseBlob(raw)
	if err != nil && crypto.IsBase64OfBlob(raw) {
		return crypto.Blob{}, errInvalidBlobBecause(
			"it is Base64-encoded twice. Send the CiphertextBlob from the response unchanged",
		)
	}
	if err != nil {
		return crypto.Blob{}, errInvalidBlob()
	}
	return blob, nil
}

// readNamedBlob is readBlob for an action whose parameter may name the ciphertext's key. If the wire format also has
// other kinds of keys behind that action, the type of the named key explains a failure better than the blob does.
func readNamedBlob(ctx context.Context, c *actions.Call, param string) (crypto.Blob, error) {
	blob, err := readBlob(c)
	if err == nil || !c.Conventions.DecryptChecksKey || c.Params.Value(param) == "" {
		return blob, err
	}
	return blob, c.Read(ctx, func(v *store.View) error {
		named, errKey := c.FindKey(v, param, c.Action.Permissions[0])
		if errKey != nil {
			return errKey
		}
		return cmp.Or(checkNamedKind(c, named, param), err)
	})
}

// checkNamedKind rejects a key that a parameter names for a symmetric ciphertext, if it is of another kind.
func checkNamedKind(c *actions.Call, named *store.Key, param string) error {
	if named.Algorithm().Kind() == crypto.KindCipher {
		return nil
	}
	e := errWrongKeyType(c, "key "+named.ID.String()+" has spec "+named.Spec)
	e.Details.Parameter = param
	return e.WithCause(param, problemWrongKeyType)
}

// checkBlobRegion rejects a blob of another region and names that region, unless this region has the blob's key and the
// key has ever been replicated. It also passes the partner's blob if its key was deleted here, so that the caller reports
// the missing key as it does for this region's blobs.
func checkBlobRegion(c *actions.Call, v *store.View, blob *crypto.Blob) error {
	local := c.Config().RegionID
	if blob.Region == local {
		return nil
	}
	switch k, err := v.Key(blob.KeyID); {
	case err == nil && k.Replication != nil:
		return nil
	case errors.Is(err, store.ErrKeyNotFound):
		if isDeleted, err := isDeletedKeyOfPair(v, blob); err != nil || isDeleted {
			return err
		}
	case err != nil:
		return err
	}
	e := c.ErrWrongRegion(paramBlob, blob.Region)
	e.Message = "This blob was sealed in " + blob.Region + " by key " + blob.KeyID.String() + " version " +
		blob.VersionID.String() +
		". This region, " + local + ", can't open it. Ask that region, or move the ciphertext: " +
		"meridian reencrypt KEY --to-region " + local
	return e
}

// isDeletedKeyOfPair reports whether the current partner made the blob, under a key that was deleted in this region.
func isDeletedKeyOfPair(v *store.View, blob *crypto.Blob) (bool, error) {
	pair, err := v.Pair()
	if err != nil || !pair.Exists() || pair.Partner != blob.Region {
		return false, err
	}
	return v.IsKeyDeleted(blob.KeyID)
}

// findDecryptionKey finds the key that cc.Blob names, checks the permission and the key's state, and returns the cipher
// of the blob's version. It rejects a blob whose header names another algorithm than the stored version has. It adds
// the version to the audit record.
func findDecryptionKey(
	cc *actions.CryptoCall, v *store.View, permission protocol.Permission,
) (*store.Key, crypto.Cipher, error) {
	if err := checkBlobRegion(cc.Call, v, &cc.Blob); err != nil {
		return nil, nil, cc.MarkDeletedKey(v, cc.Blob.KeyID, permission.Action, err)
	}
	k, err := cc.FindKeyByID(v, cc.Blob.KeyID, permission.Action)
	if err != nil {
		return nil, nil, err
	}
	if err := checkKey(cc.Call, k, crypto.KindCipher); err != nil {
		return nil, nil, err
	}
	// An imported key only ever has one material. If a restore loses the first import, the next import gives that
	// material another version id, so the id in the blob selects nothing. It is still authenticated.
	versionID := cc.Blob.VersionID
	if k.Origin == actions.OriginExternal {
		versionID = k.PrimaryVersion
	}
	version, err := cc.LoadVersion(v, k, versionID)
	if errors.Is(err, store.ErrVersionNotFound) {
		return nil, nil, errMissingVersion(&cc.Blob)
	}
	if err != nil {
		return nil, nil, err
	}
	if version.Algorithm != cc.Blob.Algorithm {
		return nil, nil, errInvalidBlob()
	}
	cc.Record.AddKeyVersion(k.ID, version.ID)
	cipher, err := cc.Cipher(v, k, version)
	return k, cipher, err
}

// findNamedDecryptionKey is like findDecryptionKey, and also checks that a parameter, if it was sent, names the same key.
// It checks the permission on the named key before it compares the two. A dry run that ignores the ciphertext checks
// only the named key, and gets no cipher.
func findNamedDecryptionKey(
	cc *actions.CryptoCall, v *store.View, param string, permission protocol.Permission,
) (*store.Key, crypto.Cipher, error) {
	if cc.Conventions.IgnoresCiphertext {
		k, err := findSymmetricKey(cc, v, param, permission)
		return k, nil, err
	}
	k, cipher, err := findDecryptionKey(cc, v, permission)
	if err != nil || cc.Params.Value(param) == "" {
		return k, cipher, err
	}
	named, err := cc.FindExpectedKey(v, k, param, permission)
	if err != nil {
		return nil, nil, err
	}
	if named.ID != k.ID {
		e := wire.Invalid(param, "the ciphertext was encrypted under a different key")
		e.Details.Reason = protocol.ReasonIncorrectKey
		return nil, nil, e
	}
	return k, cipher, nil
}

// decryptBlob decrypts cc.Blob into scratch space. If that fails and the context has a legacy form, it tries that form
// too.
func decryptBlob(cc *actions.CryptoCall, cipher crypto.Cipher, context actions.RequestContext) ([]byte, error) {
	plaintext, err := cc.Blob.Open(cc.Scratch(cc.Blob.PlaintextBytes()), cipher, context.Context)
	if err != nil && context.Legacy != nil {
		plaintext, err = cc.Blob.Open(cc.Scratch(cc.Blob.PlaintextBytes()), cipher, *context.Legacy)
	}
	if err != nil {
		return nil, errInvalidBlob()
	}
	return plaintext, nil
}

var blobParam = actions.ParamSpec{
	Name: paramBlob, Type: actions.TypeBlob, Required: true, Max: crypto.MaxBlobBytes, Note: "Base64",
}
