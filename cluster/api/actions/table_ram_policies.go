package actions

import "meridian/cluster/api/protocol"

var namedPolicyActions = []Action{
	{
		Name: protocol.ActionCreatePolicy, Handle: handleCreatePolicy,
		Summary:        "Makes a custom policy with the version v1.",
		Params:         []ParamSpec{policyNameParam, policyDescriptionParam, documentParam},
		ResponseFields: nestFields("Policy", policyFields),
		Errors: []string{
			protocol.CodeEntityAlreadyExistsPolicy, protocol.CodeLimitExceededPolicy, protocol.CodeMalformedPolicyDocument,
			protocol.CodeInvalidParameterPolicyDocumentLength, protocol.CodeInvalidParameterDescriptionLength, protocol.CodeInvalidParameterPolicyNameInvalidChars,
			protocol.CodeInvalidParameterPolicyNameLength, protocol.CodeUnsupportedOperation,
		},
	},
	{
		Name: protocol.ActionGetPolicy, Handle: policyReadHandler(getPolicy),
		Summary:        "Returns a policy with the version that counts.",
		Params:         []ParamSpec{policyNameParam, required(policyTypeParam)},
		ResponseFields: append(nestFields("Policy", policyFields, attachmentCountField), nestFields("DefaultPolicyVersion", policyVersionFields)...),
		Errors:         []string{protocol.CodeEntityNotExistPolicy, protocol.CodeInvalidParameterPolicyType},
	},
	{
		Name: protocol.ActionListPolicies, Handle: scanHandler(listPolicies),
		Summary:        "Lists the system policies, then the custom ones, in the order of their names.",
		Params:         []ParamSpec{policyTypeParam, markerParam, maxItemsParam},
		ResponseFields: append(nestFields("Policies.Policy[]", policyFields, attachmentCountField), markerFields...),
		Errors:         []string{protocol.CodeInvalidParameterPolicyType},
	},
	{
		Name: protocol.ActionUpdatePolicyDescription, Handle: policyWriteHandler(updatePolicyDescription),
		Summary:        "Changes the description of a custom policy.",
		Params:         []ParamSpec{policyNameParam, {Name: "NewDescription", Required: true, AllowEmpty: true, Max: 1024}},
		ResponseFields: nestFields("Policy", policyFields),
		Errors:         []string{protocol.CodeEntityNotExistPolicy},
	},
	{
		Name: protocol.ActionListTagResources, Handle: listNoTags,
		Summary:        "Answers no tags, for policies and users have none. Terraform asks whenever it reads a policy.",
		ResponseFields: []ResponseField{{"NextToken", "string", "empty"}},
	},
	{
		Name: protocol.ActionDeletePolicy, Handle: policyWriteHandler(deletePolicy),
		Summary: "Deletes a custom policy that no user has.",
		Params:  []ParamSpec{policyNameParam, {Name: "CascadingDelete", Type: TypeBoolean, Default: "false", Note: "also if it has several versions"}},
		Errors:  []string{protocol.CodeEntityNotExistPolicy, protocol.CodeDeleteConflictPolicyUser, protocol.CodeDeleteConflictPolicyVersion},
	},
	{
		Name: protocol.ActionCreatePolicyVersion, Handle: policyWriteHandler(createPolicyVersion),
		Summary: "Gives a custom policy another version.",
		Params: []ParamSpec{
			policyNameParam, documentParam, {Name: "SetAsDefault", Type: TypeBoolean, Default: "false"},
			{Name: "RotateStrategy", Default: "None", Enum: []string{"None", "DeleteOldestNonDefaultVersionWhenLimitExceeded"}},
		},
		ResponseFields: nestFields("PolicyVersion", policyVersionFields),
		Errors: []string{
			protocol.CodeEntityNotExistPolicy, protocol.CodeMalformedPolicyDocument, protocol.CodeInvalidParameterPolicyDocumentLength,
			protocol.CodeLimitExceededPolicyVersion,
		},
	},
	{
		Name: protocol.ActionGetPolicyVersion, Handle: policyReadHandler(getPolicyVersion),
		Summary:        "Returns a version.",
		Params:         []ParamSpec{policyNameParam, required(policyTypeParam), versionIDParam},
		ResponseFields: nestFields("PolicyVersion", policyVersionFields),
		Errors:         []string{protocol.CodeEntityNotExistPolicy, protocol.CodeEntityNotExistPolicyVersion, protocol.CodeInvalidParameterPolicyType},
	},
	{
		Name: protocol.ActionListPolicyVersions, Handle: policyReadHandler(listPolicyVersions),
		Summary:        "Lists the versions, the oldest first.",
		Params:         []ParamSpec{policyNameParam, required(policyTypeParam)},
		ResponseFields: nestFields("PolicyVersions.PolicyVersion[]", policyVersionFields),
		Errors:         []string{protocol.CodeEntityNotExistPolicy, protocol.CodeInvalidParameterPolicyType},
	},
	{
		Name: protocol.ActionSetDefaultPolicyVersion, Handle: policyWriteHandler(setDefaultPolicyVersion),
		Summary: "Says which version counts.",
		Params:  []ParamSpec{policyNameParam, versionIDParam},
		Errors:  []string{protocol.CodeEntityNotExistPolicy, protocol.CodeEntityNotExistPolicyVersion},
	},
	{
		Name: protocol.ActionDeletePolicyVersion, Handle: policyWriteHandler(deletePolicyVersion),
		Summary: "Deletes a version that does not count.",
		Params:  []ParamSpec{policyNameParam, versionIDParam},
		Errors:  []string{protocol.CodeEntityNotExistPolicy, protocol.CodeEntityNotExistPolicyVersion, protocol.CodeDeleteConflictPolicyVersionDefault},
	},
	{
		Name: protocol.ActionAttachPolicyToUser, Handle: userWriteHandler(attachPolicy),
		Summary: "Gives a user a policy. The resource of a system policy has system in place of the account.",
		Params:  attachParams,
		Errors: []string{
			protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistPolicy, protocol.CodeInvalidParameterPolicyType,
			protocol.CodeEntityAlreadyExistsUserPolicy, protocol.CodeLimitExceededUserPolicy,
		},
	},
	{
		Name: protocol.ActionDetachPolicyFromUser, Handle: userWriteHandler(detachPolicy),
		Summary: "Takes it away.",
		Params:  attachParams,
		Errors: []string{
			protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistPolicy, protocol.CodeInvalidParameterPolicyType,
			protocol.CodeEntityNotExistUserPolicy,
		},
	},
	{
		Name: protocol.ActionListPoliciesForUser, Handle: userReadHandler(listPoliciesForUser),
		Summary:        "Lists the policies that a user has.",
		Params:         []ParamSpec{userParam},
		ResponseFields: nestFields("Policies.Policy[]", policyFields, attachDateField),
		Errors:         []string{protocol.CodeEntityNotExistUser},
	},
	{
		Name: protocol.ActionListEntitiesForPolicy, Handle: policyReadHandler(listEntitiesForPolicy),
		Summary:        "Lists the users that have a policy.",
		Params:         []ParamSpec{policyNameParam, required(policyTypeParam)},
		ResponseFields: append(nestFields("Users.User[]", userFields[:3], attachDateField), groupsField, ResponseField{"Roles.Role[]", "list", "empty"}),
		Errors:         []string{protocol.CodeEntityNotExistPolicy, protocol.CodeInvalidParameterPolicyType},
	},
}
