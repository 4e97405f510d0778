package actions

import "meridian/cluster/api/protocol"

var userActions = []Action{
	{
		Name: "CreateUser", Kind: KindWrite, Handle: handleCreateUser, RAM: ram("CreateUser", ResourceUsers),
		Summary: "Makes a user, who has no access key and may do nothing.",
		Params:  append([]ParamSpec{userParam}, userTexts("")...),
		Answers: under("User", userAnswer),
		Errors: []string{
			protocol.CodeEntityAlreadyExistsUser, protocol.CodeLimitExceededUser, protocol.CodeInvalidParameterUserNameInvalidChars,
			protocol.CodeInvalidParameterUserNameLength, protocol.CodeUnsupportedOperation,
		},
	},
	{
		Name: "GetUser", Kind: KindRead, Handle: onUser(getUser), RAM: ram("GetUser", ResourceUser),
		Summary: "Returns a user.",
		Params:  []ParamSpec{userParam},
		Answers: under("User", userAnswer),
		Errors:  []string{protocol.CodeEntityNotExistUser},
	},
	{
		Name: "UpdateUser", Kind: KindWrite, Handle: changingUser(updateUser), RAM: ram("UpdateUser", ResourceUser),
		Summary: "Changes the texts of a user that are sent. A new name needs the permission too; what policies of keys grant stays with the user.",
		Params:  append([]ParamSpec{userParam, {Name: "NewUserName", Max: userParam.Max, Marks: userParam.Marks}}, userTexts("New")...),
		Answers: under("User", userAnswer),
		Errors: []string{
			protocol.CodeEntityNotExistUser, protocol.CodeEntityAlreadyExistsUser, protocol.CodeInvalidParameterNewUserNameInvalidChars,
			protocol.CodeInvalidParameterNewUserNameLength,
		},
	},
	{
		Name: "ListUsers", Kind: KindRead, Handle: scanning(listUsers), RAM: ram("ListUsers", ResourceUsers),
		Summary: "Lists the users in the order of their names.",
		Params:  []ParamSpec{markerParam, maxItemsParam},
		Answers: append(under("Users.User[]", userAnswer), markerAnswer...),
	},
	{
		Name: "DeleteUser", Kind: KindWrite, Handle: changingUser(deleteUser), RAM: ram("DeleteUser", ResourceUser),
		Summary: "Deletes a user once its access keys are deleted and its policies detached.",
		Params:  []ParamSpec{userParam},
		Errors:  []string{protocol.CodeEntityNotExistUser, protocol.CodeDeleteConflictUserAccessKey, protocol.CodeDeleteConflictUserPolicy},
	},
	{
		Name: "ListGroupsForUser", Kind: KindRead, Handle: onUser(listGroups), RAM: ram("ListGroupsForUser", ResourceUser),
		Summary: "Answers that there are no groups. Terraform asks this and the next two before it deletes a user.",
		Params:  []ParamSpec{userParam},
		Answers: []Member{noGroups},
		Errors:  []string{protocol.CodeEntityNotExistUser},
	},
	{
		Name: "DeleteLoginProfile", Kind: KindRead, Handle: lacking(protocol.CodeEntityNotExistUserLoginProfile), RAM: ram("DeleteLoginProfile", ResourceUser),
		Summary: "Answers that the user has none.",
		Params:  []ParamSpec{userParam},
		Errors:  []string{protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistUserLoginProfile},
	},
	{
		Name: "UnbindMFADevice", Kind: KindRead, Handle: lacking(protocol.CodeEntityNotExistUserMFADevice), RAM: ram("UnbindMFADevice", ResourceUser),
		Summary: "Answers that the user has none.",
		Params:  []ParamSpec{userParam},
		Errors:  []string{protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistUserMFADevice},
	},
}

var accessKeyActions = []Action{
	{
		Name: "CreateAccessKey", Kind: KindWrite, Handle: changingUser(createAccessKey), RAM: ram("CreateAccessKey", ResourceUser),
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
		Name: "ListAccessKeys", Kind: KindRead, Handle: onUser(listAccessKeys), RAM: ram("ListAccessKeys", ResourceUser),
		Summary: "Lists those of a user that have not ended, the oldest first.",
		Params:  []ParamSpec{ownUserParam},
		Answers: under("AccessKeys.AccessKey[]", accessKeyAnswer),
		Errors:  []string{protocol.CodeEntityNotExistUser},
	},
	{
		Name: "UpdateAccessKey", Kind: KindWrite, Handle: changingUser(updateAccessKey), RAM: ram("UpdateAccessKey", ResourceUser),
		Summary: "Switches an access key off or on.",
		Params:  []ParamSpec{ownUserParam, accessKeyParam, required(statusParam)},
		Answers: travelAnswer,
		Errors:  []string{protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistUserAccessKey, protocol.CodeInvalidParameter},
	},
	{
		Name: "DeleteAccessKey", Kind: KindWrite, Handle: changingUser(deleteAccessKey), RAM: ram("DeleteAccessKey", ResourceUser),
		Summary: "Deletes an access key.",
		Params:  []ParamSpec{ownUserParam, accessKeyParam},
		Answers: travelAnswer,
		Errors:  []string{protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistUserAccessKey},
	},
	{
		Name: "GetAccessKeyLastUsed", Kind: KindRead, Handle: handleGetAccessKeyLastUsed, RAM: ram("GetAccessKeyLastUsed", ResourceUser),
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
