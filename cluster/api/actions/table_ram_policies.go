package actions

import "meridian/cluster/api/protocol"

var namedPolicyActions = []Action{
	{
		Name: "CreatePolicy", Kind: KindWrite, Handle: handleCreatePolicy, RAM: ram("CreatePolicy", ResourcePolicies),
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
		Name: "GetPolicy", Kind: KindRead, Handle: onPolicy(getPolicy), RAM: ram("GetPolicy", ResourcePolicy),
		Summary: "Returns a policy with the version that counts.",
		Params:  []ParamSpec{policyNameParam, required(policyTypeParam)},
		Answers: append(under("Policy", policyAnswer, attachmentCount), under("DefaultPolicyVersion", policyVersionAnswer)...),
		Errors:  []string{protocol.CodeEntityNotExistPolicy, protocol.CodeInvalidParameterPolicyType},
	},
	{
		Name: "ListPolicies", Kind: KindRead, Handle: scanning(listPolicies), RAM: ram("ListPolicies", ResourcePolicies),
		Summary: "Lists the system policies, then the custom ones, in the order of their names.",
		Params:  []ParamSpec{policyTypeParam, markerParam, maxItemsParam},
		Answers: append(under("Policies.Policy[]", policyAnswer, attachmentCount), markerAnswer...),
		Errors:  []string{protocol.CodeInvalidParameterPolicyType},
	},
	{
		Name: "UpdatePolicyDescription", Kind: KindWrite, Handle: changingPolicy(updatePolicyDescription), RAM: ram("UpdatePolicyDescription", ResourcePolicy),
		Summary: "Changes the description of a custom policy.",
		Params:  []ParamSpec{policyNameParam, {Name: "NewDescription", Required: true, AllowEmpty: true, Max: 1024}},
		Answers: under("Policy", policyAnswer),
		Errors:  []string{protocol.CodeEntityNotExistPolicy},
	},
	{
		Name: "ListTagResources", Kind: KindRead, Handle: listNoTags, RAM: ram("ListTagResources", ResourcePolicies),
		Summary: "Answers no tags, for policies and users have none. Terraform asks whenever it reads a policy.",
		Answers: []Member{{"NextToken", "string", "empty"}},
	},
	{
		Name: "DeletePolicy", Kind: KindWrite, Handle: changingPolicy(deletePolicy), RAM: ram("DeletePolicy", ResourcePolicy),
		Summary: "Deletes a custom policy that no user has.",
		Params:  []ParamSpec{policyNameParam, {Name: "CascadingDelete", Type: TypeBoolean, Default: "false", Note: "also if it has several versions"}},
		Errors:  []string{protocol.CodeEntityNotExistPolicy, protocol.CodeDeleteConflictPolicyUser, protocol.CodeDeleteConflictPolicyVersion},
	},
	{
		Name: "CreatePolicyVersion", Kind: KindWrite, Handle: changingPolicy(createPolicyVersion), RAM: ram("CreatePolicyVersion", ResourcePolicy),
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
		Name: "GetPolicyVersion", Kind: KindRead, Handle: onPolicy(getPolicyVersion), RAM: ram("GetPolicyVersion", ResourcePolicy),
		Summary: "Returns a version.",
		Params:  []ParamSpec{policyNameParam, required(policyTypeParam), versionIDParam},
		Answers: under("PolicyVersion", policyVersionAnswer),
		Errors:  []string{protocol.CodeEntityNotExistPolicy, protocol.CodeEntityNotExistPolicyVersion, protocol.CodeInvalidParameterPolicyType},
	},
	{
		Name: "ListPolicyVersions", Kind: KindRead, Handle: onPolicy(listPolicyVersions), RAM: ram("ListPolicyVersions", ResourcePolicy),
		Summary: "Lists the versions, the oldest first.",
		Params:  []ParamSpec{policyNameParam, required(policyTypeParam)},
		Answers: under("PolicyVersions.PolicyVersion[]", policyVersionAnswer),
		Errors:  []string{protocol.CodeEntityNotExistPolicy, protocol.CodeInvalidParameterPolicyType},
	},
	{
		Name: "SetDefaultPolicyVersion", Kind: KindWrite, Handle: changingPolicy(setDefaultPolicyVersion), RAM: ram("SetDefaultPolicyVersion", ResourcePolicy),
		Summary: "Says which version counts.",
		Params:  []ParamSpec{policyNameParam, versionIDParam},
		Errors:  []string{protocol.CodeEntityNotExistPolicy, protocol.CodeEntityNotExistPolicyVersion},
	},
	{
		Name: "DeletePolicyVersion", Kind: KindWrite, Handle: changingPolicy(deletePolicyVersion), RAM: ram("DeletePolicyVersion", ResourcePolicy),
		Summary: "Deletes a version that does not count.",
		Params:  []ParamSpec{policyNameParam, versionIDParam},
		Errors:  []string{protocol.CodeEntityNotExistPolicy, protocol.CodeEntityNotExistPolicyVersion, protocol.CodeDeleteConflictPolicyVersionDefault},
	},
	{
		Name: "AttachPolicyToUser", Kind: KindWrite, Handle: changingUser(attachPolicy), RAM: ram("AttachPolicyToUser", ResourceUser, ResourcePolicy),
		Summary: "Gives a user a policy. The resource of a system policy has system in place of the account.",
		Params:  attachParams,
		Errors: []string{
			protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistPolicy, protocol.CodeInvalidParameterPolicyType,
			protocol.CodeEntityAlreadyExistsUserPolicy, protocol.CodeLimitExceededUserPolicy,
		},
	},
	{
		Name: "DetachPolicyFromUser", Kind: KindWrite, Handle: changingUser(detachPolicy), RAM: ram("DetachPolicyFromUser", ResourceUser, ResourcePolicy),
		Summary: "Takes it away.",
		Params:  attachParams,
		Errors: []string{
			protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistPolicy, protocol.CodeInvalidParameterPolicyType,
			protocol.CodeEntityNotExistUserPolicy,
		},
	},
	{
		Name: "ListPoliciesForUser", Kind: KindRead, Handle: onUser(listPoliciesForUser), RAM: ram("ListPoliciesForUser", ResourceUser),
		Summary: "Lists the policies that a user has.",
		Params:  []ParamSpec{userParam},
		Answers: under("Policies.Policy[]", policyAnswer, attachDate),
		Errors:  []string{protocol.CodeEntityNotExistUser},
	},
	{
		Name: "ListEntitiesForPolicy", Kind: KindRead, Handle: onPolicy(listEntitiesForPolicy), RAM: ram("ListEntitiesForPolicy", ResourcePolicy),
		Summary: "Lists the users that have a policy.",
		Params:  []ParamSpec{policyNameParam, required(policyTypeParam)},
		Answers: append(under("Users.User[]", userAnswer[:3], attachDate), noGroups, Member{"Roles.Role[]", "list", "empty"}),
		Errors:  []string{protocol.CodeEntityNotExistPolicy, protocol.CodeInvalidParameterPolicyType},
	},
}
