// Package catalog describes the permissions of the API to the policy linter, and validates policies against them. The
// server and the command line share it, so it depends only on packages protocol and policy.
package catalog

import (
	"slices"
	"strings"
	"sync"

	"meridian/cluster/api/protocol"
	"meridian/store/policy"
)

// PolicyCatalog describes the action tables to the policy linter. The caller adds what it knows of its region.
func PolicyCatalog() policy.Catalog { return policyCatalog() }

var policyCatalog = sync.OnceValue(buildPolicyCatalog)

// authorizedOnAllKeys are also checked on the literal resource key/*: for a key that is being created, and for a
// search by tags.
var authorizedOnAllKeys = []string{"kms:TagResource", "kms:SetKeyPolicy", "kms:ListTagResources"}

func buildPolicyCatalog() policy.Catalog {
	c := policy.Catalog{Synonyms: map[string][]string{ // the names that other key services use
		"kms:deletekey":    {"kms:ScheduleKeyDeletion"},
		"kms:putkeypolicy": {"kms:SetKeyPolicy"},
		"kms:rotatekey":    {"kms:CreateKeyVersion"},
		"kms:sign":         {"kms:AsymmetricSign"},
		"kms:verify":       {"kms:AsymmetricVerify"},
	}}
	services := map[string][]string{
		protocol.KMSVersion:      {"kms:"},
		protocol.RAMVersion:      {"ram:"},
		protocol.STSVersion:      {"sts:"},
		protocol.MeridianVersion: {"kms:", "meridian:"},
	}
	for _, a := range protocol.Actions() {
		var needed []string
		for _, need := range a.Permissions {
			if need.Resource == protocol.ResourceRegion {
				c.RootOnly = append(c.RootOnly, need.Action)
				continue
			}
			needed = append(needed, need.Action)
			c.Permissions = append(c.Permissions, permissionsOf(&a, need)...)
		}
		for _, service := range services[a.Version] {
			if len(a.Permissions) == 0 {
				c.Unrestricted = append(c.Unrestricted, service+a.Name)
			}
			c.Synonyms[strings.ToLower(service+a.Name)] = slices.Compact(slices.Clone(needed))
		}
	}
	return c
}

// permissionsOf returns a permission once for each form of resource on which it is checked.
func permissionsOf(a *protocol.Action, need protocol.Permission) (all []policy.Permission) {
	forms := []string{string(need.Resource)}
	if need.Resource == protocol.ResourcePolicy {
		forms = append(forms, "acs:ram:*:system:policy/POLICYNAME")
	}
	if slices.Contains(authorizedOnAllKeys, need.Action) {
		forms = append(forms, string(protocol.ResourceKeys)+"/*")
	}
	for _, form := range forms {
		all = append(all, policy.Permission{Action: need.Action, Resource: form, HasContext: a.HasContext})
	}
	return all
}

// ParsePolicy parses and validates a policy for users that is about to be stored.
func ParsePolicy(name, document string) (*policy.Policy, error) {
	return validated(policy.Parse(name, document))
}

// ParseKeyPolicy parses and validates a key policy that is about to be stored.
func ParseKeyPolicy(document string) (*policy.Policy, error) {
	return validated(policy.ParseKey(document))
}

func validated(p *policy.Policy, err error) (*policy.Policy, error) {
	if err != nil {
		return nil, err
	}
	catalog := PolicyCatalog()
	if err := catalog.Validate(p); err != nil {
		return nil, err
	}
	return p, nil
}
