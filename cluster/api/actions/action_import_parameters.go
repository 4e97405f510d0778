package actions

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"time"

	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

const (
	// importTokenTTL is how long an import token is valid (see Alibaba Cloud's page on GetParametersForImport).
	importTokenTTL = 24 * time.Hour
	// importTokenBytes is the length of a token, which is random.
	importTokenBytes = 32
	// maxImportTokens bounds the region's import tokens, which take a kilobyte each. A key has at most ten. At the
	// limit, a key that already has tokens gets a new one in place of its oldest.
	maxImportTokens = 10_000
)

// importTokenHash returns the hash under which a token is stored. The token itself is never stored.
func importTokenHash(token []byte) (hash [16]byte) {
	sum := sha256.Sum256(token)
	return [16]byte(sum[:])
}

// importBinding returns the binding under which a token's private key is wrapped. It includes the scheme, so that the
// private key cannot be used with another one.
func (c *Call) importBinding(id crypto.KeyID, hash [16]byte, scheme crypto.EncryptionScheme) crypto.Binding {
	return crypto.Binding{
		Region: c.service.cfg.RegionID, KeyID: id, VersionID: crypto.VersionID(hash), Algorithm: crypto.AlgorithmRSA2048,
		Purpose: crypto.PurposeImport, Name: string(scheme),
	}
}

func handleGetParametersForImport(ctx context.Context, c *Call) error {
	scheme := crypto.EncryptionScheme(c.Params.Value("WrappingAlgorithm"))
	switch {
	case c.Params.Value("WrappingKeySpec") != specRSA2048:
		return wire.Invalid("WrappingKeySpec", "only "+specRSA2048+" is served")
	case scheme == crypto.SM2PKE:
		return wire.Invalid("WrappingAlgorithm", string(scheme)+" does not go with "+specRSA2048)
	case scheme.Available() != nil:
		return wire.Invalid("WrappingAlgorithm", string(scheme)+" is not served in FIPS-only mode")
	}
	k, err := c.findKeyForToken(ctx)
	if err != nil {
		return err
	}
	pair, err := c.newKeyPair(ctx, crypto.AlgorithmRSA2048)
	if err != nil {
		return err
	}
	token := make(crypto.Secret, importTokenBytes)
	defer token.Wipe()
	rand.Read(token)
	hash := importTokenHash(token)
	material, err := pair.Marshal()
	if err != nil {
		return err
	}
	defer material.Wipe()
	wrapped, err := c.service.cfg.Backend.Wrap(c.importBinding(k.ID, hash, scheme), material)
	if err != nil {
		return err
	}
	result, err := c.propose(ctx, &storepb.Command{Body: &storepb.Command_CreateImportToken{CreateImportToken: &storepb.CreateImportToken{
		KeyId: idBytes(k.ID), TokenHash: hash[:], Wrapped: wrapped, Scheme: string(scheme), TtlMs: importTokenTTL.Milliseconds(), Limit: maxImportTokens,
	}}}, writeSubject{key: k.ID, errors: resultErrors{storepb.Code_LIMIT: errTooManyTokens()}})
	if err != nil {
		return err
	}
	c.Response.Text("KeyId", k.ID.String())
	c.Response.Base64(paramImportToken, token)
	c.Response.Base64("PublicKey", pair.Public().DER())
	c.Response.Time("TokenExpireTime", time.UnixMilli(result.ExpiresMs))
	return nil
}

func errTooManyTokens() *wire.Error {
	return wire.Throttled("too many import tokens of the region wait to be used or to expire", time.Minute)
}

// findKeyForToken finds the request's key, and fails early if the region has reached its limit of tokens, so that no
// key pair is generated in vain.
func (c *Call) findKeyForToken(ctx context.Context) (found *store.Key, err error) {
	err = c.read(ctx, func(v *store.View) error {
		found, err = c.findExternalKey(v)
		if err != nil {
			return err
		}
		if found.ImportTokens == 0 && v.Totals().ImportTokens >= maxImportTokens {
			return errTooManyTokens()
		}
		return nil
	})
	return found, err
}

// findExternalKey finds and authorizes the request's key, and checks its state and that its origin is EXTERNAL.
func (c *Call) findExternalKey(v *store.View) (*store.Key, error) {
	k, err := c.findKey(v, paramKeyID, c.Action.Permissions[0])
	if err != nil {
		return nil, err
	}
	if k.Origin != originExternal {
		return nil, c.errOrigin(k)
	}
	return k, c.checkState(k)
}

// errOrigin rejects the action because of the origin of the key's material.
func (c *Call) errOrigin(k *store.Key) error {
	return c.errUnsupportedOrigin(k.ID, k.Origin)
}
