package actions

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"meridian/cluster/access"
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
			a.does("policy %s is attached", came.Name)
		}
	}
	if count(u.Policies, func(at *storepb.Attachment) bool { return !at.System }) > MaxUserPolicies {
		return wire.NewError(wire.CodeLimitExceededUserPolicy, MaxUserPolicies)
	}
	for _, key := range a.parcel.KeyPolicies {
		a.leaves("the policy of key %s in %s names the user, and stays with its key", quoted(key), a.from)
	}
	return nil
}

// planPolicy replaces only what an import from the same region has written.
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
	case p.Default().GetImportedFrom() == a.from:
		a.does("policy %s gets a new version, for all who have it", p.Name)
	case a.user.Attachment(came.Name, false) != nil:
		a.leaves("policy %s stays as it was written here", p.Name)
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
			a.leaves("policy %s: %q FORBIDS NOTHING here: %s", p.Name, resource, m.why)
		case m.why != "":
			a.leaves("policy %s: %q allows nothing here: %s", p.Name, resource, m.why)
		case m.by != "":
			mapped = append(mapped, "policy "+p.Name+" names "+m.by+": "+m.resource)
		}
		return cmp.Or(m.resource, resource)
	})
	if err != nil {
		return "", nil, wire.NewError(wire.CodeMalformedPolicyDocument, p.Name+": "+err.Error())
	}
	if len(document) > MaxPolicyBytes {
		return "", nil, wire.NewError(wire.CodeMalformedPolicyDocument, p.Name+": with the names of this region it has more than "+decimal(MaxPolicyBytes)+" bytes")
	}
	return document, slices.Compact(slices.Sorted(slices.Values(mapped))), failed
}

// mapping is what becomes of a resource, maybe by an alias; or why nothing does.
type mapping struct{ resource, by, why string }

func (a *arrival) mapResource(resource string) (mapping, error) {
	const regionField, accountField = 2, 3
	fields, here := strings.Split(resource, ":"), a.service.cfg
	for _, f := range []struct {
		at       int
		from, to string
	}{{regionField, a.from, here.RegionID}, {accountField, a.parcel.Account, here.Account}} {
		switch {
		case f.at >= len(fields) || policy.Matches(fields[f.at], f.to):
		case fields[f.at] == f.from:
			fields[f.at] = f.to
		case policy.Matches(fields[f.at], f.from):
			return mapping{why: "it fits " + quoted(f.from) + " and not " + f.to}, nil
		case fields[f.at] != "":
			return mapping{}, nil // it was about neither
		}
	}
	return a.mapKey(strings.Join(fields, ":"))
}

func (a *arrival) mapKey(resource string) (mapping, error) {
	before, id, named := cutKeyID(resource)
	if !named {
		if _, part, _ := strings.Cut(resource, ":"+keyPrefix); strings.Trim(part, "*") != "" {
			return mapping{why: "it names keys by a part of their ids"}, nil
		}
		return mapping{resource: resource}, nil
	}
	aliases, there := a.parcel.Aliases[id.String()]
	if _, err := a.view.Key(id); !errors.Is(err, store.ErrKeyNotFound) {
		return mapping{resource: resource}, err
	} else if !there || len(aliases.GetNames()) == 0 {
		return mapping{why: "no alias names that key in " + a.from}, nil
	}
	var m mapping
	for _, alias := range slices.DeleteFunc(slices.Clone(aliases.Names), func(name string) bool { return !isAliasName(name) }) {
		switch id, err := a.view.Alias(alias); {
		case errors.Is(err, store.ErrAliasNotFound):
		case err != nil:
			return m, err
		case m.by == "":
			m = mapping{resource: before + id.String(), by: alias}
		case m.resource != before+id.String():
			return mapping{why: m.by + " and " + alias + " are different keys here"}, nil
		}
	}
	if m.by == "" {
		m.why = "this region has no " + excerpt(OrList(aliases.Names))
	}
	return m, nil
}

// cutKeyID finds the whole id of a key at the end of a resource.
func cutKeyID(resource string) (before string, id crypto.KeyID, named bool) {
	at := max(0, len(resource)-keyIDChars)
	id, named = crypto.ParseKeyID(resource[at:])
	return resource[:at], id, named && id.String() == resource[at:] && !strings.Contains(resource, ":"+aliasPrefix)
}
