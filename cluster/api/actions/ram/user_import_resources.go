package ram

import (
	"errors"
	"regexp"
	"strings"

	"meridian/cluster/api/actions"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/typo"
)

// resourceMapping is the result of translating a policy's resource to this region. The zero value leaves the resource
// unchanged.
type resourceMapping struct {
	resource string
	alias    string // the alias through which a key was mapped, if any
	problem  string // why the resource cannot be mapped
}

var (
	// wholeKeyID matches a complete key ID anywhere in a string.
	wholeKeyID = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	// regionIndependent matches the end of a resource that means the same in every region: everything, all keys, or any
	// alias, user, policy or secret.
	regionIndependent = regexp.MustCompile(`(^|:)(\*|key(/?\*)?|(alias|user|policy|secret)([/*][^:]*)?)$`)
)

// cutKeyID splits a resource around the first complete key ID in it. named is false if there is none, or if the ID is
// part of the name of an alias, user, policy or secret.
func cutKeyID(resource string) (before string, id crypto.KeyID, after string, named bool) {
	at := wholeKeyID.FindStringIndex(resource)
	if at == nil || regionIndependent.MatchString(resource) && !strings.HasSuffix(resource, ":*") {
		return "", id, "", false
	}
	id, named = crypto.ParseKeyID(resource[at[0]:at[1]])
	return resource[:at[0]], id, resource[at[1]:], named
}

// mapResource replaces the source's region and account in a resource with this region's, and then maps the key. It
// matches the colon-separated parts by value and not by position, because a * may span several parts. A resource that
// explicitly names a region other than the source gives the zero mapping.
func (imp *importPlan) mapResource(resource string) (resourceMapping, error) {
	parts := strings.Split(resource, ":")
	cfg := imp.Config()
	hasLiteralRegion := len(parts) > 4 && !strings.ContainsAny(strings.Join(parts[:3], ""), "*?") && parts[2] != ""
	if hasLiteralRegion && parts[2] != imp.from {
		return resourceMapping{}, nil // the resource is in this region or in a third one
	}
	for i, part := range parts {
		for _, name := range [][2]string{{imp.from, cfg.RegionID}, {imp.bundle.Account, cfg.Account}} {
			from, to := name[0], name[1]
			switch {
			case part == from:
				parts[i] = to
			case policy.Matches(part, from) && !policy.Matches(part, to):
				return resourceMapping{problem: "it matches " + actions.Quoted(from) + " but not " + to}, nil
			}
		}
	}
	return imp.mapKey(strings.Join(parts, ":"))
}

// mapKey replaces the ID of a source region's key with the ID of the local key that has the same alias. An ID that
// exists in this region stays. If the key's aliases lead to several local keys or to none, the mapping has a problem;
// the error is only for a failed read.
func (imp *importPlan) mapKey(resource string) (resourceMapping, error) {
	before, id, after, named := cutKeyID(resource)
	switch {
	case !named && regionIndependent.MatchString(resource):
		return resourceMapping{resource: resource}, nil
	case !named:
		return resourceMapping{problem: "it may match keys by a partial id"}, nil
	}
	if _, err := imp.view.Key(id); !errors.Is(err, store.ErrKeyNotFound) {
		return resourceMapping{resource: resource}, err
	}
	aliases := imp.bundle.Aliases[id.String()].GetNames()
	if len(aliases) == 0 {
		return resourceMapping{problem: "that key has no alias in " + imp.from}, nil
	}
	var m resourceMapping
	for _, alias := range aliases {
		id, err := imp.view.Alias(alias)
		switch {
		case errors.Is(err, store.ErrAliasNotFound):
		case err != nil:
			return m, err
		case m.alias == "":
			m = resourceMapping{resource: before + id.String() + after, alias: alias}
		case m.resource != before+id.String()+after:
			return resourceMapping{problem: m.alias + " and " + alias + " are different keys here"}, nil
		}
	}
	if m.alias == "" {
		m.problem = "this region has no " + actions.Excerpt(typo.OrList(aliases))
	}
	return m, nil
}
