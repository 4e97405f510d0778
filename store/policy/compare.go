package policy

import (
	"slices"
	"strconv"
	"strings"
)

// When an action is allowed, where no condition has a say.
const (
	Always = "always"
	Never  = "never"
)

// Bearing are the statements that apply to one user and one resource with its tags, whatever else a request may have.
type Bearing []*Statement

// When says when an action is allowed: Always, Never, or conditions in words.
func (b Bearing) When(action string) string {
	var allows, denies []string
	needsDecrypt := (action == ActionReEncryptFrom || action == ActionExportDataKey) &&
		slices.ContainsFunc(b, func(s *Statement) bool { return !s.Deny && s.actions.match(ActionDecrypt) })
	for _, s := range b {
		switch {
		case s.Deny && needsDecrypt && s.actions.match(ActionDecrypt): // see Request.DecryptAction
			denies = append(denies, s.openConditions())
		case !s.actions.match(action):
		case s.Deny:
			denies = append(denies, s.openConditions())
		default:
			allows = append(allows, s.openConditions())
		}
	}
	if len(allows) == 0 || slices.Contains(denies, "") {
		return Never
	}
	when := Always
	if !slices.Contains(allows, "") {
		when = "if " + anyOf(allows)
	}
	if len(denies) > 0 {
		when += ", unless " + anyOf(denies)
	}
	return when
}

func anyOf(cases []string) string {
	slices.Sort(cases)
	return strings.Join(slices.Compact(cases), " or ")
}

// openConditions are those that a request decides.
func (s *Statement) openConditions() string {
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

// Difference is what changes for some actions, in the words of When.
type Difference struct {
	Actions       []string
	Before, After string
}

// Compare returns the differences among some actions.
func Compare(before, after Bearing, actions []string) (all []Difference) {
	for _, action := range actions {
		was := before.When(action)
		is := after.When(action)
		if was == is {
			continue
		}
		i := slices.IndexFunc(all, func(d Difference) bool { return d.Before == was && d.After == is })
		if i < 0 {
			i = len(all)
			all = append(all, Difference{Before: was, After: is})
		}
		all[i].Actions = append(all[i].Actions, action)
	}
	return all
}

// Resources returns what the statements name, with Resource or NotResource.
func (p *Policy) Resources() (all []string) {
	for _, s := range p.Statements {
		for _, r := range s.resources.any {
			all = append(all, r.String())
		}
	}
	return all
}
