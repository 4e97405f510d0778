package actions

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"meridian/cluster/access"
	"meridian/cluster/api/catalog"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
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
		if slices.ContainsFunc(u.Detached, came.SamePolicy) {
			a.leaves("policy %s stays detached, with whatever it allows or denies: it was detached here", came.Name)
			continue
		}
		var err error
		if came.System {
			_, err = namedPolicy(a.view, came.Name, true)
			err = cmp.Or(err, checkAttachable(a.view, came.Name))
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
	if count(u.Policies, func(at *storepb.Attachment) bool { return !at.System }) > protocol.MaxUserPolicies {
		return wire.NewError(protocol.CodeLimitExceededUserPolicy, protocol.MaxUserPolicies)
	}
	if keys := a.parcel.KeyPolicies; len(keys) > 0 {
		a.leaves("policies of keys stay in %s, where those of %d allow or deny the user something: %s", a.from, a.parcel.KeyPolicyCount, strings.Join(keys, ", "))
	}
	return nil
}

// planPolicy replaces only what an import from the same region has written last, and only by a newer revision. Users
// share policies, so a user's first export can still hold an old one.
func (a *arrival) planPolicy(came *storepb.NamedPolicy) error {
	document, mapped, err := a.rewrite(came)
	if err != nil {
		return err
	}
	if err := a.lint(came.Name, document); err != nil {
		return err
	}
	p, err := a.view.NamedPolicy(came.Name)
	if err != nil {
		return err
	}
	now := a.Arrived.UnixMilli()
	imported := p.Default().GetImportedFrom() == a.from && p.DefaultVersion == p.LastVersion
	switch {
	case p.Default().GetDocument() == document:
		if imported && came.Revision > p.ImportedRevision && hasLevel(a.view, store.PolicyLevel) {
			a.storePolicy(p, came)
		}
		return nil
	case p == nil && !access.IsReservedPolicyName(came.Name):
		p = &storepb.NamedPolicy{Name: came.Name, Description: came.Description, CreatedMs: now}
		a.does("policy %s is made", p.Name)
	case imported && came.Revision < p.ImportedRevision:
		a.leaves("policy %s stays as a newer export has it", p.Name)
		return nil
	case imported:
		lifted := a.liftedRestrictions(p.Default().Document, document)
		if len(lifted) > 0 && came.Revision == p.ImportedRevision {
			a.leaves("policy %s stays: it has not changed in %s, but an alias has moved here, which would end its Deny on %s", p.Name, a.from, lifted[0])
			return nil
		}
		for _, resource := range lifted {
			a.findings = append(a.findings, excerpt("policy "+p.Name+" no longer denies anything on "+resource))
		}
		a.does("policy %s gets a new version, for all who have it", p.Name)
	case a.user.Attachment(came.Name, false) != nil:
		a.leaves("policy %s stays as it was changed here", came.Name)
		return nil
	default:
		return conflict(protocol.CodeEntityAlreadyExistsPolicy, "Policy %s of this region is another than that of %s; give one of them another name.", came.Name, a.from)
	}
	if err := a.addPolicyVersion(a.view, p, document, true); err != nil {
		return err
	}
	p.DefaultVersion = p.LastVersion
	p.UpdatedMs = now
	p.Default().ImportedFrom = a.from
	a.changes = append(a.changes, mapped...)
	a.does("policy %s says %s", p.Name, strings.Join(strings.Fields(document), " "))
	a.storePolicy(p, came)
	return nil
}

// liftedRestrictions returns the keys of this region that one document restricts and the next does not.
func (a *arrival) liftedRestrictions(before, after string) []string {
	restricted := func(document string) (keys []string) {
		_, _ = policy.Rewrite(document, func(resource string, restricts bool) string { // both have been parsed before
			_, id, _, named := cutKeyID(resource)
			if !named || !restricts {
				return resource
			}
			if _, err := a.view.Key(id); !errors.Is(err, store.ErrKeyNotFound) {
				keys = append(keys, resource)
			}
			return resource
		})
		return keys
	}
	kept := restricted(after)
	return slices.DeleteFunc(restricted(before), func(resource string) bool { return slices.Contains(kept, resource) })
}

func (a *arrival) storePolicy(p, came *storepb.NamedPolicy) {
	if hasLevel(a.view, store.PolicyLevel) {
		p.ImportedRevision = came.Revision
	}
	set := &storepb.SetNamedPolicy{Name: p.Name, Revision: p.Revision, Policy: p, Limit: MaxPolicies}
	a.commands = append(a.commands, &storepb.Command{Body: &storepb.Command_SetNamedPolicy{SetNamedPolicy: set}})
}

// lint notes the linter's findings in a policy as this region gets it.
func (a *arrival) lint(name, document string) (failure error) {
	p, err := catalog.ParsePolicy(name, document)
	if err != nil {
		return wire.NewError(protocol.CodeMalformedPolicyDocument, name+": "+err.Error())
	}
	catalog := catalog.PolicyCatalog()
	catalog.Region = a.service.cfg.RegionID
	catalog.Account = a.service.cfg.Account
	catalog.Now = a.Arrived
	catalog.KeyExists = func(text string) bool {
		id, _ := crypto.ParseKeyID(text) // the linter asks for valid ids only
		_, err := a.view.Key(id)
		if errors.Is(err, store.ErrKeyNotFound) {
			return false
		}
		failure = cmp.Or(failure, err)
		return true
	}
	for _, finding := range catalog.Lint(p) {
		a.findings = append(a.findings, excerpt("policy "+name+", "+finding.String()))
	}
	return failure
}

// rewrite returns a policy as it has to be here, and which keys it names now. What can't be mapped stays as it is.
func (a *arrival) rewrite(p *storepb.NamedPolicy) (document string, mapped []string, failed error) {
	document, err := policy.Rewrite(p.Default().Document, func(resource string, restricts bool) string {
		m, err := a.mapResource(resource)
		failed = cmp.Or(failed, err)
		switch {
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
		return "", nil, wire.NewError(protocol.CodeMalformedPolicyDocument, p.Name+": "+err.Error())
	}
	if strings.Contains(document, policy.KeyTag) {
		a.leaves("policy %s depends on tags, which stay with their keys", p.Name)
	}
	if len(document) > protocol.MaxPolicyBytes {
		return "", nil, wire.NewError(protocol.CodeMalformedPolicyDocument, p.Name+": with the names of this region it has more than "+decimal(protocol.MaxPolicyBytes)+" bytes")
	}
	return document, slices.Compact(slices.Sorted(slices.Values(mapped))), failed
}
