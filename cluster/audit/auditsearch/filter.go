package auditsearch

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"meridian/cluster/protocol"
	"meridian/cluster/protocol/errorkind"
	"meridian/store/typo"
)

// An empty search result tells an auditor that nothing happened. A filter value that no record can have is therefore an
// error, and common alternative spellings are translated.

// SplitList splits a list at commas and white space.
func SplitList(list string) []string { return strings.Fields(strings.ReplaceAll(list, ",", " ")) }

// ParseActions translates a list of actions or permissions, in any case, to the sorted names that audit records have. A
// permission stands for every action that needs it, and an action includes its batch form or other variant. An
// unknown entry is an error, and the empty string yields nil.
func ParseActions(list string) (found []string, _ error) {
	names := InternalActions()
	for _, a := range protocol.Actions() {
		names = append(names, a.Name)
	}
	for _, entry := range SplitList(list) {
		before := len(found)
		_, bare, isPermission := strings.Cut(entry, ":")
		if !isPermission {
			bare = entry
		}
		if strings.EqualFold(bare, protocol.OperationAssumeRoleWithWebIdentity) {
			bare = protocol.ActionAssumeRoleWithOIDC
		}
		if i := slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(name, bare) }); i >= 0 {
			found = append(found, names[i])
		}
		for _, a := range protocol.Actions() {
			isItsBatch := a.BatchOf != "" && strings.EqualFold(a.BatchOf, bare)
			isItsVariant := a.Name == protocol.ActionKeepKeyDisabled &&
				strings.EqualFold(bare, protocol.ActionCancelKeyDeletion)
			if isItsBatch || isItsVariant || slices.ContainsFunc(a.Permissions, func(p protocol.Permission) bool {
				return strings.EqualFold(p.Action, entry)
			}) {
				found = append(found, a.Name)
			}
		}
		if len(found) == before {
			return nil, unknownName("action", bare, names)
		}
	}
	if list != "" && found == nil {
		return nil, errors.New("the list contains no action")
	}
	slices.Sort(found)
	return slices.Compact(found), nil
}

// ParseOutcome translates an outcome, in any case, to the spelling that a search takes. It accepts synonyms such as
// "success" and "denied". Blank text yields "", which matches any outcome.
func ParseOutcome(text string) (string, error) {
	text = strings.TrimSpace(text)
	switch strings.ToLower(text) {
	case "":
		return "", nil
	case "success", "succeeded", "allowed":
		return OutcomeOK, nil
	case "denied", "rejected", "failed", "failure", "error":
		return OutcomeRejected, nil
	}
	outcomes := slices.Concat(InternalOutcomes(), slices.Sorted(maps.Keys(errorkind.ByCode)))
	if i := slices.IndexFunc(outcomes, func(o string) bool { return strings.EqualFold(o, text) }); i >= 0 {
		return outcomes[i], nil
	}
	return "", fmt.Errorf(
		"%w; use OK, refused, unknown, or an error code", unknownName("outcome", text, outcomes),
	)
}

// unknownName returns the error for a name that is not in known. The error suggests the closest known name if that is
// at most two typos away.
func unknownName(kind, name string, known []string) error {
	const maxTypos = 2
	if nearest, ok := typo.Nearest(name, known, maxTypos); ok {
		return fmt.Errorf("unknown %s %.64q (the closest match is %s)", kind, name, nearest)
	}
	return fmt.Errorf("unknown %s %.64q", kind, name)
}
