package key

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"time"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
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
)

// importTokenHash returns the hash under which a token is stored. The token itself is never stored.
func importTokenHash(token []byte) (hash [16]byte) {
	sum := sha256.Sum256(token)
	return [16]byte(sum[:])
}

// importBinding returns the binding under which a token's private key is wrapped.
func importBinding(c *actions.Call, id crypto.KeyID, hash [16]byte, scheme crypto.EncryptionScheme) crypto.Binding {
	return store.ImportTokenBinding(c.Config().RegionID, id, hash, string(scheme))
}

var getParametersForImportAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionGetParametersForImport,
	Summary: "Returns a public key and a token for one import of key material.",
	Params: []actions.ParamSpec{
		keyIDParam,
		{Name: "WrappingAlgorithm", Required: true, Enum: []string{
			string(crypto.RSAESPKCS1v15), string(crypto.RSAESOAEPSHA1), string(crypto.RSAESOAEPSHA256),
			string(crypto.SM2PKE),
		}, Note: string(crypto.SM2PKE) + " is rejected"},
		{
			Name:     "WrappingKeySpec",
			Required: true,
			Enum:     []string{crypto.AlgorithmRSA2048.Spec(), crypto.AlgorithmSM2.Spec()},
			Note:     crypto.AlgorithmSM2.Spec() + " is rejected",
		},
	},
	ResponseFields: []actions.ResponseField{
		{Path: "KeyId", Type: "string", Note: "id of the key"},
		{Path: "ImportToken", Type: "base64", Note: "valid for one import"},
		{Path: "PublicKey", Type: "base64", Note: "SubjectPublicKeyInfo in DER"},
		{Path: "TokenExpireTime", Type: "timestamp", Note: "24 hours after the call"},
	},
	Errors: keyErrors(protocol.CodeUnsupportedOrigin, protocol.CodeInvalidParameter),
	Handle: handleGetParametersForImport,
}

func handleGetParametersForImport(ctx context.Context, c *actions.Call) error {
	scheme := crypto.EncryptionScheme(c.Params.Value("WrappingAlgorithm"))
	switch spec := crypto.AlgorithmRSA2048.Spec(); {
	case c.Params.Value("WrappingKeySpec") != spec:
		return wire.Invalid("WrappingKeySpec", "only "+spec+" is supported")
	case scheme == crypto.SM2PKE:
		return wire.Invalid("WrappingAlgorithm", string(scheme)+" cannot be used with "+spec)
	case scheme.Available() != nil:
		return wire.Invalid("WrappingAlgorithm", string(scheme)+" is not supported in FIPS-only mode")
	}
	k, err := findKeyForToken(ctx, c)
	if err != nil {
		return err
	}
	pair, err := c.NewKeyPair(ctx, crypto.AlgorithmRSA2048)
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
	wrapped, err := c.Config().Backend.Wrap(importBinding(c, k.ID, hash, scheme), material)
	if err != nil {
		return err
	}
	command := &storepb.Command{Body: &storepb.Command_CreateImportToken{CreateImportToken: &storepb.CreateImportToken{
		KeyId:     actions.IDBytes(k.ID),
		TokenHash: hash[:],
		Wrapped:   wrapped,
		Scheme:    string(scheme),
		TtlMs:     importTokenTTL.Milliseconds(),
		Limit:     protocol.MaxImportTokens, // at the limit, a key that has tokens gets this one in place of its oldest
	}}}
	result, err := c.Propose(ctx, command, actions.WriteSubject{
		Key: k.ID, Errors: actions.ResultErrors{storepb.Code_LIMIT: errTooManyTokens()},
	})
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
	return wire.Throttled("the region has too many unused import tokens that have not expired yet", time.Minute)
}

// findKeyForToken finds the request's key like findExternalKey. It fails early if the region has reached its limit of
// tokens and the key has none to replace, so that no key pair is generated in vain.
func findKeyForToken(ctx context.Context, c *actions.Call) (found *store.Key, err error) {
	err = c.Read(ctx, func(v *store.View) error {
		found, err = findExternalKey(c, v)
		if err != nil {
			return err
		}
		if found.ImportTokens == 0 && v.Totals().ImportTokens >= protocol.MaxImportTokens {
			return errTooManyTokens()
		}
		return nil
	})
	return found, err
}

// findExternalKey finds and authorizes the request's key, and checks its state and that its origin is EXTERNAL.
func findExternalKey(c *actions.Call, v *store.View) (*store.Key, error) {
	k, err := c.FindKey(v, actions.ParamKeyID, c.Action.Permissions[0])
	if err != nil {
		return nil, err
	}
	if k.Origin != actions.OriginExternal {
		return nil, errOrigin(c, k)
	}
	return k, c.CheckKeyState(k)
}

// errOrigin rejects the action because of the origin of the key's material.
func errOrigin(c *actions.Call, k *store.Key) error {
	return errUnsupportedOrigin(c, k.ID, k.Origin)
}

// errUnsupportedOrigin rejects an action that a key of this origin does not support.
func errUnsupportedOrigin(c *actions.Call, id crypto.KeyID, origin string) *wire.Error {
	e := wire.NewError(protocol.CodeUnsupportedOrigin, id, origin, c.Action.Name)
	return e.With(protocol.ErrorDetails{KeyID: id.String(), KeyOrigin: origin})
}
