package ram

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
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
func bindUnenforcedPolicy(c *actions.Call, v *store.View, id crypto.KeyID) (*boundKeyPolicy, error) {
	stored, err := v.Policy(id)
	if err != nil || stored == nil || stored.Principals != nil {
		return nil, err
	}
	p, err := policy.ParseKey(stored.Policy)
	if err != nil {
		return nil, fmt.Errorf("api: policy of key %s: %w", id, err)
	}
	names := p.Users(c.Config().Account)
	principals, err := actions.FindPrincipals(v, names)
	if err != nil || len(names) == 0 {
		return nil, err
	}
	ids := principals.IDs()
	p.Bind(c.Config().Account, ids)
	return &boundKeyPolicy{
		key:    id,
		policy: p,
		command: &storepb.SetKeyPolicy{
			KeyId: actions.IDBytes(id), Policy: stored.Policy, Principals: principals, SeenAt: v.Index(),
		},
		unknown: slices.DeleteFunc(names, func(name string) bool { return ids[name] != "" }),
		digest:  fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %q", stored.Policy, ids))),
	}, nil
}

var judgeKeyPolicyAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionJudgeKeyPolicy,
	Summary: "Starts enforcing a key policy that was stored before the region had users. Works in any key state.",
	Params: []actions.ParamSpec{
		{Name: actions.ParamKeyID, Type: actions.TypeKeyID, Required: true},
		{Name: paramDigest, Required: true, Max: 64, Note: "from CheckPolicy"},
	},
	Errors: []string{protocol.CodeForbiddenKeyNotFound, protocol.CodeUnsupportedOperation},
	Handle: handleJudgeKeyPolicy,
}

// handleJudgeKeyPolicy starts enforcing a key policy that was stored before there were users. The digest from
// CheckPolicy ensures that the policy and its users are still those that the caller reviewed.
func handleJudgeKeyPolicy(ctx context.Context, c *actions.Call) error {
	var bound *boundKeyPolicy
	err := c.Read(ctx, func(v *store.View) error {
		k, err := c.FindKey(v, actions.ParamKeyID, c.Action.Permissions[0])
		if err == nil {
			bound, err = bindUnenforcedPolicy(c, v, k.ID)
		}
		return err
	})
	switch {
	case err != nil:
		return err
	case bound == nil || bound.digest != c.Param(paramDigest):
		return wire.Invalid(paramDigest, "the key policy, or a user that it names, has changed since it was checked")
	}
	command := &storepb.Command{Body: &storepb.Command_SetKeyPolicy{SetKeyPolicy: bound.command}}
	_, err = c.Propose(ctx, command, actions.WriteSubject{Key: bound.key})
	return err
}
