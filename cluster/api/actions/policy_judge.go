package actions

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// boundKeyPolicy is a key policy that was stored before there were users, in the form in which it would be enforced.
type boundKeyPolicy struct {
	key     crypto.KeyID
	command *storepb.SetKeyPolicy
	policy  *policy.Policy
	unknown []string // names that no user has
	digest  string   // of the policy's text and the IDs of its users
}

// bindUnenforcedPolicy binds a key's unenforced policy to the current users. It returns nil if the key has no policy,
// or if the policy is already enforced or names no user.
func (c *Call) bindUnenforcedPolicy(v *store.View, id crypto.KeyID) (*boundKeyPolicy, error) {
	stored, err := v.Policy(id)
	if err != nil || stored == nil || stored.Principals != nil {
		return nil, err
	}
	p, err := policy.ParseKey(stored.Policy)
	if err != nil {
		return nil, fmt.Errorf("api: policy of key %s: %w", id, err)
	}
	names := p.Users(c.service.cfg.Account)
	principals, err := findPrincipals(v, names)
	if err != nil || len(names) == 0 {
		return nil, err
	}
	ids := principals.IDs()
	p.Bind(c.service.cfg.Account, ids)
	return &boundKeyPolicy{
		key: id, policy: p, command: &storepb.SetKeyPolicy{KeyId: idBytes(id), Policy: stored.Policy, Principals: principals, SeenAt: v.Index()},
		unknown: slices.DeleteFunc(names, func(name string) bool { return ids[name] != "" }),
		digest:  fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %q", stored.Policy, ids))),
	}, nil
}

func handleJudgeKeyPolicy(ctx context.Context, c *Call) error {
	var bound *boundKeyPolicy
	err := c.read(ctx, func(v *store.View) error {
		k, err := c.findKey(v, paramKeyID, c.Action.Permissions[0])
		if err == nil {
			bound, err = c.bindUnenforcedPolicy(v, k.ID)
		}
		return err
	})
	switch {
	case err != nil:
		return err
	case bound == nil || bound.digest != c.param(paramDigest):
		return wire.Invalid(paramDigest, "the key's policy, or a user that it names, is no longer what was checked")
	}
	_, err = c.propose(ctx, &storepb.Command{Body: &storepb.Command_SetKeyPolicy{SetKeyPolicy: bound.command}}, writeSubject{key: bound.key})
	return err
}
