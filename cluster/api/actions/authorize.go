package actions

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"meridian/cluster/access"
	"meridian/cluster/api/internal/auth"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// A request is authorized in two places. Call.Run checks the permissions that are not on a key, before it calls the
// handler. The handler then checks the permissions on a key, by finding the key with Call.FindKey, Call.FindKeyByID or
// Call.ReadKey, or for a write with Call.AuthorizeKeyWrite.
//
// A user is authorized against one view, which supplies its access key, its policies, and the key's tags and policy.
// The root user is always allowed and needs no view.

// WithAuthView runs f, which must only check permissions, on a view. For the root user it passes a nil view. For other
// users f may run more than once, and c.Denial is cleared before each run.
func (c *Call) WithAuthView(ctx context.Context, f func(*store.View) error) error {
	if c.Identity.IsRoot() {
		return f(nil)
	}
	return c.Config().Backend.ReadWith(ctx, c.ReadOptions, func(v *store.View) error {
		c.Denial = nil // left by an earlier attempt on a stale view
		return f(v)
	})
}

// RefreshCaller reloads the caller's identity from v, and fails if the access key is no longer usable, or if a write is
// dated before a takeover. For a write, the first call also records the preconditions that Propose requires. It does
// nothing unless the caller is a user.
func (c *Call) RefreshCaller(v *store.View) error {
	if !c.Identity.IsUser() {
		return nil
	}
	id, err := c.Config().Users.Refresh(v, c.Identity)
	if err != nil {
		return err
	}
	if rejection := auth.CheckUsable(id, c.Identity.Credential(), c.Arrived); rejection != nil {
		return rejection
	}
	c.Identity = id
	if c.Action.Kind == protocol.KindWrite && c.preconditions == nil { // only the first view counts
		c.preconditions = &storepb.Grounds{AccessKeyId: id.StoredKeyID(), User: id.UserName, Index: v.Index()}
	}
	return c.checkNotReplayed(v)
}

// AuthorizeReserved checks a permission that no policy can grant. Root has it, and a session may have it through the
// grant operate. It calls RefreshCaller first.
func (c *Call) AuthorizeReserved(v *store.View, permission string) error {
	if err := c.RefreshCaller(v); err != nil || c.Identity.IsRoot() {
		return err
	}
	holders := "root"
	if protocol.IsOperatorPermission(permission) {
		if c.Identity.HasGrant(storepb.Grant_GRANT_OPERATE) {
			return nil
		}
		holders += ", and for the sessions of a user with the grant " + protocol.GrantOperate
	}
	c.Denial = &access.Denial{Action: permission, Resource: string(protocol.ResourceRegion), RootOnly: true}
	return c.errDenied(permission, "the region: this action is reserved for "+holders)
}

// IsOperatorRead reports whether the call is one of the reads of a takeover, by a session with the grant operate. Such
// a call needs no policy.
func (c *Call) IsOperatorRead() bool {
	isRead := c.Action.Name == protocol.ActionDescribePair || c.Action.Name == protocol.ActionListReplicatedKeys &&
		IsTrue(c.Params.Value("SkipPaired")) && !IsTrue(c.Params.Value("Live"))
	return isRead && c.Identity.HasGrant(storepb.Grant_GRANT_OPERATE)
}

// authorizeNonKey checks all permissions of the action that are not on a key.
func (c *Call) authorizeNonKey(v *store.View) error {
	if err := c.RefreshCaller(v); err != nil || c.Identity.IsRoot() || c.IsOperatorRead() {
		return err
	}
	for _, permission := range c.Action.Permissions {
		switch permission.Resource {
		case protocol.ResourceKey:
		case protocol.ResourceRegion:
			return c.AuthorizeReserved(v, permission.Action)
		default:
			if err := c.Authorize(v, permission.Action, c.ResourceARN(permission.Resource)); err != nil {
				return err
			}
		}
	}
	return nil
}

