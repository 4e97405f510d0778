package actions

import (
	"context"
	"errors"

	"meridian/store"
)

// This file has what a second wire format, such as package aws, needs in order to share the handlers.

// Conventions selects behavior in which another API differs from Alibaba Cloud's. No request parameter can set it.
type Conventions struct {
	// FirstPairVersion hides the versions of key pairs. Every action uses the first version, so that the public key
	// never changes, and no version can be added. Pass FirstVersionPlaceholder where a version is required.
	FirstPairVersion bool
	// DecryptChecksKey makes Decrypt take the optional parameter KeyId, which must name the ciphertext's key.
	DecryptChecksKey bool
}

// FirstVersionPlaceholder is a well-formed version id that no key version has.
const FirstVersionPlaceholder = "00000000-0000-0000-0000-000000000000"

// FirstKey returns the first key that a crypto action read, such as the source key of ReEncrypt, or nil.
func (c *Call) FirstKey() *store.Key { return c.firstKey }

// LastKey returns the key that the action last read or changed, or nil if there is none.
func (c *Call) LastKey() *store.Key {
	if changed, ok := store.KeyOf(c.lastResult); ok {
		return changed
	}
	return c.lastKey
}

// IsReplicatedKey reports whether ref names a key of this region that has ever been replicated. Like the ciphertexts of
// such a key, its ARNs from other regions stay valid here, also after a lost region has been removed from the key.
// IsReplicatedKey checks no permission.
func (c *Call) IsReplicatedKey(ctx context.Context, ref string) (replicated bool, err error) {
	name := ParseKeyRef(ref, c.Config().RegionID, c.Config().Account)
	if name.Kind != RefID && !IsAliasName(name.Alias) {
		return false, nil
	}
	err = c.Config().Backend.ReadWith(ctx, c.ReadOptions, func(v *store.View) (err error) {
		id := name.ID
		if name.Kind == RefAlias {
			id, err = v.Alias(name.Alias)
			if err != nil {
				return err
			}
		}
		k, err := v.Key(id)
		replicated = err == nil && k.Replication != nil
		return err
	})
	if errors.Is(err, store.ErrKeyNotFound) || errors.Is(err, store.ErrAliasNotFound) {
		return false, nil
	}
	return replicated, err
}
