package actions

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/catalog"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/store"
	"meridian/store/storepb"
)

// isSystemPolicy is false for an action that has no PolicyType, whatever it is sent.
func (c *Call) isSystemPolicy() bool {
	return c.value(paramPolicyType) == wordSystem && slices.ContainsFunc(c.Action.Params, func(p ParamSpec) bool { return p.Name == paramPolicyType })
}

func isSystem(p *storepb.NamedPolicy) bool { return slices.Contains(access.SystemPolicies, p) }

func policyType(system bool) string {
	if system {
		return wordSystem
	}
	return wordCustom
}

func namedPolicy(v *store.View, name string, system bool) (p *storepb.NamedPolicy, err error) {
	p = access.SystemPolicy(name)
	if !system {
		p, err = v.NamedPolicy(name)
	}
	if p == nil && err == nil {
		err = wire.NewError(protocol.CodeEntityNotExistPolicy, policyType(system), name)
	}
	return p, err
}

func (c *Call) findPolicy(v *store.View) (*storepb.NamedPolicy, error) {
	return namedPolicy(v, c.value(paramPolicyName), c.isSystemPolicy())
}

// checkAttachable rejects a system policy that a node with an older build does not have.
func checkAttachable(v *store.View, name string) error {
	level := access.SystemPolicyLevel(name)
	if level <= store.AccessLevel || hasLevel(v, level) {
		return nil
	}
	e := wire.NewError(protocol.CodeEntityNotExistPolicy, policyType(true), name)
	e.Message = fmt.Sprintf("The system policy %s needs feature level %d of the region (meridian cluster upgrade).", name, level)
	return e
}

// onPolicy makes the handler of a read about a policy.
func onPolicy(answer func(*Call, *store.View, *storepb.NamedPolicy) error) func(context.Context, *Call) error {
	return scanning(func(c *Call, v *store.View) error {
		p, err := c.findPolicy(v)
		if err != nil {
			return err
		}
		return answer(c, v, p)
	})
}

// changingPolicy is changingUser for a custom policy.
func changingPolicy(edit func(*Call, *store.View, *storepb.SetNamedPolicy) error) func(context.Context, *Call) error {
	return func(ctx context.Context, c *Call) error {
		return c.change(ctx, nil, func(v *store.View) (*storepb.Command, error) {
			p, err := c.findPolicy(v)
			if err != nil {
				return nil, err
			}
			p.UpdatedMs = c.Arrived.UnixMilli()
			set := &storepb.SetNamedPolicy{Name: p.Name, Revision: p.Revision, Policy: p}
			return &storepb.Command{Body: &storepb.Command_SetNamedPolicy{SetNamedPolicy: set}}, edit(c, v, set)
		})
	}
}

func handleCreatePolicy(ctx context.Context, c *Call) error {
	now := c.Arrived.UnixMilli()
	return c.change(ctx, wire.NewError(protocol.CodeLimitExceededPolicy, MaxPolicies), func(v *store.View) (*storepb.Command, error) {
		p := &storepb.NamedPolicy{Name: c.value(paramPolicyName), Description: c.value("Description"), CreatedMs: now, UpdatedMs: now, DefaultVersion: 1}
		if err := c.addPolicyVersion(v, p, c.value(paramDocument), false); err != nil {
			return nil, err
		}
		if other, err := v.NamedPolicy(p.Name); other != nil || err != nil || access.IsReservedPolicyName(p.Name) {
			return nil, cmp.Or[error](err, wire.NewError(protocol.CodeEntityAlreadyExistsPolicy, p.Name))
		}
		c.Answer.Object("Policy")
		c.policyMembers(p)
		c.Answer.End()
		return &storepb.Command{Body: &storepb.Command_SetNamedPolicy{SetNamedPolicy: &storepb.SetNamedPolicy{Name: p.Name, Policy: p, Limit: MaxPolicies}}}, nil
	})
}

// addPolicyVersion makes room, if it may rotate, by the oldest that is not the default.
func (c *Call) addPolicyVersion(v *store.View, p *storepb.NamedPolicy, document string, rotate bool) error {
	parsed, err := catalog.ParsePolicy(p.Name, document)
	if err == nil {
		err = checkPolicyLevel(v, parsed)
	}
	if err != nil {
		return wire.NewError(protocol.CodeMalformedPolicyDocument, err)
	}
	if len(p.Versions) >= MaxPolicyVersions {
		if !rotate {
			return wire.NewError(protocol.CodeLimitExceededPolicyVersion, MaxPolicyVersions)
		}
		oldest := slices.IndexFunc(p.Versions, func(v *storepb.PolicyVersion) bool { return v != p.Default() })
		p.Versions = slices.Delete(p.Versions, oldest, oldest+1)
	}
	p.LastVersion++
	p.Versions = append(p.Versions, &storepb.PolicyVersion{Number: p.LastVersion, Document: document, CreatedMs: c.Arrived.UnixMilli()})
	return nil
}

func createPolicyVersion(c *Call, v *store.View, set *storepb.SetNamedPolicy) error {
	p := set.Policy
	if err := c.addPolicyVersion(v, p, c.value(paramDocument), c.value("RotateStrategy") != "None"); err != nil {
		return err
	}
	if isTrue(c.value("SetAsDefault")) {
		p.DefaultVersion = p.LastVersion
	}
	c.answerPolicyVersion("PolicyVersion", p, p.Version(p.LastVersion))
	return nil
}

