package awspolicy

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"meridian/cluster/protocol/policycatalog"
	"meridian/store/policy"
)

// equivalence gives the permissions that stand for some actions of AWS.
type equivalence struct {
	actions     []string // a statement must name all of them or none
	permissions []string
	included    []string // further actions that the permissions cover; a statement may name them only with the others
	alsoDenied  []string // permissions that AWS lacks, and that would be a way around a Deny
	// alsoExcepted lists the permissions that Meridian checks on the key for an action to which no key policy applies
	// at AWS. A Deny of "everything but" the action must leave them out.
	alsoExcepted []string
}

func same(action string, alsoDenied ...string) equivalence {
	return equivalence{actions: []string{action}, permissions: []string{action}, alsoDenied: alsoDenied}
}

func renamed(action string, permissions ...string) equivalence {
	return equivalence{actions: []string{action}, permissions: permissions}
}

var equivalences = []equivalence{
	renamed("kms:Encrypt", "kms:Encrypt", "kms:AsymmetricEncrypt"),
	{
		actions:     []string{"kms:Decrypt"},
		permissions: []string{"kms:Decrypt", "kms:AsymmetricDecrypt"},
		alsoDenied:  []string{"kms:ExportDataKey"},
	},
	same("kms:ReEncryptFrom", "kms:ExportDataKey"),
	same("kms:ReEncryptTo"),
	same("kms:GenerateDataKey", "kms:GenerateAndExportDataKey"),
	same("kms:GenerateDataKeyWithoutPlaintext"),
	same("kms:GenerateDataKeyPair"),
	same("kms:GenerateDataKeyPairWithoutPlaintext"),
	renamed("kms:Sign", "kms:AsymmetricSign"),
	renamed("kms:Verify", "kms:AsymmetricVerify"),
	same("kms:GetPublicKey"),
	same("kms:GenerateMac"),
	same("kms:VerifyMac"),
	same("kms:DeriveSharedSecret"),
	same("kms:Encapsulate"),
	same("kms:Decapsulate"),

	{
		actions:     []string{"kms:DescribeKey"},
		permissions: []string{"kms:DescribeKey"},
		included:    []string{"kms:GetKeyLastUsage", "kms:GetKeyRotationStatus", "kms:ListGrants", "kms:ListKeyPolicies"},
	},
	same("kms:EnableKey"),
	same("kms:DisableKey"),
	same("kms:ScheduleKeyDeletion"),
	same("kms:CancelKeyDeletion"),
	same("kms:UpdateKeyDescription"),
	{
		actions:     []string{"kms:EnableKeyRotation", "kms:DisableKeyRotation"},
		permissions: []string{"kms:UpdateRotationPolicy"},
	},
	renamed("kms:RotateKeyOnDemand", "kms:CreateKeyVersion"),
	renamed("kms:ListKeyRotations", "kms:ListKeyVersions", "kms:DescribeKeyVersion"),
	same("kms:CreateAlias"),
	same("kms:UpdateAlias"),
	same("kms:DeleteAlias"),
	same("kms:TagResource", "kms:TagResources"),
	same("kms:UntagResource", "kms:UntagResources"),
	same("kms:ListResourceTags", "kms:ListTagResources"),
	same("kms:GetKeyPolicy"),
	renamed("kms:PutKeyPolicy", "kms:SetKeyPolicy"),
	same("kms:GetParametersForImport"),
	same("kms:ImportKeyMaterial"),
	renamed("kms:DeleteImportedKeyMaterial", "kms:DeleteKeyMaterial"),
	{actions: []string{"kms:ReplicateKey"}, alsoDenied: []string{"meridian:ReplicateKey"}},
	{actions: []string{"kms:UpdatePrimaryRegion"}, alsoDenied: []string{"meridian:ReplicateKey"}},

	// Meridian lacks these actions, or no key policy applies to them.
	renamed("kms:CreateGrant"),
	renamed("kms:RetireGrant"),
	renamed("kms:RevokeGrant"),
	renamed("kms:ListRetirableGrants"),
	renamed("kms:CreateKey"),
	renamed("kms:ListKeys"),
	{actions: []string{"kms:ListAliases"}, alsoExcepted: []string{"kms:ListAliasesByKeyId"}},
	renamed("kms:GenerateRandom"),
}

