package actions

import (
	"cmp"
	"context"

	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// Key policies have one name.
const (
	paramPolicyName   = "PolicyName"
	defaultPolicyName = "default"
)

func handleGetKeyPolicy(ctx context.Context, c *Call) error {
	return c.readKey(ctx, func(v *store.View, k *store.Key) error {
		if name := c.value(paramPolicyName); name != defaultPolicyName {
			return wire.NewError(wire.CodeForbiddenResourceNotFound, "policy", quoted(wire.Shorten(name)))
		}
		policy, err := v.Policy(k.ID)
		if err != nil {
			return err
		}
		c.Answer.Text(paramPolicy, cmp.Or(policy, c.defaultPolicy()))
		return nil
	})
}

// defaultPolicy is what a key without a policy of its own goes by: the account has every right.
func (c *Call) defaultPolicy() string {
	return `{"Version":"1","Statement":[{"Sid":"default","Effect":"Allow","Principal":{"RAM":["acs:ram::` + c.service.cfg.Account +
		`:*"]},"Action":["kms:*"],"Resource":["*"]}]}`
}

func handleSetKeyPolicy(ctx context.Context, c *Call) error {
	policy := c.Params.Value(paramPolicy)
	if fault := policyFault(policy); fault != "" {
		malformed := wire.NewError(wire.CodeMalformedPolicyDocument)
		malformed.Message = wire.Invalid(paramPolicy, fault).Message
		return malformed
	}
	return c.changeKey(ctx, func(id crypto.KeyID) (*storepb.Command, refusals) {
		return &storepb.Command{Body: &storepb.Command_SetKeyPolicy{SetKeyPolicy: &storepb.SetKeyPolicy{KeyId: idBytes(id), Policy: policy}}}, nil
	})
}
