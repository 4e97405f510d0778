package clustertest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"meridian/cluster/node"
	"meridian/crypto"
	"meridian/store/storepb"
)

// CreateKey creates a symmetric key through node n.
func CreateKey(ctx context.Context, n *node.Node, region string) (crypto.KeyID, error) {
	return CreateKeyWith(ctx, n, region, &storepb.CreateKey{Algorithm: uint32(crypto.AlgorithmXAES256GCM)})
}

// CreateKeyWith creates a key from c through node n. It generates material for c's algorithm, and writes that, the ids
// and the creator into c. It returns the key's id even with an error.
func CreateKeyWith(ctx context.Context, n *node.Node, region string, c *storepb.CreateKey) (crypto.KeyID, error) {
	key := crypto.NewKeyID()
	version := crypto.NewVersionID()
	wrapped, err := NewVersion(n, crypto.MaterialBinding(region, key, version, crypto.Algorithm(c.Algorithm)))
	if err != nil {
		return key, err
	}
	c.KeyId = key[:]
	c.VersionId = version[:]
	c.Wrapped = wrapped
	c.Creator = Account
	return key, ResultError(n.Propose(ctx, &storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: c}}))
}

// NewVersion generates key material and has node n wrap it for binding.
func NewVersion(n *node.Node, binding crypto.Binding) ([]byte, error) {
	material := crypto.NewMaterial(binding.Algorithm)
	if binding.Algorithm.Kind() == crypto.KindKeyPair {
		pair, err := crypto.GenerateKey(binding.Algorithm)
		if err != nil {
			return nil, err
		}
		material, err = pair.Marshal()
		if err != nil {
			return nil, err
		}
	}
	defer material.Wipe()
	return n.Wrap(binding, material)
}

// ImportKey creates a key and imports material into it. A zero expires means that the material never expires. It skips
// the encryption under the import token's public key, which the state machine does not check.
func ImportKey(ctx context.Context, n *node.Node, region string, expires time.Time) (crypto.KeyID, error) {
	key := crypto.NewKeyID()
	version := crypto.NewVersionID()
	token := crypto.NewVersionID()
	binding := crypto.MaterialBinding(region, key, version, crypto.AlgorithmXAES256GCM)
	material := crypto.NewMaterial(binding.Algorithm)
	defer material.Wipe()
	wrapped, err := n.Wrap(binding, material)
	if err != nil {
		return key, err
	}
	fingerprint, err := n.Fingerprint(binding, material)
	if err != nil {
		return key, err
	}
	var expiresMs int64
	if !expires.IsZero() {
		expiresMs = expires.UnixMilli()
	}
	for _, c := range []*storepb.Command{
		{Body: &storepb.Command_CreateKey{CreateKey: &storepb.CreateKey{
			KeyId: key[:], Origin: "EXTERNAL", Creator: Account,
		}}},
		{Body: &storepb.Command_CreateImportToken{CreateImportToken: &storepb.CreateImportToken{
			KeyId: key[:], TokenHash: token[:], Wrapped: wrapped,
			Scheme: string(crypto.RSAESOAEPSHA256), TtlMs: time.Hour.Milliseconds(),
		}}},
		{Body: &storepb.Command_ImportKeyMaterial{ImportKeyMaterial: &storepb.ImportKeyMaterial{
			KeyId: key[:], TokenHash: token[:], VersionId: version[:], Algorithm: uint32(binding.Algorithm),
			Wrapped: wrapped, Fingerprint: fingerprint, ExpiresMs: expiresMs,
		}}},
	} {
		if err := ProposeWithRetry(ctx, n, c); err != nil {
			return key, fmt.Errorf("%T: %w", c.Body, err)
		}
	}
	return key, nil
}

// DeleteMaterial returns the command that deletes a key's imported material.
func DeleteMaterial(key crypto.KeyID) *storepb.Command {
	return &storepb.Command{Body: &storepb.Command_DeleteKeyMaterial{
		DeleteKeyMaterial: &storepb.DeleteKeyMaterial{KeyId: key[:]},
	}}
}

// Protect returns the command that turns a key's protection against deletion on or off.
func Protect(key crypto.KeyID, on bool) *storepb.Command {
	return &storepb.Command{Body: &storepb.Command_SetDeletionProtection{
		SetDeletionProtection: &storepb.SetDeletionProtection{KeyId: key[:], Enabled: on},
	}}
}

// Disable returns the command that disables a key.
func Disable(key crypto.KeyID) *storepb.Command {
	return &storepb.Command{Body: &storepb.Command_DisableKey{DisableKey: &storepb.DisableKey{KeyId: key[:]}}}
}

// Enable returns the command that enables a key.
func Enable(key crypto.KeyID) *storepb.Command {
	return &storepb.Command{Body: &storepb.Command_EnableKey{EnableKey: &storepb.EnableKey{KeyId: key[:]}}}
}

// Describe returns the command that sets a key's description.
func Describe(key crypto.KeyID, text string) *storepb.Command {
	return &storepb.Command{Body: &storepb.Command_UpdateKeyDescription{
		UpdateKeyDescription: &storepb.UpdateKeyDescription{KeyId: key[:], Description: text},
	}}
}

// ProposeWithRetry proposes a command, and retries it while its outcome is unknown or the region is unavailable, until
// ctx is done. A result that is not OK is an error. The command's id is written into c, so proposing the same c again
// counts as a retry.
func ProposeWithRetry(ctx context.Context, n *node.Node, c *storepb.Command) error {
	for {
		err := ResultError(n.Propose(ctx, c))
		if ctx.Err() != nil || !errors.Is(err, node.ErrOutcomeUnknown) && !errors.Is(err, node.ErrUnavailable) {
			return err
		}
	}
}

// ResultError returns err, or an error for a result that is not OK.
func ResultError(result *storepb.Result, err error) error {
	if err != nil {
		return err
	}
	if result.Code != storepb.Code_OK {
		return fmt.Errorf("result %s %s", result.Code, result.What)
	}
	return nil
}