// actionList is an Action or NotAction element.
type actionList struct {
	entries []string
	not     bool
}

// parseActions parses a statement's actions. An unknown action is harmless where it would allow something. Where it
// would restrict, it is rejected, because its author relies on it.
func parseActions(o object, isDeny bool) (l actionList, err error) {
	field := "Action"
	l.not = o["NotAction"] != nil
	if l.not == (o["Action"] != nil) {
		return l, errors.New("it must have either Action or NotAction")
	}
	if l.not {
		field = "NotAction"
	}
	l.entries, err = parseStrings(field, o[field])
	for _, entry := range l.entries {
		single := actionList{entries: []string{entry}}
		isKnown := slices.ContainsFunc(equivalences, single.namesAnyOf)
		if !isKnown && (isDeny != l.not || !strings.HasPrefix(strings.ToLower(entry), "kms:")) {
			return l, fmt.Errorf("its %s %.64q matches no action of AWS KMS that Meridian knows", field, entry)
		}
	}
	return l, err
}

// names reports whether an entry matches the action.
func (l actionList) names(action string) bool {
	action = strings.ToLower(action)
	return slices.ContainsFunc(l.entries, func(entry string) bool { return policy.Matches(strings.ToLower(entry), action) })
}

func (l actionList) covers(action string) bool { return l.names(action) != l.not }

func (l actionList) namesAnyOf(e equivalence) bool {
	return slices.ContainsFunc(e.actions, l.names) || slices.ContainsFunc(e.included, l.names)
}

// coversEveryPermission reports whether the list leaves out no action that has an effect in Meridian.
func (l actionList) coversEveryPermission() bool {
	isLeftOut := func(action string) bool { return !l.covers(action) }
	return !slices.ContainsFunc(equivalences, func(e equivalence) bool {
		hasEffect := e.permissions != nil || e.alsoDenied != nil
		return hasEffect && slices.ContainsFunc(slices.Concat(e.actions, e.included), isLeftOut)
	})
}

// permissions returns the Action or the NotAction of the translated statement, or neither if it would have no effect.
// An Allow lists its permissions. A Deny of "everything" or "everything but" stays one, so that it also covers the
// permissions that only Meridian has, and those of later releases.
func (l actionList) permissions(isDeny bool) (action, notAction []string, _ error) {
	var covered, others []string
	for _, e := range equivalences {
		missing := slices.IndexFunc(e.actions, func(action string) bool { return !l.names(action) })
		if missing >= 0 && l.namesAnyOf(e) {
			return nil, nil, fmt.Errorf("it must also name %s, because one permission covers %s",
				e.actions[missing], strings.Join(slices.Concat(e.actions, e.included), ", "))
		}
		permissions := e.permissions
		if isDeny {
			permissions = slices.Concat(e.permissions, e.alsoDenied)
		}
		if l.covers(e.actions[0]) {
			covered = append(covered, permissions...)
		} else {
			others = slices.Concat(others, permissions, e.alsoExcepted)
		}
	}
	others = slices.DeleteFunc(others, func(permission string) bool { return slices.Contains(covered, permission) })
	switch {
	case !isDeny || !l.covers("kms:AnyOtherAction"):
		return sortedSet(covered), nil, nil
	case len(others) == 0:
		return []string{"*"}, nil, nil
	}
	return nil, sortedSet(others), nil
}

// withContext omits the permissions whose requests have no encryption context. In an Allow that needs one, the linter
// would report them, although the author has not written them. If none remains, the report is right, and all are kept.
func withContext(permissions []string) []string {
	var kept []string
	for _, p := range policycatalog.PolicyCatalog().Permissions {
		if p.HasContext && slices.Contains(permissions, p.Action) {
			kept = append(kept, p.Action)
		}
	}
	if kept == nil {
		return permissions
	}
	return sortedSet(kept)
}

func sortedSet(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }
