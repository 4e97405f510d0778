package actions

import "meridian/cluster/api/protocol"

var userActions = []Action{
	{
		Name: protocol.ActionCreateUser, Handle: handleCreateUser,
		Summary:        "Makes a user, who has no access key and may do nothing.",
		Params:         append([]ParamSpec{userParam}, userProfileParams("")...),
		ResponseFields: nestFields("User", userFields),
		Errors: []string{
			protocol.CodeEntityAlreadyExistsUser, protocol.CodeLimitExceededUser, protocol.CodeInvalidParameterUserNameInvalidChars,
			protocol.CodeInvalidParameterUserNameLength, protocol.CodeUnsupportedOperation,
		},
	},
	{
		Name: protocol.ActionGetUser, Handle: userReadHandler(getUser),
		Summary:        "Returns a user.",
		Params:         []ParamSpec{userParam},
		ResponseFields: nestFields("User", userFields),
		Errors:         []string{protocol.CodeEntityNotExistUser},
	},
	{
		Name: protocol.ActionUpdateUser, Handle: userWriteHandler(updateUser),
		Summary:        "Changes the texts of a user that are sent. A new name needs the permission too; what policies of keys grant stays with the user.",
		Params:         append([]ParamSpec{userParam, {Name: "NewUserName", Max: userParam.Max, Punctuation: userParam.Punctuation}}, userProfileParams("New")...),
		ResponseFields: nestFields("User", userFields),
		Errors: []string{
			protocol.CodeEntityNotExistUser, protocol.CodeEntityAlreadyExistsUser, protocol.CodeInvalidParameterNewUserNameInvalidChars,
			protocol.CodeInvalidParameterNewUserNameLength,
		},
	},
	{
		Name: protocol.ActionListUsers, Handle: scanHandler(listUsers),
		Summary:        "Lists the users in the order of their names.",
		Params:         []ParamSpec{markerParam, maxItemsParam},
		ResponseFields: append(nestFields("Users.User[]", userFields), markerFields...),
	},
	{
		Name: protocol.ActionDeleteUser, Handle: userWriteHandler(deleteUser),
		Summary: "Deletes a user once its access keys are deleted and its policies detached.",
		Params:  []ParamSpec{userParam},
		Errors:  []string{protocol.CodeEntityNotExistUser, protocol.CodeDeleteConflictUserAccessKey, protocol.CodeDeleteConflictUserPolicy},
	},
	{
		Name: protocol.ActionListGroupsForUser, Handle: userReadHandler(listGroups),
		Summary:        "Answers that there are no groups. Terraform asks this and the next two before it deletes a user.",
		Params:         []ParamSpec{userParam},
		ResponseFields: []ResponseField{groupsField},
		Errors:         []string{protocol.CodeEntityNotExistUser},
	},
	{
		Name: protocol.ActionDeleteLoginProfile, Handle: notExistHandler(protocol.CodeEntityNotExistUserLoginProfile),
		Summary: "Answers that the user has none.",
		Params:  []ParamSpec{userParam},
		Errors:  []string{protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistUserLoginProfile},
	},
	{
		Name: protocol.ActionUnbindMFADevice, Handle: notExistHandler(protocol.CodeEntityNotExistUserMFADevice),
		Summary: "Answers that the user has none.",
		Params:  []ParamSpec{userParam},
		Errors:  []string{protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistUserMFADevice},
	},
}

var accessKeyActions = []Action{
	{
		Name: protocol.ActionCreateAccessKey, Handle: userWriteHandler(createAccessKey),
		Summary: "Makes an access key. No other answer has its secret.",
		Params: []ParamSpec{
			optionalUserParam,
			{Name: paramDuration, Type: TypeInteger, Min: 1, Max: protocol.MaxAccessKeyDays * secondsPerDay, Note: extensionNote + ": it ends then, and is none of the user's two"},
			{Name: paramMinSignature, Default: "v1", Enum: []string{"v1", "v3"}, Note: extensionNote},
		},
		ResponseFields: nestFields("AccessKey", accessKeyFields, ResponseField{"AccessKeySecret", "string", ""}),
		Errors:         []string{protocol.CodeEntityNotExistUser, protocol.CodeLimitExceededUserAccessKey},
	},
	{
		Name: protocol.ActionListAccessKeys, Handle: userReadHandler(listAccessKeys),
		Summary:        "Lists those of a user that have not ended, the oldest first.",
		Params:         []ParamSpec{optionalUserParam},
		ResponseFields: nestFields("AccessKeys.AccessKey[]", accessKeyFields),
		Errors:         []string{protocol.CodeEntityNotExistUser},
	},
	{
		Name: protocol.ActionUpdateAccessKey, Handle: userWriteHandler(updateAccessKey),
		Summary:        "Switches an access key off or on.",
		Params:         []ParamSpec{optionalUserParam, accessKeyParam, required(statusParam)},
		ResponseFields: transferFields,
		Errors:         []string{protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistUserAccessKey, protocol.CodeInvalidParameter},
	},
	{
		Name: protocol.ActionDeleteAccessKey, Handle: userWriteHandler(deleteAccessKey),
		Summary:        "Deletes an access key.",
		Params:         []ParamSpec{optionalUserParam, accessKeyParam},
		ResponseFields: transferFields,
		Errors:         []string{protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistUserAccessKey},
	},
	{
		Name: protocol.ActionGetAccessKeyLastUsed, Handle: handleGetAccessKeyLastUsed,
		Summary: "Asks all nodes when an access key last signed a request. A node that crashes forgets its last minute.",
		Params:  []ParamSpec{optionalUserParam, accessKeyParam},
		ResponseFields: []ResponseField{
			{"AccessKeyLastUsed.LastUsedDate", "string", "a time, or empty"},
			{"AccessKeyLastUsed.KnownSince", "timestamp", extensionNote + ": its making, or the first start of the newest node"},
			{"SilentNodes.NodeId[]", "string", extensionNote + ": they may know of a later use"},
		},
		Errors: []string{protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistUserAccessKey},
	},
}