// ResourceARN returns the ARN for a resource form, with the placeholders filled in from the region and the request.
func (c *Call) ResourceARN(form protocol.Resource) string {
	switch form {
	case protocol.ResourceAlias:
		return c.ARN("", c.Param("AliasName"))
	case protocol.ResourceUser:
		return c.UserARN(c.UserName())
	case protocol.ResourcePolicy:
		return c.PolicyARN(c.Param(ParamPolicyName), c.IsSystemPolicy())
	}
	return strings.Replace(
		strings.Replace(string(form), "REGION", c.Config().RegionID, 1), "ACCOUNT", c.Config().Account, 1,
	)
}

// UserARN returns the resource ARN of a user, as policies name it.
func (c *Call) UserARN(name string) string {
	return "acs:ram:*:" + c.Config().Account + ":user/" + name
}

// PolicyARN returns the resource ARN of a system or custom policy.
func (c *Call) PolicyARN(name string, system bool) string {
	if system {
		return "acs:ram:*:system:policy/" + name
	}
	return "acs:ram:*:" + c.Config().Account + ":policy/" + name
}

// Authorize checks a permission on a resource other than a specific key, so no key policy applies. It calls
// RefreshCaller first, and keeps the call's first denial in c.Denial. The root user is always allowed.
func (c *Call) Authorize(v *store.View, action, resource string) error {
	return c.AuthorizeTagged(v, action, resource, nil)
}

// AuthorizeTagged is like Authorize, with tags for the policies' conditions to test.
func (c *Call) AuthorizeTagged(v *store.View, action, resource string, tags map[string]string) error {
	if err := c.RefreshCaller(v); err != nil || c.Identity.IsRoot() {
		return err
	}
	r := c.policyRequest(action, resource, store.KeyAttributes{Tags: tags})
	if !policy.Allowed(&r, c.Identity.Policies, nil) {
		c.recordDenial(&r, crypto.KeyID{}, nil)
		return c.errDenied(action, resource)
	}
	return nil
}

// AuthorizeKey checks a permission on a key, whether or not the key exists. If the caller named the key by an alias,
// the error names the alias and not the key's ID. Like Authorize, it refreshes the caller and records a denial. For a
// user's write it also adds the key to the preconditions.
func (c *Call) AuthorizeKey(v *store.View, action string, id crypto.KeyID, alias string) error {
	if c.Identity.IsRoot() {
		return nil
	}
	terms, err := v.KeyAttributes(id)
	if err = cmp.Or(err, c.RefreshCaller(v)); err != nil {
		return err
	}
	if c.newKey != nil && c.newKey.id == id {
		terms = c.newKey.attributes
	}
	r := c.policyRequest(action, c.KeyARN(id), terms)
	if policy.Allowed(&r, c.Identity.Policies, terms.Policy) {
		if c.preconditions != nil {
			c.preconditions.KeyIds = append(c.preconditions.KeyIds, IDBytes(id))
		}
		return nil
	}
	c.recordDenial(&r, id, terms.Policy)
	if alias != "" {
		return c.errDenied(action, keyBehind(alias))
	}
	return c.errDenied(action, r.Resource)
}

// IsAllowedOnKey is like AuthorizeKey, so it refreshes the caller from v, but it reports a denial as false, within the
// limits of DenialAsFalse. It is for parts of a response that are omitted if the caller may not see them.
func (c *Call) IsAllowedOnKey(v *store.View, action string, id crypto.KeyID) (bool, error) {
	return c.DenialAsFalse(c.AuthorizeKey(v, action, id, ""))
}

// LoadedPoliciesAllow reports whether the policies in c.Identity grant a permission on a resource with the given
// attributes, which are zero for anything but a key. Unlike IsAllowedOnKey, it reads no state and does not refresh the
// caller, so it uses the policies of the latest Read. It builds no error, so a search can call it for each row.
func (c *Call) LoadedPoliciesAllow(action, resource string, attributes store.KeyAttributes) bool {
	if c.Identity.IsRoot() {
		return true
	}
	r := c.policyRequest(action, resource, attributes)
	return policy.Allowed(&r, c.Identity.Policies, attributes.Policy)
}

// DenialAsFalse converts the result of an authorization check: a denial becomes false without an error. In a dry run or
// a RAM action, a denial has another code and stays an error. DenialAsFalse always clears c.Denial, even if an earlier
// check set it.
func (c *Call) DenialAsFalse(authErr error) (allowed bool, _ error) {
	c.Denial = nil
	if errors.Is(authErr, &wire.Error{Code: protocol.CodeForbiddenNoPermission}) {
		return false, nil
	}
	return authErr == nil, authErr
}

