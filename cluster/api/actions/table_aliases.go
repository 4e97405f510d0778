package actions

import (
	"slices"

	"meridian/cluster/api/protocol"
)

var aliasActions = []Action{
	{
		Name: protocol.ActionCreateAlias, Handle: handleCreateAlias,
		Summary: "Gives a key a name.",
		Params:  []ParamSpec{aliasParam, keyIDParam}, States: exceptPendingDeletion,
		Errors: keyErrors(protocol.CodeAliasAlreadyExists, protocol.CodeRejectedStateModifiedFailed, protocol.CodeInvalidParameter, protocol.CodeRejectedLimitExceeded),
	},
	{
		Name: protocol.ActionUpdateAlias, Handle: handleUpdateAlias,
		Summary: "Moves a name to another key. The permission is needed on both keys.",
		Params:  []ParamSpec{aliasParam, keyIDParam}, States: editStates,
		Errors: keyErrors(protocol.CodeForbiddenAliasNotFound, protocol.CodeRejectedPendingDeletion, protocol.CodeInvalidParameter),
	},
	{
		Name: protocol.ActionDeleteAlias, Handle: handleDeleteAlias,
		Summary: "Takes a name away from its key.",
		Params:  []ParamSpec{aliasParam},
		Errors:  []string{protocol.CodeForbiddenAliasNotFound, protocol.CodeInvalidParameter},
	},
	{
		Name: protocol.ActionListAliases, Handle: handleListAliases,
		Summary:        "Lists the aliases of the region, page by page, by name.",
		Params:         []ParamSpec{pageNumberParam, pageSizeParam},
		ResponseFields: aliasListFields,
		Errors:         []string{protocol.CodeInvalidParameter},
	},
	{
		Name: protocol.ActionListAliasesByKeyId, Handle: handleListAliasesByKeyId,
		Summary:        "Lists the aliases of one key, page by page, by name.",
		Params:         []ParamSpec{keyIDParam, pageNumberParam, pageSizeParam},
		ResponseFields: aliasListFields,
		Errors:         keyErrors(protocol.CodeInvalidParameter),
	},
}

var aliasListFields = slices.Concat([]ResponseField{
	{"Aliases.Alias[].AliasName", "string", ""}, {"Aliases.Alias[].AliasArn", "string", ""}, {"Aliases.Alias[].KeyId", "string", ""},
}, pageFields)
