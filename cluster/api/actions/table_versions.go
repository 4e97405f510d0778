package actions

import (
	"slices"

	"meridian/cluster/api/protocol"
)

var versionActions = []Action{
	{
		Name: protocol.ActionCreateKeyVersion, Handle: handleCreateKeyVersion,
		Summary:        "Adds a version: a symmetric key seals under it from then on, one of an asymmetric key can be named in calls.",
		Params:         []ParamSpec{anyKeyParam},
		States:         cryptoStates,
		ResponseFields: versionFields("KeyVersion"),
		Errors: slices.Concat(aliasOrKeyErrors, cryptoStateErrors,
			[]string{protocol.CodeUnsupportedOrigin, protocol.CodeRejectedUnsupportedOperation, protocol.CodeRejectedLimitExceeded}),
	},
	{
		Name: protocol.ActionDescribeKeyVersion, Handle: handleDescribeKeyVersion,
		Summary:        "Tells about one version of a key.",
		Params:         []ParamSpec{anyKeyParam, versionParam},
		ResponseFields: versionFields("KeyVersion"),
		Errors:         slices.Concat(aliasOrKeyErrors, []string{protocol.CodeForbiddenKeyVersionNotFound}),
	},
	{
		Name: protocol.ActionListKeyVersions, Handle: handleListKeyVersions,
		Summary:        "Lists the versions of a key, newest first.",
		Params:         []ParamSpec{anyKeyParam, pageNumberParam, pageSizeParam},
		ResponseFields: slices.Concat(versionFields("KeyVersions.KeyVersion[]"), pageFields),
		Errors:         slices.Concat(aliasOrKeyErrors, []string{protocol.CodeInvalidParameter}),
	},
}

// versionFields documents the fields of a key version under the path at.
func versionFields(at string) []ResponseField {
	return []ResponseField{{at + ".KeyId", "string", ""}, {at + ".KeyVersionId", "string", ""}, {at + ".CreationDate", "timestamp", ""}}
}
