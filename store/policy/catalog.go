package policy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Catalog describes the requests that a region authorizes, so that a policy can be checked against them.
type Catalog struct {
	Permissions  []Permission
	Unrestricted []string            // actions that every caller may use
	RootOnly     []string            // actions that only root may use, whatever a policy says
	AWSOnly      []string            // actions of AWS KMS for features that Meridian lacks
	Synonyms     map[string][]string // maps a commonly mistaken name, in lower case, to the right permissions

	// The rest is optional. The linter makes no finding that depends on a missing value.
	Region, Account string
	Partner         Naming // the region whose ARNs this one accepts in requests
	Now             time.Time
	KeyExists       func(id string) bool
	KeyOfAlias      func(alias string) (id string) // "" if the alias cannot be resolved; needs Region and Account
	UserExists      func(name string) bool
}

// Permission is an action, and one form of the resource on which it is authorized.
type Permission struct {
	Action string
	// Resource is an ARN with the placeholders REGION, ACCOUNT, KEYID, NAME (of an alias), USERNAME and POLICYNAME.
	Resource   string
	HasContext bool // requests can have an encryption context
	IsCrypto   bool // the action uses key material
}

// target is a permission with the resources that it has in the catalog's region.
type target struct {
	Permission
	template *template
}

func (t target) isOnKey() bool { return strings.HasSuffix(t.Resource, ":key/KEYID") }

// targets returns a target for each permission, with the region, the account and keyID filled in where they are known.
// keyID may be empty.
func (c *Catalog) targets(keyID string) []target {
	known := strings.NewReplacer(
		"REGION", cmp.Or(c.Region, "REGION"),
		"ACCOUNT", cmp.Or(c.Account, "ACCOUNT"),
		"KEYID", cmp.Or(keyID, "KEYID"),
	)
	templates := map[string]*template{}
	all := make([]target, len(c.Permissions))
	for i, p := range c.Permissions {
		if templates[p.Resource] == nil {
			templates[p.Resource] = newTemplate(known.Replace(p.Resource))
		}
		all[i] = target{p, templates[p.Resource]}
	}
	return all
}

// Validate rejects a condition that cannot be evaluated, unless no request in any region can reach its statement.
// Applications share one policy between services, and the statements for the others have their own condition keys.
func (c *Catalog) Validate(p *Policy) error {
	anyRegion := Catalog{Permissions: c.Permissions}
	for i := range p.Statements {
		s := &p.Statements[i]
		at := slices.IndexFunc(s.Conditions, func(c Condition) bool { return c.unsupported != nil })
		if at >= 0 && len(s.reachableTargets(anyRegion.targets(""))) > 0 {
			return fmt.Errorf("statement %d: %w", i+1, s.Conditions[at].unsupported)
		}
	}
	return nil
}

// reachableTargets returns the targets whose action and resource the statement can match.
func (s *Statement) reachableTargets(targets []target) []target {
	canMatch := map[*template]bool{}
	return filterTargets(targets, func(t target) bool {
		if !s.actions.match(t.Action) {
			return false
		}
		if _, known := canMatch[t.template]; !known {
			canMatch[t.template] = s.resources.canMatch(t.template)
		}
		return canMatch[t.template]
	})
}

// filterTargets returns a new slice with the targets for which keep is true.
func filterTargets(targets []target, keep func(target) bool) []target {
	return slices.DeleteFunc(slices.Clone(targets), func(t target) bool { return !keep(t) })
}

// resourceForms lists the distinct resources of some targets.
func resourceForms(targets []target) (forms []string) {
	for _, t := range targets {
		if !slices.Contains(forms, t.template.text) {
			forms = append(forms, t.template.text)
		}
	}
	return forms
}
