package actions

import (
	"cmp"
	"slices"
	"strings"

	"meridian/cluster/access"
	"meridian/cluster/api/wire"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// planPolicies gives the user all policies of the parcel or fails: without one that denies, it would be allowed more. What was attached
// here stays.
func (a *arrival) planPolicies() error {
	u := a.user
	for _, at := range slices.Clone(u.Policies) {
		if at.ImportedFrom == a.from && a.parcel.User.Attachment(at.Name, at.System) == nil {
			u.Policies = without(u.Policies, at)
			a.does("policy %s is detached, as in %s", at.Name, a.from)
		}
	}
	for _, came := range a.parcel.User.Policies {
		var err error
		if came.System {
			_, err = namedPolicy(a.view, came.Name, true)
		} else {
			err = a.planPolicy(parcelPolicy(a.parcel, came.Name))
		}
		if err != nil {
			return err
		}
		if u.Attachment(came.Name, came.System) == nil {
			u.Policies = append(u.Policies, &storepb.Attachment{Name: came.Name, System: came.System, AttachedMs: a.Arrived.UnixMilli(), ImportedFrom: a.from})
			a.does("policy %s is attached%s", came.Name, a.toWhom())
		}
	}
	if count(u.Policies, func(at *storepb.Attachment) bool { return !at.System }) > MaxUserPolicies {
		return wire.NewError(wire.CodeLimitExceededUserPolicy, MaxUserPolicies)
	}
	if keys := a.parcel.KeyPolicies; len(keys) > 0 {
		a.leaves("policies of keys stay in %s, where those of %d allow or deny the user something: %s", a.from, a.parcel.KeyPolicyCount, strings.Join(keys, ", "))
	}
	return nil
}

// planPolicy replaces only what an import from the same region has written last.
func (a *arrival) planPolicy(came *storepb.NamedPolicy) error {
	document, mapped, err := a.rewrite(came)
	if err != nil {
		return err
	}
	now := a.Arrived.UnixMilli()
	p, err := a.view.NamedPolicy(came.Name)
	switch {
	case err != nil, p.Default().GetDocument() == document:
		return err
	case p == nil && access.SystemPolicy(came.Name) == nil:
		p = &storepb.NamedPolicy{Name: came.Name, Description: came.Description, CreatedMs: now}
		a.does("policy %s is made", p.Name)
	case p.Default().GetImportedFrom() == a.from && p.DefaultVersion == p.LastVersion:
		a.does("policy %s gets a new version, for all who have it", p.Name)
	case a.user.Attachment(came.Name, false) != nil:
		a.leaves("policy %s stays as it was changed here", p.Name)
		return nil
	default:
		return conflict(wire.CodeEntityAlreadyExistsPolicy, "Policy %s of this region is another than that of %s; give one of them another name.", came.Name, a.from)
	}
	if err := a.addPolicyVersion(p, document, true); err != nil {
		return err
	}
	p.DefaultVersion, p.UpdatedMs = p.LastVersion, now
	p.Default().ImportedFrom = a.from
	a.changes = append(a.changes, mapped...)
	a.does("policy %s says %s", p.Name, strings.Join(strings.Fields(document), " "))
	set := &storepb.SetNamedPolicy{Name: p.Name, Revision: p.Revision, Policy: p, Limit: MaxPolicies}
	a.commands = append(a.commands, &storepb.Command{Body: &storepb.Command_SetNamedPolicy{SetNamedPolicy: set}})
	return nil
}

// rewrite returns a policy as it has to be here, and which keys it names now. What can't be mapped stays as it is.
func (a *arrival) rewrite(p *storepb.NamedPolicy) (document string, mapped []string, failed error) {
	document, err := policy.Rewrite(p.Default().Document, func(resource string, restricts bool) string {
		m, err := a.mapResource(resource)
		switch failed = cmp.Or(failed, err); {
		case m.why != "" && restricts:
			a.leaves("policy %s: %q is not mapped, and may FORBID NOTHING here: %s", p.Name, resource, m.why)
		case m.why != "":
			a.leaves("policy %s: %q is not mapped, and may allow nothing here: %s", p.Name, resource, m.why)
		case m.by != "":
			mapped = append(mapped, "policy "+p.Name+" names "+m.by+": "+m.resource)
		}
		return cmp.Or(m.resource, resource)
	})
	if err != nil {
		return "", nil, wire.NewError(wire.CodeMalformedPolicyDocument, p.Name+": "+err.Error())
	}
	if strings.Contains(document, policy.KeyTag) {
		a.leaves("policy %s depends on tags, which stay with their keys", p.Name)
	}
	if len(document) > MaxPolicyBytes {
		return "", nil, wire.NewError(wire.CodeMalformedPolicyDocument, p.Name+": with the names of this region it has more than "+decimal(MaxPolicyBytes)+" bytes")
	}
	return document, slices.Compact(slices.Sorted(slices.Values(mapped))), failed
}
