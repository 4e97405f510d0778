package actions

import "meridian/cluster/api/protocol"

var namedPolicyActions = []Action{
	{
		Name: protocol.ActionCreatePolicy, Handle: handleCreatePolicy,
		Summary: "Makes a custom policy with the version v1.",
		Params:  []ParamSpec{policyNameParam, policyDescriptionParam, documentParam},
		Answers: under("Policy", policyAnswer),
		Errors: []string{
			protocol.CodeEntityAlreadyExistsPolicy, protocol.CodeLimitExceededPolicy, protocol.CodeMalformedPolicyDocument,
			protocol.CodeInvalidParameterPolicyDocumentLength, protocol.CodeInvalidParameterDescriptionLength, protocol.CodeInvalidParameterPolicyNameInvalidChars,
			protocol.CodeInvalidParameterPolicyNameLength, protocol.CodeUnsupportedOperation,
		},
	},
	{
		Name: protocol.ActionGetPolicy, Handle: onPolicy(getPolicy),
		Summary: "Returns a policy with the version that counts.",
		Params:  []ParamSpec{policyNameParam, required(policyTypeParam)},
		Answers: append(under("Policy", policyAnswer, attachmentCount), under("DefaultPolicyVersion", policyVersionAnswer)...),
		Errors:  []string{protocol.CodeEntityNotExistPolicy, protocol.CodeInvalidParameterPolicyType},
	},
	{
		Name: protocol.ActionListPolicies, Handle: scanning(listPolicies),
		Summary: "Lists the system policies, then the custom ones, in the order of their names.",
		Params:  []ParamSpec{policyTypeParam, markerParam, maxItemsParam},
		Answers: append(under("Policies.Policy[]", policyAnswer, attachmentCount), markerAnswer...),
		Errors:  []string{protocol.CodeInvalidParameterPolicyType},
	},
	{
		Name: protocol.ActionUpdatePolicyDescription, Handle: changingPolicy(updatePolicyDescription),
		Summary: "Changes the description of a custom policy.",
		Params:  []ParamSpec{policyNameParam, {Name: "NewDescription", Required: true, AllowEmpty: true, Max: 1024}},
		Answers: under("Policy", policyAnswer),
		Errors:  []string{protocol.CodeEntityNotExistPolicy},
	},
	{
		Name: protocol.ActionListTagResources, Handle: listNoTags,
		Summary: "Answers no tags, for policies and users have none. Terraform asks whenever it reads a policy.",
		Answers: []Member{{"NextToken", "string", "empty"}},
	},
	{
		Name: protocol.ActionDeletePolicy, Handle: changingPolicy(deletePolicy),
		Summary: "Deletes a custom policy that no user has.",
		Params:  []ParamSpec{policyNameParam, {Name: "CascadingDelete", Type: TypeBoolean, Default: "false", Note: "also if it has several versions"}},
		Errors:  []string{protocol.CodeEntityNotExistPolicy, protocol.CodeDeleteConflictPolicyUser, protocol.CodeDeleteConflictPolicyVersion},
	},
	{
		Name: protocol.ActionCreatePolicyVersion, Handle: changingPolicy(createPolicyVersion),
		Summary: "Gives a custom policy another version.",
		Params: []ParamSpec{
			policyNameParam, documentParam, {Name: "SetAsDefault", Type: TypeBoolean, Default: "false"},
			{Name: "RotateStrategy", Default: "None", Enum: []string{"None", "DeleteOldestNonDefaultVersionWhenLimitExceeded"}},
		},
		Answers: under("PolicyVersion", policyVersionAnswer),
		Errors: []string{
			protocol.CodeEntityNotExistPolicy, protocol.CodeMalformedPolicyDocument, protocol.CodeInvalidParameterPolicyDocumentLength,
			protocol.CodeLimitExceededPolicyVersion,
		},
	},
	{
		Name: protocol.ActionGetPolicyVersion, Handle: onPolicy(getPolicyVersion),
		Summary: "Returns a version.",
		Params:  []ParamSpec{policyNameParam, required(policyTypeParam), versionIDParam},
		Answers: under("PolicyVersion", policyVersionAnswer),
		Errors:  []string{protocol.CodeEntityNotExistPolicy, protocol.CodeEntityNotExistPolicyVersion, protocol.CodeInvalidParameterPolicyType},
	},
	{
		Name: protocol.ActionListPolicyVersions, Handle: onPolicy(listPolicyVersions),
		Summary: "Lists the versions, the oldest first.",
		Params:  []ParamSpec{policyNameParam, required(policyTypeParam)},
		Answers: under("PolicyVersions.PolicyVersion[]", policyVersionAnswer),
		Errors:  []string{protocol.CodeEntityNotExistPolicy, protocol.CodeInvalidParameterPolicyType},
	},
	{
		Name: protocol.ActionSetDefaultPolicyVersion, Handle: changingPolicy(setDefaultPolicyVersion),
		Summary: "Says which version counts.",
		Params:  []ParamSpec{policyNameParam, versionIDParam},
		Errors:  []string{protocol.CodeEntityNotExistPolicy, protocol.CodeEntityNotExistPolicyVersion},
	},
	{
		Name: protocol.ActionDeletePolicyVersion, Handle: changingPolicy(deletePolicyVersion),
		Summary: "Deletes a version that does not count.",
		Params:  []ParamSpec{policyNameParam, versionIDParam},
		Errors:  []string{protocol.CodeEntityNotExistPolicy, protocol.CodeEntityNotExistPolicyVersion, protocol.CodeDeleteConflictPolicyVersionDefault},
	},
	{
		Name: protocol.ActionAttachPolicyToUser, Handle: changingUser(attachPolicy),
		Summary: "Gives a user a policy. The resource of a system policy has system in place of the account.",
		Params:  attachParams,
		Errors: []string{
			protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistPolicy, protocol.CodeInvalidParameterPolicyType,
			protocol.CodeEntityAlreadyExistsUserPolicy, protocol.CodeLimitExceededUserPolicy,
		},
	},
	{
		Name: protocol.ActionDetachPolicyFromUser, Handle: changingUser(detachPolicy),
		Summary: "Takes it away.",
		Params:  attachParams,
		Errors: []string{
			protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistPolicy, protocol.CodeInvalidParameterPolicyType,
			protocol.CodeEntityNotExistUserPolicy,
		},
	},
	{
		Name: protocol.ActionListPoliciesForUser, Handle: onUser(listPoliciesForUser),
		Summary: "Lists the policies that a user has.",
		Params:  []ParamSpec{userParam},
		Answers: under("Policies.Policy[]", policyAnswer, attachDate),
		Errors:  []string{protocol.CodeEntityNotExistUser},
	},
	{
		Name: protocol.ActionListEntitiesForPolicy, Handle: onPolicy(listEntitiesForPolicy),
		Summary: "Lists the users that have a policy.",
		Params:  []ParamSpec{policyNameParam, required(policyTypeParam)},
		Answers: append(under("Users.User[]", userAnswer[:3], attachDate), noGroups, Member{"Roles.Role[]", "list", "empty"}),
		Errors:  []string{protocol.CodeEntityNotExistPolicy, protocol.CodeInvalidParameterPolicyType},
	},
}