func updatePolicyDescription(c *Call, _ *store.View, set *storepb.SetNamedPolicy) error {
	set.Policy.Description = c.value("NewDescription")
	c.Answer.Object("Policy")
	c.policyMembers(set.Policy)
	c.Answer.End()
	return nil
}

func listNoTags(_ context.Context, c *Call) error {
	c.Answer.Text("NextToken", "")
	return nil
}

func versionWord(number uint32) string { return "v" + decimal(int64(number)) }

func (c *Call) findPolicyVersion(p *storepb.NamedPolicy) (*storepb.PolicyVersion, error) {
	for _, version := range p.Versions {
		if versionWord(version.Number) == c.value("VersionId") {
			return version, nil
		}
	}
	return nil, wire.NewError(protocol.CodeEntityNotExistPolicyVersion, p.Name, c.value("VersionId"))
}

func setDefaultPolicyVersion(c *Call, _ *store.View, set *storepb.SetNamedPolicy) error {
	version, err := c.findPolicyVersion(set.Policy)
	set.Policy.DefaultVersion = version.GetNumber()
	return err
}

func deletePolicyVersion(c *Call, _ *store.View, set *storepb.SetNamedPolicy) error {
	version, err := c.findPolicyVersion(set.Policy)
	if version == set.Policy.Default() {
		return wire.NewError(protocol.CodeDeleteConflictPolicyVersionDefault, versionWord(version.Number))
	}
	set.Policy.Versions = without(set.Policy.Versions, version)
	return err
}

func deletePolicy(c *Call, v *store.View, set *storepb.SetNamedPolicy) error {
	users, err := holders(v)
	switch {
	case len(users[typedName(set.Policy)]) > 0:
		return wire.NewError(protocol.CodeDeleteConflictPolicyUser, set.Name)
	case len(set.Policy.Versions) > 1 && !isTrue(c.value("CascadingDelete")):
		return wire.NewError(protocol.CodeDeleteConflictPolicyVersion, set.Name)
	}
	set.Policy = nil
	return err
}

// typedName tells a custom policy from a system policy that a later build gives its name.
func typedName(p *storepb.NamedPolicy) string { return policyType(isSystem(p)) + "/" + p.Name }

// holders returns the users of each policy by its typedName.
func holders(v *store.View) (map[string][]*storepb.User, error) {
	of := map[string][]*storepb.User{}
	users, err := v.Users("", math.MaxInt)
	for _, u := range users {
		for _, a := range u.Policies {
			name := policyType(a.System) + "/" + a.Name
			of[name] = append(of[name], u)
		}
	}
	return of, err
}

func getPolicy(c *Call, v *store.View, p *storepb.NamedPolicy) error {
	users, err := holders(v)
	c.Answer.Object("Policy")
	c.policyMembers(p)
	c.Answer.Number("AttachmentCount", int64(len(users[typedName(p)])))
	c.Answer.End()
	c.answerPolicyVersion("DefaultPolicyVersion", p, p.Default())
	return err
}

func getPolicyVersion(c *Call, _ *store.View, p *storepb.NamedPolicy) error {
	version, err := c.findPolicyVersion(p)
	if err == nil {
		c.answerPolicyVersion("PolicyVersion", p, version)
	}
	return err
}

func listPolicyVersions(c *Call, _ *store.View, p *storepb.NamedPolicy) error {
	answerList(c, "PolicyVersions", "PolicyVersion", p.Versions, func(version *storepb.PolicyVersion) { c.policyVersionMembers(p, version) })
	return nil
}

func listPolicies(c *Call, v *store.View) (err error) {
	var system, custom []*storepb.NamedPolicy
	from, amongCustom := strings.CutPrefix(c.value(paramMarker), wordCustom+"/")
	if !amongCustom {
		system = slices.DeleteFunc(slices.Clone(access.SystemPolicies), func(p *storepb.NamedPolicy) bool {
			return typedName(p) < from || c.value(paramPolicyType) == wordCustom
		})
		from = ""
	}
	if !c.isSystemPolicy() {
		custom, err = v.NamedPolicies(from, c.maxItems()+1)
	}
	users, errUsers := holders(v)
	answerMarked(c, "Policies", "Policy", append(system, custom...), typedName, func(p *storepb.NamedPolicy) {
		c.policyMembers(p)
		c.Answer.Number("AttachmentCount", int64(len(users[typedName(p)])))
	})
	return cmp.Or(err, errUsers)
}

func (c *Call) policyMembers(p *storepb.NamedPolicy) {
	c.Answer.Text(paramPolicyName, p.Name)
	c.Answer.Text(paramPolicyType, policyType(isSystem(p)))
	c.Answer.Text("Description", p.Description)
	c.Answer.Text("DefaultVersion", versionWord(p.DefaultVersion))
	c.Answer.Time("CreateDate", time.UnixMilli(p.CreatedMs))
	c.Answer.Time("UpdateDate", time.UnixMilli(p.UpdatedMs))
}

func (c *Call) answerPolicyVersion(name string, p *storepb.NamedPolicy, version *storepb.PolicyVersion) {
	c.Answer.Object(name)
	c.policyVersionMembers(p, version)
	c.Answer.End()
}

func (c *Call) policyVersionMembers(p *storepb.NamedPolicy, version *storepb.PolicyVersion) {
	c.Answer.Text("VersionId", versionWord(version.Number))
	c.Answer.Bool("IsDefaultVersion", version == p.Default())
	c.Answer.Time("CreateDate", time.UnixMilli(version.CreatedMs))
	c.Answer.Text(paramDocument, version.Document)
}
