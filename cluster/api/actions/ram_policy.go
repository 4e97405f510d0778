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

// isSystemPolicy reports whether the request names a system policy. PolicyType is ignored if the action has no such
// parameter.
func (c *Call) isSystemPolicy() bool {
	isTypeParam := func(p ParamSpec) bool { return p.Name == paramPolicyType }
	return c.param(paramPolicyType) == policyTypeSystem && slices.ContainsFunc(c.Action.Params, isTypeParam)
}

func isSystem(p *storepb.NamedPolicy) bool { return slices.Contains(access.SystemPolicies, p) }

func policyType(system bool) string {
	if system {
		return policyTypeSystem
	}
	return policyTypeCustom
}

// loadPolicy returns a system or custom policy, or EntityNotExist.Policy.
func loadPolicy(v *store.View, name string, system bool) (p *storepb.NamedPolicy, err error) {
	p = access.SystemPolicy(name)
	if !system {
		p, err = v.NamedPolicy(name)
	}
	if p == nil && err == nil {
		err = wire.NewError(protocol.CodeEntityNotExistPolicy, policyType(system), name)
	}
	return p, err
}

// findPolicy returns the policy that the request names.
func (c *Call) findPolicy(v *store.View) (*storepb.NamedPolicy, error) {
	return loadPolicy(v, c.param(paramPolicyName), c.isSystemPolicy())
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

// policyReadHandler builds the handler of a read of the policy that the request names.
func policyReadHandler(respond func(*Call, *store.View, *storepb.NamedPolicy) error) func(context.Context, *Call) error {
	return scanHandler(func(c *Call, v *store.View) error {
		p, err := c.findPolicy(v)
		if err != nil {
			return err
		}
		return respond(c, v, p)
	})
}

// policyWriteHandler is like userWriteHandler, for a custom policy.
func policyWriteHandler(edit func(*Call, *store.View, *storepb.SetNamedPolicy) error) func(context.Context, *Call) error {
	return func(ctx context.Context, c *Call) error {
		return c.readModifyWrite(ctx, nil, func(v *store.View) (*storepb.Command, error) {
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
	return c.readModifyWrite(ctx, wire.NewError(protocol.CodeLimitExceededPolicy, MaxPolicies), func(v *store.View) (*storepb.Command, error) {
		p := &storepb.NamedPolicy{Name: c.param(paramPolicyName), Description: c.param("Description"), CreatedMs: now, UpdatedMs: now, DefaultVersion: 1}
		if err := c.addPolicyVersion(v, p, c.param(paramDocument), false); err != nil {
			return nil, err
		}
		if other, err := v.NamedPolicy(p.Name); other != nil || err != nil || access.IsReservedPolicyName(p.Name) {
			return nil, cmp.Or[error](err, wire.NewError(protocol.CodeEntityAlreadyExistsPolicy, p.Name))
		}
		c.Response.Object("Policy")
		c.writePolicyFields(p)
		c.Response.End()
		return &storepb.Command{Body: &storepb.Command_SetNamedPolicy{SetNamedPolicy: &storepb.SetNamedPolicy{Name: p.Name, Policy: p, Limit: MaxPolicies}}}, nil
	})
}

// addPolicyVersion validates document and appends it to p as a new version. At the limit of versions, it deletes the
// oldest non-default version if rotate is set, and fails otherwise.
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
	if err := c.addPolicyVersion(v, p, c.param(paramDocument), c.param("RotateStrategy") != "None"); err != nil {
		return err
	}
	if isTrue(c.param("SetAsDefault")) {
		p.DefaultVersion = p.LastVersion
	}
	c.writePolicyVersion("PolicyVersion", p, p.Version(p.LastVersion))
	return nil
}

func updatePolicyDescription(c *Call, _ *store.View, set *storepb.SetNamedPolicy) error {
	set.Policy.Description = c.param("NewDescription")
	c.Response.Object("Policy")
	c.writePolicyFields(set.Policy)
	c.Response.End()
	return nil
}

func listNoTags(_ context.Context, c *Call) error {
	c.Response.Text("NextToken", "")
	return nil
}

func policyVersionID(number uint32) string { return "v" + decimal(int64(number)) }

func (c *Call) findPolicyVersion(p *storepb.NamedPolicy) (*storepb.PolicyVersion, error) {
	for _, version := range p.Versions {
		if policyVersionID(version.Number) == c.param("VersionId") {
			return version, nil
		}
	}
	return nil, wire.NewError(protocol.CodeEntityNotExistPolicyVersion, p.Name, c.param("VersionId"))
}

func setDefaultPolicyVersion(c *Call, _ *store.View, set *storepb.SetNamedPolicy) error {
	version, err := c.findPolicyVersion(set.Policy)
	set.Policy.DefaultVersion = version.GetNumber()
	return err
}

func deletePolicyVersion(c *Call, _ *store.View, set *storepb.SetNamedPolicy) error {
	version, err := c.findPolicyVersion(set.Policy)
	if version == set.Policy.Default() {
		return wire.NewError(protocol.CodeDeleteConflictPolicyVersionDefault, policyVersionID(version.Number))
	}
	set.Policy.Versions = without(set.Policy.Versions, version)
	return err
}

func deletePolicy(c *Call, v *store.View, set *storepb.SetNamedPolicy) error {
	users, err := usersByPolicy(v)
	switch {
	case len(users[qualifiedName(set.Policy)]) > 0:
		return wire.NewError(protocol.CodeDeleteConflictPolicyUser, set.Name)
	case len(set.Policy.Versions) > 1 && !isTrue(c.param("CascadingDelete")):
		return wire.NewError(protocol.CodeDeleteConflictPolicyVersion, set.Name)
	}
	set.Policy = nil
	return err
}

// qualifiedName returns TYPE/NAME. The type distinguishes a custom policy from a system policy of the same name that a
// later build adds.
func qualifiedName(p *storepb.NamedPolicy) string { return policyType(isSystem(p)) + "/" + p.Name }

// usersByPolicy returns the users to which each policy is attached, by the policy's qualifiedName.
func usersByPolicy(v *store.View) (map[string][]*storepb.User, error) {
	byPolicy := map[string][]*storepb.User{}
	users, err := v.Users("", math.MaxInt)
	for _, u := range users {
		for _, a := range u.Policies {
			name := policyType(a.System) + "/" + a.Name
			byPolicy[name] = append(byPolicy[name], u)
		}
	}
	return byPolicy, err
}

func getPolicy(c *Call, v *store.View, p *storepb.NamedPolicy) error {
	users, err := usersByPolicy(v)
	c.Response.Object("Policy")
	c.writePolicyFields(p)
	c.Response.Number("AttachmentCount", int64(len(users[qualifiedName(p)])))
	c.Response.End()
	c.writePolicyVersion("DefaultPolicyVersion", p, p.Default())
	return err
}

func getPolicyVersion(c *Call, _ *store.View, p *storepb.NamedPolicy) error {
	version, err := c.findPolicyVersion(p)
	if err == nil {
		c.writePolicyVersion("PolicyVersion", p, version)
	}
	return err
}

func listPolicyVersions(c *Call, _ *store.View, p *storepb.NamedPolicy) error {
	writeList(c, "PolicyVersions", "PolicyVersion", p.Versions, func(version *storepb.PolicyVersion) { c.writePolicyVersionFields(p, version) })
	return nil
}

func listPolicies(c *Call, v *store.View) (err error) {
	var system, custom []*storepb.NamedPolicy
	from, amongCustom := strings.CutPrefix(c.param(paramMarker), policyTypeCustom+"/")
	if !amongCustom {
		system = slices.DeleteFunc(slices.Clone(access.SystemPolicies), func(p *storepb.NamedPolicy) bool {
			return qualifiedName(p) < from || c.param(paramPolicyType) == policyTypeCustom
		})
		from = ""
	}
	if !c.isSystemPolicy() {
		custom, err = v.NamedPolicies(from, c.maxItems()+1)
	}
	users, errUsers := usersByPolicy(v)
	writeMarkerPage(c, "Policies", "Policy", append(system, custom...), qualifiedName, func(p *storepb.NamedPolicy) {
		c.writePolicyFields(p)
		c.Response.Number("AttachmentCount", int64(len(users[qualifiedName(p)])))
	})
	return cmp.Or(err, errUsers)
}

func (c *Call) writePolicyFields(p *storepb.NamedPolicy) {
	c.Response.Text(paramPolicyName, p.Name)
	c.Response.Text(paramPolicyType, policyType(isSystem(p)))
	c.Response.Text("Description", p.Description)
	c.Response.Text("DefaultVersion", policyVersionID(p.DefaultVersion))
	c.Response.Time("CreateDate", time.UnixMilli(p.CreatedMs))
	c.Response.Time("UpdateDate", time.UnixMilli(p.UpdatedMs))
}

func (c *Call) writePolicyVersion(name string, p *storepb.NamedPolicy, version *storepb.PolicyVersion) {
	c.Response.Object(name)
	c.writePolicyVersionFields(p, version)
	c.Response.End()
}

func (c *Call) writePolicyVersionFields(p *storepb.NamedPolicy, version *storepb.PolicyVersion) {
	c.Response.Text("VersionId", policyVersionID(version.Number))
	c.Response.Bool("IsDefaultVersion", version == p.Default())
	c.Response.Time("CreateDate", time.UnixMilli(version.CreatedMs))
	c.Response.Text(paramDocument, version.Document)
}
