package actions

import (
	"slices"

	"meridian/cluster/api/protocol"
)

var versionActions = []Action{
	{
		Name: protocol.ActionCreateKeyVersion, Handle: handleCreateKeyVersion,
		Summary: "Adds a version: a symmetric key seals under it from then on, one of an asymmetric key can be named in calls.",
		Params:  []ParamSpec{anyKeyParam},
		States:  cryptoStates,
		Answers: versionAnswer("KeyVersion"),
		Errors: slices.Concat(aliasOrKeyErrors, cryptoStateErrors,
			[]string{protocol.CodeUnsupportedOrigin, protocol.CodeRejectedUnsupportedOperation, protocol.CodeRejectedLimitExceeded}),
	},
	{
		Name: protocol.ActionDescribeKeyVersion, Handle: handleDescribeKeyVersion,
		Summary: "Tells about one version of a key.",
		Params:  []ParamSpec{anyKeyParam, versionParam},
		Answers: versionAnswer("KeyVersion"),
		Errors:  slices.Concat(aliasOrKeyErrors, []string{protocol.CodeForbiddenKeyVersionNotFound}),
	},
	{
		Name: protocol.ActionListKeyVersions, Handle: handleListKeyVersions,
		Summary: "Lists the versions of a key, newest first.",
		Params:  []ParamSpec{anyKeyParam, pageNumber, pageSize},
		Answers: slices.Concat(versionAnswer("KeyVersions.KeyVersion[]"), pageAnswers),
		Errors:  slices.Concat(aliasOrKeyErrors, []string{protocol.CodeInvalidParameter}),
	},
}

// versionAnswer is what is told of a key version.
func versionAnswer(at string) []Member {
	return []Member{{at + ".KeyId", "string", ""}, {at + ".KeyVersionId", "string", ""}, {at + ".CreationDate", "timestamp", ""}}
}
