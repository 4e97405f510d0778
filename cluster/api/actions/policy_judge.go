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

// judgedPolicy is what a key's policy will be that was stored before there were users.
type judgedPolicy struct {
	key     crypto.KeyID
	command *storepb.SetKeyPolicy
	policy  *policy.Policy
	unknown []string // names that no user has
	digest  string   // of the text, and of whom it grants to
}

// asJudged returns nil for a key whose policy is judged, or names no user.
func (c *Call) asJudged(v *store.View, id crypto.KeyID) (*judgedPolicy, error) {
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
	return &judgedPolicy{
		key: id, policy: p, command: &storepb.SetKeyPolicy{KeyId: idBytes(id), Policy: stored.Policy, Principals: principals, SeenAt: v.Index()},
		unknown: slices.DeleteFunc(names, func(name string) bool { return ids[name] != "" }),
		digest:  fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %q", stored.Policy, ids))),
	}, nil
}

func handleJudgeKeyPolicy(ctx context.Context, c *Call) error {
	var judged *judgedPolicy
	err := c.read(ctx, func(v *store.View) error {
		k, err := c.findKey(v, paramKeyID, c.Action.Permissions[0])
		if err == nil {
			judged, err = c.asJudged(v, k.ID)
		}
		return err
	})
	switch {
	case err != nil:
		return err
	case judged == nil || judged.digest != c.value(paramDigest):
		return wire.Invalid(paramDigest, "the key's policy, or a user that it names, is no longer what was checked")
	}
	_, err = c.propose(ctx, &storepb.Command{Body: &storepb.Command_SetKeyPolicy{SetKeyPolicy: judged.command}}, subject{key: judged.key})
	return err
}
