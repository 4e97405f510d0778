package actions

import (
	"slices"

	"meridian/cluster/api/protocol"
)

const (
	paramChange = "Change"
	paramDigest = "Digest"
)

// checkActions is the table of the actions that look at a change of policies before it is made.
var checkActions = []Action{
	{
		Name: protocol.ActionCheckPolicy, Handle: handleCheckPolicy,
		Summary: "Says who would gain and lose what by a change. It shows rights on all keys; naming one takes kms:GetKeyPolicy on it.",
		Params: []ParamSpec{
			{Name: paramChange, Required: true, Enum: []string{changeDocument, changeAttach, changeDetach, changeKeyPolicy, changeJudge}},
			{Name: paramPolicyName, Max: policyNameParam.Max, Punctuation: policyNameParam.Punctuation, Note: "for the first three"}, policyTypeParam,
			{Name: paramDocument, Type: TypeJSON, Max: protocol.MaxPolicyBytes, Note: "for PolicyVersion"},
			{Name: paramUser, Max: userParam.Max, Punctuation: userParam.Punctuation, Note: "for Attach and Detach; else it leaves all other users out"},
			{Name: paramKeyID, Type: TypeKeyID, Alias: true, Note: "for KeyPolicy; Judge without it is about all keys"},
			{Name: paramPolicy, Type: TypeJSON, Max: policyParam.Max, Note: "for KeyPolicy"},
			{Name: paramWithUses, Type: TypeBoolean, Default: "false", Note: "asks all nodes which of the keys the users have used, as DescribeKeyUse does"},
		},
		ResponseFields: slices.Concat(nestFields("Differences.Difference[]", []ResponseField{
			{"UserName", "string", ""}, {"Actions.Action[]", "string", ""},
			{"Before", "string", "always, never, or conditions in words"}, {"After", "string", "likewise"}, {"ResourceCount", "integer", ""},
			{"Resources.Resource[].Arn", "string", "the first " + decimal(maxExamples) + "; with a * those of such a name, also later ones"},
			{"Resources.Resource[].AliasName", "string", "one of a key's, or empty"},
			{"KeyCount", "integer", "how many of the resources are keys that exist"}, {"UsedKeyCount", "integer", "how many of those the user has used; with WithUses"},
			{"Uses.Use[].KeyId", "string", "the " + decimal(maxExamples) + " that it has used last, for whatever action"}, {"Uses.Use[].AliasName", "string", ""},
			{"Uses.Use[].Calls", "integer", ""}, {"Uses.Use[].LastUsedDate", "timestamp", ""},
		}), []ResponseField{
			{"KeysToJudge.Key[].KeyId", "string", "whose policy names users and is not judged"}, {"KeysToJudge.Key[].Digest", "string", "for JudgeKeyPolicy"},
			{"KeysToJudge.Key[].UnknownUsers.UserName[]", "string", "who will gain nothing"},
			{"IsTruncated", "boolean", "there are more than " + decimal(protocol.MaxDifferences) + " differences or keys"},
		}, usageCoverageFields),
		Errors: []string{protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistPolicy, protocol.CodeMalformedPolicyDocument, protocol.CodeForbiddenKeyNotFound, protocol.CodeForbiddenAliasNotFound},
	},
	{
		Name: protocol.ActionJudgeKeyPolicy, Handle: handleJudgeKeyPolicy,
		Summary: "Has a key's policy judged from now on that was stored before there were users, in any state of the key.",
		Params:  []ParamSpec{{Name: paramKeyID, Type: TypeKeyID, Required: true}, {Name: paramDigest, Required: true, Max: 64, Note: "from CheckPolicy"}},
		Errors:  []string{protocol.CodeForbiddenKeyNotFound, protocol.CodeUnsupportedOperation},
	},
}
