// Package policycatalog describes the permissions of the API to the policy linter, validates policies against them, and
// holds the system policies. The server and the command line share it, so it must not depend on the server.
package policycatalog

import (
	"slices"
	"strings"
	"sync"

	"meridian/cluster/protocol"
	"meridian/store/policy"
)

// PolicyCatalog describes the action tables to the policy linter. The caller adds the facts of its region, but must not
// modify the catalog's slices and map, which are shared.
func PolicyCatalog() policy.Catalog { return policyCatalog() }

var policyCatalog = sync.OnceValue(buildPolicyCatalog)

// authorizedOnAllKeys lists the permissions that are also checked on the literal resource key/*: for a key that is
// being created, and for a search by tags.
var authorizedOnAllKeys = []string{"kms:TagResource", "kms:SetKeyPolicy", "kms:ListTagResources"}

// awsOnlyActions lists the actions of AWS KMS for features that Meridian lacks. An action that only has another name
// here does not belong among them, because a Deny of it leaves something open.
var awsOnlyActions = []string{
	"kms:CreateGrant", "kms:ListGrants", "kms:ListRetirableGrants", "kms:RetireGrant", "kms:RevokeGrant",
	"kms:ConnectCustomKeyStore", "kms:CreateCustomKeyStore", "kms:DeleteCustomKeyStore",
	"kms:DescribeCustomKeyStores", "kms:DisconnectCustomKeyStore", "kms:UpdateCustomKeyStore",
	"kms:SynchronizeMultiRegionKey", "kms:UpdatePrimaryRegion",
}

// buildPolicyCatalog derives the policy catalog from the table of actions: the permissions that a policy can grant,
// those that only root has, the actions that need none, and the permissions that each action name stands for.
func buildPolicyCatalog() policy.Catalog {
	c := policy.Catalog{Synonyms: map[string][]string{ // the names that other key services use
		"kms:deletekey":    {"kms:ScheduleKeyDeletion"},
		"kms:putkeypolicy": {"kms:SetKeyPolicy"},
		"kms:rotatekey":    {"kms:CreateKeyVersion"},
		"kms:sign":         {"kms:AsymmetricSign"},
		"kms:verify":       {"kms:AsymmetricVerify"},
	}}
	c.AWSOnly = awsOnlyActions
	services := map[string][]string{
		protocol.KMSVersion:      {"kms:"},
		protocol.RAMVersion:      {"ram:"},
		protocol.STSVersion:      {"sts:"},
		protocol.MeridianVersion: {"kms:", "meridian:"},
	}
	for _, a := range protocol.Actions() {
		var needed []string
		for _, permission := range a.Permissions {
			if permission.Resource == protocol.ResourceRegion {
				c.RootOnly = append(c.RootOnly, permission.Action)
				continue
			}
			needed = append(needed, permission.Action)
			c.Permissions = append(c.Permissions, expandPermission(&a, permission)...)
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

// expandPermission returns one catalog entry for each form of resource on which the permission is checked.
func expandPermission(a *protocol.Action, permission protocol.Permission) (all []policy.Permission) {
	forms := []string{string(permission.Resource)}
	if permission.Resource == protocol.ResourcePolicy {
		forms = append(forms, "acs:ram:*:system:policy/POLICYNAME")
	}
	if slices.Contains(authorizedOnAllKeys, permission.Action) {
		forms = append(forms, string(protocol.ResourceKeys)+"/*")
	}
	for _, form := range forms {
		all = append(all, policy.Permission{
			Action: permission.Action, Resource: form, HasContext: a.HasContext, IsCrypto: a.Kind == protocol.KindCrypto,
		})
	}
	return all
}

// ParsePolicy parses and validates a policy for users that is about to be stored.
func ParsePolicy(name, document string) (*policy.Policy, error) {
	return validateParsed(policy.Parse(name, document))
}

// ParseKeyPolicy parses and validates a key policy that is about to be stored. The result applies to no user until
// [policy.Policy.Bind] is called.
func ParseKeyPolicy(document string) (*policy.Policy, error) {
	return validateParsed(policy.ParseKey(document))
}

// validateParsed takes the results of a policy parser and validates the policy against the catalog.
func validateParsed(p *policy.Policy, err error) (*policy.Policy, error) {
	if err != nil {
		return nil, err
	}
	catalog := PolicyCatalog()
	if err := catalog.Validate(p); err != nil {
		return nil, err
	}
	return p, nil
}
