package actions

import (
	"slices"

	"meridian/cluster/api/wire"
)

var aliasActions = []Action{
	{
		Name: "CreateAlias", Kind: KindWrite, Handle: handleCreateAlias, RAM: RAM{onKey("CreateAlias"), onAlias("CreateAlias")},
		Summary: "Gives a key a name.",
		Params:  []ParamSpec{aliasParam, keyIDParam}, States: unlessDying,
		Errors: keyErrors(wire.CodeAliasAlreadyExists, wire.CodeRejectedStateModifiedFailed, wire.CodeInvalidParameter, wire.CodeRejectedLimitExceeded),
	},
	{
		Name: "UpdateAlias", Kind: KindWrite, Handle: handleUpdateAlias, RAM: RAM{onKey("UpdateAlias"), onAlias("UpdateAlias")},
		Summary: "Moves a name to another key. The permission is needed on both keys.",
		Params:  []ParamSpec{aliasParam, keyIDParam}, States: editStates,
		Errors: keyErrors(wire.CodeForbiddenAliasNotFound, wire.CodeRejectedPendingDeletion, wire.CodeInvalidParameter),
	},
	{
		Name: "DeleteAlias", Kind: KindWrite, Handle: handleDeleteAlias, RAM: RAM{onKey("DeleteAlias"), onAlias("DeleteAlias")},
		Summary: "Takes a name away from its key.",
		Params:  []ParamSpec{aliasParam},
		Errors:  []string{wire.CodeForbiddenAliasNotFound, wire.CodeInvalidParameter},
	},
	{
		Name: "ListAliases", Kind: KindRead, Handle: handleListAliases, RAM: RAM{onAliases("ListAliases")},
		Summary: "Lists the aliases of the region, page by page, by name.",
		Params:  []ParamSpec{pageNumber, pageSize},
		Answers: aliasAnswers,
		Errors:  []string{wire.CodeInvalidParameter},
	},
	{
		Name: "ListAliasesByKeyId", Kind: KindRead, Handle: handleListAliasesByKeyId, RAM: RAM{onKey("ListAliasesByKeyId")},
		Summary: "Lists the aliases of one key, page by page, by name.",
		Params:  []ParamSpec{keyIDParam, pageNumber, pageSize},
		Answers: aliasAnswers,
		Errors:  keyErrors(wire.CodeInvalidParameter),
	},
}

var aliasAnswers = slices.Concat([]Member{
	{"Aliases.Alias[].AliasName", "string", ""}, {"Aliases.Alias[].AliasArn", "string", ""}, {"Aliases.Alias[].KeyId", "string", ""},
}, pageAnswers)
