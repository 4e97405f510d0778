package actions

import "meridian/cluster/api/protocol"

var userActions = []Action{
	{
		Name: protocol.ActionCreateUser, Handle: handleCreateUser,
		Summary: "Makes a user, who has no access key and may do nothing.",
		Params:  append([]ParamSpec{userParam}, userTexts("")...),
		Answers: under("User", userAnswer),
		Errors: []string{
			protocol.CodeEntityAlreadyExistsUser, protocol.CodeLimitExceededUser, protocol.CodeInvalidParameterUserNameInvalidChars,
			protocol.CodeInvalidParameterUserNameLength, protocol.CodeUnsupportedOperation,
		},
	},
	{
		Name: protocol.ActionGetUser, Handle: onUser(getUser),
		Summary: "Returns a user.",
		Params:  []ParamSpec{userParam},
		Answers: under("User", userAnswer),
		Errors:  []string{protocol.CodeEntityNotExistUser},
	},
	{
		Name: protocol.ActionUpdateUser, Handle: changingUser(updateUser),
		Summary: "Changes the texts of a user that are sent. A new name needs the permission too; what policies of keys grant stays with the user.",
		Params:  append([]ParamSpec{userParam, {Name: "NewUserName", Max: userParam.Max, Marks: userParam.Marks}}, userTexts("New")...),
		Answers: under("User", userAnswer),
		Errors: []string{
			protocol.CodeEntityNotExistUser, protocol.CodeEntityAlreadyExistsUser, protocol.CodeInvalidParameterNewUserNameInvalidChars,
			protocol.CodeInvalidParameterNewUserNameLength,
		},
	},
	{
		Name: protocol.ActionListUsers, Handle: scanning(listUsers),
		Summary: "Lists the users in the order of their names.",
		Params:  []ParamSpec{markerParam, maxItemsParam},
		Answers: append(under("Users.User[]", userAnswer), markerAnswer...),
	},
	{
		Name: protocol.ActionDeleteUser, Handle: changingUser(deleteUser),
		Summary: "Deletes a user once its access keys are deleted and its policies detached.",
		Params:  []ParamSpec{userParam},
		Errors:  []string{protocol.CodeEntityNotExistUser, protocol.CodeDeleteConflictUserAccessKey, protocol.CodeDeleteConflictUserPolicy},
	},
	{
		Name: protocol.ActionListGroupsForUser, Handle: onUser(listGroups),
		Summary: "Answers that there are no groups. Terraform asks this and the next two before it deletes a user.",
		Params:  []ParamSpec{userParam},
		Answers: []Member{noGroups},
		Errors:  []string{protocol.CodeEntityNotExistUser},
	},
	{
		Name: protocol.ActionDeleteLoginProfile, Handle: lacking(protocol.CodeEntityNotExistUserLoginProfile),
		Summary: "Answers that the user has none.",
		Params:  []ParamSpec{userParam},
		Errors:  []string{protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistUserLoginProfile},
	},
	{
		Name: protocol.ActionUnbindMFADevice, Handle: lacking(protocol.CodeEntityNotExistUserMFADevice),
		Summary: "Answers that the user has none.",
		Params:  []ParamSpec{userParam},
		Errors:  []string{protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistUserMFADevice},
	},
}

var accessKeyActions = []Action{
	{
		Name: protocol.ActionCreateAccessKey, Handle: changingUser(createAccessKey),
		Summary: "Makes an access key. No other answer has its secret.",
		Params: []ParamSpec{
			ownUserParam,
			{Name: paramDuration, Type: TypeInteger, Min: 1, Max: protocol.MaxAccessKeyDays * secondsPerDay, Note: ours + ": it ends then, and is none of the user's two"},
			{Name: paramMinSignature, Default: "v1", Enum: []string{"v1", "v3"}, Note: ours},
		},
		Answers: under("AccessKey", accessKeyAnswer, Member{"AccessKeySecret", "string", ""}),
		Errors:  []string{protocol.CodeEntityNotExistUser, protocol.CodeLimitExceededUserAccessKey},
	},
	{
		Name: protocol.ActionListAccessKeys, Handle: onUser(listAccessKeys),
		Summary: "Lists those of a user that have not ended, the oldest first.",
		Params:  []ParamSpec{ownUserParam},
		Answers: under("AccessKeys.AccessKey[]", accessKeyAnswer),
		Errors:  []string{protocol.CodeEntityNotExistUser},
	},
	{
		Name: protocol.ActionUpdateAccessKey, Handle: changingUser(updateAccessKey),
		Summary: "Switches an access key off or on.",
		Params:  []ParamSpec{ownUserParam, accessKeyParam, required(statusParam)},
		Answers: travelAnswer,
		Errors:  []string{protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistUserAccessKey, protocol.CodeInvalidParameter},
	},
	{
		Name: protocol.ActionDeleteAccessKey, Handle: changingUser(deleteAccessKey),
		Summary: "Deletes an access key.",
		Params:  []ParamSpec{ownUserParam, accessKeyParam},
		Answers: travelAnswer,
		Errors:  []string{protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistUserAccessKey},
	},
	{
		Name: protocol.ActionGetAccessKeyLastUsed, Handle: handleGetAccessKeyLastUsed,
		Summary: "Asks all nodes when an access key last signed a request. A node that crashes forgets its last minute.",
		Params:  []ParamSpec{ownUserParam, accessKeyParam},
		Answers: []Member{
			{"AccessKeyLastUsed.LastUsedDate", "string", "a time, or empty"},
			{"AccessKeyLastUsed.KnownSince", "timestamp", ours + ": its making, or the first start of the newest node"},
			{"SilentNodes.NodeId[]", "string", ours + ": they may know of a later use"},
		},
		Errors: []string{protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistUserAccessKey},
	},
}
