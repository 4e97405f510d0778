package actions

import "meridian/cluster/api/wire"

const paramChange, paramDigest = "Change", "Digest"

// checkActions is the table of the actions that look at a change of policies before it is made.
var checkActions = []Action{
	{
		Name: "CheckPolicy", Kind: KindRead, Handle: handleCheckPolicy, RAM: ram("CheckPolicy", ResourcePolicies),
		Summary: "Says who would gain and lose what by a change. It shows rights on all keys; naming one takes kms:GetKeyPolicy on it.",
		Params: []ParamSpec{
			{Name: paramChange, Required: true, Enum: []string{changeDocument, changeAttach, changeDetach, changeKeyPolicy, changeJudge}},
			{Name: paramPolicyName, Max: policyNameParam.Max, Marks: policyNameParam.Marks, Note: "for the first three"}, policyTypeParam,
			{Name: paramDocument, Type: TypeJSON, Max: MaxPolicyBytes, Note: "for PolicyVersion"},
			{Name: paramUser, Max: userParam.Max, Marks: userParam.Marks, Note: "for Attach and Detach; else it leaves all other users out"},
			{Name: paramKeyID, Type: TypeKeyID, Alias: true, Note: "for KeyPolicy; Judge without it is about all keys"},
			{Name: paramPolicy, Type: TypeJSON, Max: policyParam.Max, Note: "for KeyPolicy"},
		},
		Answers: append(under("Differences.Difference[]", []Member{
			{"UserName", "string", ""}, {"Actions.Action[]", "string", ""},
			{"Before", "string", "always, never, or conditions in words"}, {"After", "string", "likewise"}, {"ResourceCount", "integer", ""},
			{"Resources.Resource[].Arn", "string", "the first " + decimal(namedResources) + "; with a * those of such a name, also later ones"},
			{"Resources.Resource[].AliasName", "string", "one of a key's, or empty"},
		}), []Member{
			{"KeysToJudge.Key[].KeyId", "string", "whose policy names users and is not judged"}, {"KeysToJudge.Key[].Digest", "string", "for JudgeKeyPolicy"},
			{"KeysToJudge.Key[].UnknownUsers.UserName[]", "string", "who will gain nothing"},
			{"IsTruncated", "boolean", "there are more than " + decimal(MaxDifferences) + " differences or keys"},
		}...),
		Errors: []string{wire.CodeEntityNotExistUser, wire.CodeEntityNotExistPolicy, wire.CodeMalformedPolicyDocument, wire.CodeForbiddenKeyNotFound, wire.CodeForbiddenAliasNotFound},
	},
	{
		Name: "JudgeKeyPolicy", Kind: KindWrite, Handle: handleJudgeKeyPolicy, RAM: RAM{rootOnly("JudgeKeyPolicy")},
		Summary: "Has a key's policy judged from now on that was stored before there were users, in any state of the key.",
		Params:  []ParamSpec{{Name: paramKeyID, Type: TypeKeyID, Required: true}, {Name: paramDigest, Required: true, Max: 64, Note: "from CheckPolicy"}},
		Errors:  []string{wire.CodeForbiddenKeyNotFound, wire.CodeUnsupportedOperation},
	},
}
