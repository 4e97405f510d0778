package actions

import (
	"slices"

	"meridian/cluster/api/protocol"
	"meridian/cluster/audit/usage"
)

const (
	paramWithPolicies = "WithPolicies"
	paramWithUses     = "WithUses"
)

// usageCoverageFields documents the fields that say how complete a usage report is.
var usageCoverageFields = []ResponseField{
	{"KnownSince", "timestamp", "no use is missing from then on, but on silent nodes; empty: from the beginning"},
	{"SilentNodes.NodeId[]", "string", "nodes that did not answer, or whose build does not count"},
	{"UsesTruncated", "boolean", "there are more than the " + decimal(usage.MaxRows) + " latest pairs of caller and key"},
}

// usageActions is the table of the actions that say who uses keys.
var usageActions = []Action{
	{
		Name: protocol.ActionDescribeKeyUse, Handle: handleDescribeKeyUse,
		Summary: "Says when a key was last used, and by whom in the last " + decimal(usage.Days) + " days, as all nodes have counted: crypto calls that succeeded, and rows of batches.",
		Params:  []ParamSpec{anyKeyParam, {Name: paramWithPolicies, Type: TypeBoolean, Default: "false", Note: "also which policies name it"}},
		ResponseFields: slices.Concat([]ResponseField{
			{"KeyId", "string", ""}, {"LastUsedDate", "timestamp", "empty: none is known"}, {"Calls", "integer", "in those days"},
			{"NeverUsed", "boolean", "none is known, and all nodes have counted all the time"},
			{"Callers.Caller[].Principal", "string", "the latest first; only with ram:ListUsers"},
			{"Callers.Caller[].Calls", "integer", ""}, {"Callers.Caller[].LastUsedDate", "timestamp", ""},
			{"KeyVersions.KeyVersion[].KeyVersionId", "string", "the newest first, " + decimal(usage.MaxRows) + " at most; only with kms:ListKeyVersions"},
			{"KeyVersions.KeyVersion[].Number", "integer", "1 is the oldest"},
			{"KeyVersions.KeyVersion[].LastUsedDate", "timestamp", ""}, {"KeyVersions.KeyVersion[].NeverUsed", "boolean", ""},
			{"KeyPolicyUsers.UserName[]", "string", "whom the key's own policy names; only with kms:GetKeyPolicy"},
			{"Policies.Policy[].PolicyName", "string", "only with ram:ListPolicies, and ram:GetPolicy on it"},
			{"Policies.Policy[].ByPattern", "boolean", "it names neither the key nor an alias of it, but covers the key, and a user has it"},
			{"Withheld.Permission[]", "string", "for want of which something is left out"},
		}, usageCoverageFields),
		Errors: aliasOrKeyErrors,
	},
}
