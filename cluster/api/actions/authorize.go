package actions

import (
	"strings"

	"meridian/cluster/api/wire"
	"meridian/crypto"
)

// authorize judges whether the caller may do action on a resource, and answers with what the caller may be told if not:
// nothing about whether the resource exists.
func (c *Call) authorize(action, resource string) error {
	if c.service.cfg.Identities.Authorize(c.Identity, action, resource) {
		return nil
	}
	return c.errDenied(action, resource)
}

func (c *Call) errDenied(action, resource string) error {
	if c.dryRun() {
		return wire.NewError(wire.CodeAccessDeniedError, c.Identity.Principal, action)
	}
	return wire.NewError(wire.CodeForbiddenNoPermission, c.Identity.Principal, action, resource)
}

// authorizeKey judges action on one key.
func (c *Call) authorizeKey(action string, id crypto.KeyID) error {
	return c.authorize(action, c.keyARN(id))
}

// authorizeAlias judges action on one alias, named with its prefix.
func (c *Call) authorizeAlias(action, alias string) error {
	return c.authorize(action, c.arn("", alias))
}

// authorizeContainer judges the action's one permission, which is on a container of keys or aliases, or on everything.
func (c *Call) authorizeContainer() error {
	need := c.Action.RAM[0]
	words := strings.NewReplacer("REGION", c.service.cfg.RegionID, "ACCOUNT", c.service.cfg.Account)
	return c.authorize(need.Action, words.Replace(string(need.Resource)))
}
