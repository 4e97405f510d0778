package actions

import (
	"slices"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/store"
	"meridian/store/storepb"
)

func attachPolicy(c *Call, v *store.View, set *storepb.SetUser) error {
	p, err := c.findPolicy(v)
	if err != nil {
		return err
	}
	if isSystem(p) {
		if err := checkAttachable(v, p.Name); err != nil {
			return err
		}
	}
	u := set.User
	isCustom := func(a *storepb.Attachment) bool { return !a.System }
	switch {
	case u.Attachment(p.Name, isSystem(p)) != nil:
		return wire.NewError(protocol.CodeEntityAlreadyExistsUserPolicy, p.Name, u.Name)
	case !isSystem(p) && countFunc(u.Policies, isCustom) >= protocol.MaxUserPolicies:
		return wire.NewError(protocol.CodeLimitExceededUserPolicy, protocol.MaxUserPolicies)
	}
	attachment := &storepb.Attachment{Name: p.Name, System: isSystem(p), AttachedMs: c.Arrived.UnixMilli()}
	set.User.Policies = append(set.User.Policies, attachment)
	set.User.Detached = slices.DeleteFunc(set.User.Detached, attachment.SamePolicy)
	return nil
}

func detachPolicy(c *Call, v *store.View, set *storepb.SetUser) error {
	p, err := c.findPolicy(v)
	if err != nil {
		return err
	}
	a := set.User.Attachment(p.Name, isSystem(p))
	if a == nil {
		return wire.NewError(protocol.CodeEntityNotExistUserPolicy, p.Name, set.Name)
	}
	u := set.User
	u.Policies = without(u.Policies, a)
	set.Withdraws = true
	// Remember the detachment, so that an import from another region does not attach the policy again.
	if u.Transferred() && hasLevel(v, store.PolicyLevel) {
		u.Detached = append(u.Detached, &storepb.Attachment{Name: a.Name, System: a.System})
		u.Detached = u.Detached[max(0, len(u.Detached)-MaxDetachedPolicies):]
	}
	return nil
}

func listPoliciesForUser(c *Call, v *store.View, u *storepb.User) error {
	var policies []*storepb.NamedPolicy
	for _, a := range u.Policies {
		p, err := loadPolicy(v, a.Name, a.System)
		if err != nil {
			return err
		}
		policies = append(policies, p)
	}
	writeList(c, "Policies", "Policy", policies, func(p *storepb.NamedPolicy) {
		c.writePolicyFields(p)
		c.writeAttachDate(u, p)
	})
	return nil
}

func listEntitiesForPolicy(c *Call, v *store.View, p *storepb.NamedPolicy) error {
	users, err := usersByPolicy(v)
	writeList(c, "Users", "User", users[qualifiedName(p)], func(u *storepb.User) {
		c.Response.Text("UserId", u.Id)
		c.Response.Text("UserName", u.Name)
		c.Response.Text("DisplayName", u.DisplayName)
		c.writeAttachDate(u, p)
	})
	c.writeEmptyList("Groups", "Group")
	c.writeEmptyList("Roles", "Role")
	return err
}

func (c *Call) writeAttachDate(u *storepb.User, p *storepb.NamedPolicy) {
	c.Response.Time("AttachDate", time.UnixMilli(u.Attachment(p.Name, isSystem(p)).AttachedMs))
}
