package actions

import (
	"errors"
	"regexp"
	"strings"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/typo"
)

// mapping is what becomes of a resource, maybe by an alias; or why nothing does.
type mapping struct{ resource, by, why string }

var (
	wholeKeyID = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	// sameEverywhere is the end of a resource that is the same in all regions: everything, all keys, or aliases, users and policies.
	sameEverywhere = regexp.MustCompile(`(^|:)(\*|key(/?\*)?|(alias|user|policy|secret)([/*][^:]*)?)$`)
)

// cutKeyID finds the whole id of a key in a resource.
func cutKeyID(resource string) (before string, id crypto.KeyID, after string, named bool) {
	at := wholeKeyID.FindStringIndex(resource)
	if at == nil || sameEverywhere.MatchString(resource) && !strings.HasSuffix(resource, ":*") {
		return "", id, "", false
	}
	id, named = crypto.ParseKeyID(resource[at[0]:at[1]])
	return resource[:at[0]], id, resource[at[1]:], named
}

// mapResource goes by what the parts between colons say, not by where they stand: a * may stand for several.
func (a *arrival) mapResource(resource string) (mapping, error) {
	parts := strings.Split(resource, ":")
	here := a.service.cfg
	if len(parts) > 4 && !strings.ContainsAny(strings.Join(parts[:3], ""), "*?") && parts[2] != "" && parts[2] != a.from {
		return mapping{}, nil // it is about another region, or this one
	}
	for i, part := range parts {
		for _, name := range [][2]string{{a.from, here.RegionID}, {a.parcel.Account, here.Account}} {
			switch from, to := name[0], name[1]; {
			case part == from:
				parts[i] = to
			case policy.Matches(part, from) && !policy.Matches(part, to):
				return mapping{why: "it fits " + quoted(from) + " and not " + to}, nil
			}
		}
	}
	return a.mapKey(strings.Join(parts, ":"))
}

func (a *arrival) mapKey(resource string) (mapping, error) {
	before, id, after, named := cutKeyID(resource)
	switch {
	case !named && sameEverywhere.MatchString(resource):
		return mapping{resource: resource}, nil
	case !named:
		return mapping{why: "it may name keys by a part of their ids"}, nil
	}
	if _, err := a.view.Key(id); !errors.Is(err, store.ErrKeyNotFound) {
		return mapping{resource: resource}, err
	}
	aliases := a.parcel.Aliases[id.String()].GetNames()
	if len(aliases) == 0 {
		return mapping{why: "no alias names that key in " + a.from}, nil
	}
	var m mapping
	for _, alias := range aliases {
		switch id, err := a.view.Alias(alias); {
		case errors.Is(err, store.ErrAliasNotFound):
		case err != nil:
			return m, err
		case m.by == "":
			m = mapping{resource: before + id.String() + after, by: alias}
		case m.resource != before+id.String()+after:
			return mapping{why: m.by + " and " + alias + " are different keys here"}, nil
		}
	}
	if m.by == "" {
		m.why = "this region has no " + excerpt(typo.OrList(aliases))
	}
	return m, nil
}