// policyRequest builds the input for policy evaluation. A field that can differ between the items of a batch must be
// part of [grantID].
func (c *Call) policyRequest(action, resource string, attributes store.KeyAttributes) policy.Request {
	return policy.Request{
		User: c.Identity.UserID, UserName: c.Identity.UserName, Action: action, Resource: resource,
		Source: c.Source, Time: c.Arrived, Secure: c.Secure, Tags: attributes.Tags,
		Context:       c.policyContext(action),
		DecryptAction: c.decryptAction(action),
		NamedOnly:     attributes.Local && c.Identity.IsForeign,
	}
}

// policyContext returns the encryption context that conditions see. For ReEncryptFrom, that is the source's.
func (c *Call) policyContext(action string) crypto.Context {
	if action == policy.ActionReEncryptFrom {
		return ContextForPolicy(c.Crypto.SourceContext.Context)
	}
	return ContextForPolicy(c.Crypto.Context.Context)
}

// decryptAction returns the value of [policy.Request.DecryptAction] for a permission.
func (c *Call) decryptAction(action string) string {
	switch {
	case action == policy.ActionReEncryptFrom && c.Params.Value(ParamSourceAlgorithm) != "":
		return policy.ActionAsymmetricDecrypt
	case action == policy.ActionReEncryptFrom, action == policy.ActionExportDataKey:
		return policy.ActionDecrypt
	}
	return ""
}

// keyBehind names a key in a denial without revealing its ID. The alias's ARN would mislead, because a policy that
// names that ARN never matches a use of the key.
func keyBehind(alias string) string { return "the key behind " + alias }

// recordDenial records in c.Denial why a permission was denied, for ExplainRefusal. It does nothing if c.Denial is
// already set, so a batch keeps its first denial.
func (c *Call) recordDenial(r *policy.Request, key crypto.KeyID, keyPolicy *policy.Policy) {
	if c.Denial == nil {
		c.Denial = &access.Denial{
			Action:   r.Action,
			Resource: Excerpt(r.Resource),
			Key:      key,
			Reason:   policy.Explain(r, c.Identity.Policies, keyPolicy),
		}
		c.Denial.Text = Excerpt(c.Denial.Text)
		for i, mismatch := range c.Denial.Mismatch {
			c.Denial.Mismatch[i] = Excerpt(mismatch)
		}
	}
}

// Excerpt returns a copy of text that is truncated to about a kilobyte, so that thousands can be kept in memory.
func Excerpt(text string) string {
	const maxBytes = 1024
	if len(text) > maxBytes {
		return strings.ToValidUTF8(text[:maxBytes], "") + "…"
	}
	return strings.Clone(text)
}

// errDenied builds the error for a denied permission. It reveals nothing about policies or about whether the resource
// exists.
func (c *Call) errDenied(action, resource string) error {
	code := protocol.CodeForbiddenNoPermission
	switch {
	case c.IsDryRun():
		code = protocol.CodeAccessDeniedError
	case c.Action.Version == protocol.RAMVersion:
		code = protocol.CodeNoPermission
	}
	e := wire.NewError(code, c.Identity.ARN, action, resource)
	e.Recommend = "A caller with permission to read policies can see why: meridian explain " + c.RequestID
	return e
}

// PermissionsOn returns the sorted names of the permissions that a policy can grant on resources of a form. The caller
// must not modify the slice.
func (c *Call) PermissionsOn(form protocol.Resource) []string { return c.service.permissions[form] }

// permissionsByForm returns the permissions that policies can grant, grouped by the form of their resource.
func permissionsByForm() map[protocol.Resource][]string {
	all := map[protocol.Resource][]string{}
	for _, a := range protocol.Actions() {
		for _, p := range a.Permissions {
			all[p.Resource] = append(all[p.Resource], p.Action)
		}
	}
	delete(all, protocol.ResourceRegion)
	for form, actions := range all {
		all[form] = slices.Compact(slices.Sorted(slices.Values(actions)))
	}
	return all
}
