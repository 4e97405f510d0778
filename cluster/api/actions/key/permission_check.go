package key

import (
	"context"

	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/policycatalog"
	"meridian/crypto"
	"meridian/store"
)

// checkPermissionsAction is an action of its own, and not a parameter of each write, because a server ignores
// a parameter that it does not know, and would make the change.
var checkPermissionsAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionCheckPermissions,
	Summary: "Checks whether the caller may make a write, without making it. Add the parameters of that write. If " +
		"they are invalid or the write would be denied, the response is the write's error.",
	Params: []actions.ParamSpec{
		{Name: protocol.ParamCheckedAction, Required: true, Max: 64, Note: "the name of an action that writes"},
		{
			Name: protocol.ParamNewKey, Type: actions.TypeBoolean, Default: "false",
			Note: "KeyId stands for the key that CreateKey would create with this request's Tags, Policy and Local",
		},
		{
			Name: actions.LocalParam.Name, Type: actions.TypeBoolean, Default: "false",
			Note: "a key or user that does not exist yet would be local",
		},
	},
	Errors: []string{
		protocol.CodeInvalidParameter, protocol.CodeForbiddenNoPermission, protocol.CodeNoPermission,
		protocol.CodeForbiddenExportNotAllowed, protocol.CodeForbiddenKeyNotFound, protocol.CodeForbiddenAliasNotFound,
		protocol.CodeUnsupportedOperation, protocol.CodeRejectedReplication,
	},
	Handle: handleCheckPermissions,
}

func handleCheckPermissions(ctx context.Context, c *actions.Call) error {
	if actions.IsTrue(c.Param(protocol.ParamNewKey)) {
		if err := c.CheckPermissions(ctx, protocol.ActionCreateKey); err != nil {
			return err
		}
		attributes, err := newKeyAttributes(ctx, c)
		if err != nil {
			return err
		}
		c.AssumeNewKey(attributes)
	}
	return c.CheckPermissions(ctx, c.Param(protocol.ParamCheckedAction))
}

// newKeyAttributes returns the tags and the enforced policy that CreateKey would give a key.
func newKeyAttributes(ctx context.Context, c *actions.Call) (store.KeyAttributes, error) {
	tags, err := parseTags(c.Param(tagsParam.Name), tagLimits(c))
	attributes := store.KeyAttributes{Tags: tagsByKey(tags), Local: c.IsLocal()}
	if err != nil || c.Param(actions.ParamPolicy) == "" {
		return attributes, err
	}
	if err := c.AdoptKeyPolicy(ctx, true); err != nil {
		return attributes, err
	}
	principals, err := c.ReadKeyPolicy(ctx, protocol.CodeInvalidParameter)
	if err != nil || principals == nil {
		return attributes, err
	}
	attributes.Policy, err = policycatalog.ParseKeyPolicy(c.Param(actions.ParamPolicy))
	if err == nil {
		attributes.Policy.Bind(c.Config().Account, principals.IDs())
	}
	return attributes, err
}

// withoutKey adapts a function that authorizes a write and returns its key to [actions.Action.Authorize].
func withoutKey[Key crypto.KeyID | []crypto.KeyID](
	authorize func(context.Context, *actions.Call) (Key, error),
) func(context.Context, *actions.Call) error {
	return func(ctx context.Context, c *actions.Call) error {
		_, err := authorize(ctx, c)
		return err
	}
}
