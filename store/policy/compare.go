package policy

import (
	"slices"
	"strconv"
	"strings"
)

// The results of [StatementSet.When] that do not depend on a condition.
const (
	Always = "always"
	Never  = "never"
)

// StatementSet holds the statements that apply to one user and one resource with its tags, for any action and any other
// request properties.
type StatementSet []*Statement

// When describes when the statements allow an action: Always, Never, or a phrase such as "if A or B, unless C".
func (b StatementSet) When(action string) string {
	var allows, denies []string
	needsDecrypt := (action == ActionReEncryptFrom || action == ActionExportDataKey) &&
		slices.ContainsFunc(b, func(s *Statement) bool { return !s.Deny && s.actions.match(ActionDecrypt) })
	for _, s := range b {
		switch {
		// See Request.DecryptAction.
		case s.Deny && needsDecrypt && s.actions.match(ActionDecrypt) && !s.excepts(action):
			denies = append(denies, s.conditionText)
		case !s.actions.match(action):
		case s.Deny:
			denies = append(denies, s.conditionText)
		default:
			allows = append(allows, s.conditionText)
		}
	}
	if len(allows) == 0 || slices.Contains(denies, "") {
		return Never
	}
	when := Always
	if !slices.Contains(allows, "") {
		when = "if " + joinAlternatives(allows)
	}
	if len(denies) > 0 {
		when += ", unless " + joinAlternatives(denies)
	}
	return when
}

// joinAlternatives sorts the cases, removes duplicates and joins them with "or".
func joinAlternatives(cases []string) string {
	slices.Sort(cases)
	return strings.Join(slices.Compact(cases), " or ")
}

// describeRequestConditions returns the statement's conditions that depend on the request, joined with "and". It omits
// conditions on tags, which depend only on the resource. The result is empty if no condition remains.
func (s *Statement) describeRequestConditions() string {
	var all []string
	for _, c := range s.Conditions {
		if c.source == KeyTag {
			continue
		}
		values := make([]string, len(c.Values))
		for i, v := range slices.Sorted(slices.Values(c.Values)) {
			values[i] = strconv.Quote(v)
		}
		all = append(all, c.Key+" "+c.Operator+" "+strings.Join(values, ","))
	}
	return strings.Join(all, " and ")
}

// Difference lists actions whose permission changes in the same way. Before and After are results of
// [StatementSet.When].
type Difference struct {
	Actions       []string
	Before, After string
}

// Compare returns the actions whose permission differs between two statement sets, grouped by the kind of change.
func Compare(before, after StatementSet, actions []string) (all []Difference) {
	for _, action := range actions {
		whenBefore := before.When(action)
		whenAfter := after.When(action)
		if whenBefore == whenAfter {
			continue
		}
		i := slices.IndexFunc(all, func(d Difference) bool { return d.Before == whenBefore && d.After == whenAfter })
		if i < 0 {
			i = len(all)
			all = append(all, Difference{Before: whenBefore, After: whenAfter})
		}
		all[i].Actions = append(all[i].Actions, action)
	}
	return all
}

// Resources returns the entries of every statement's Resource or NotResource element, including duplicates. The prefix
// "acs:ram::" is returned as "acs:ram:*:".
func (p *Policy) Resources() (all []string) {
	for _, s := range p.Statements {
		for _, r := range s.resources.entries {
			all = append(all, r.String())
		}
	}
	return all
}
