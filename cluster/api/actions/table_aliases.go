package actions

import (
	"slices"

	"meridian/cluster/api/protocol"
)

var aliasActions = []Action{
	{
		Name: "CreateAlias", Kind: KindWrite, Handle: handleCreateAlias, RAM: RAM{onKey("CreateAlias"), onAlias("CreateAlias")},
		Summary: "Gives a key a name.",
		Params:  []ParamSpec{aliasParam, keyIDParam}, States: unlessDying,
		Errors: keyErrors(protocol.CodeAliasAlreadyExists, protocol.CodeRejectedStateModifiedFailed, protocol.CodeInvalidParameter, protocol.CodeRejectedLimitExceeded),
	},
	{
		Name: "UpdateAlias", Kind: KindWrite, Handle: handleUpdateAlias, RAM: RAM{onKey("UpdateAlias"), onAlias("UpdateAlias")},
		Summary: "Moves a name to another key. The permission is needed on both keys.",
		Params:  []ParamSpec{aliasParam, keyIDParam}, States: editStates,
		Errors: keyErrors(protocol.CodeForbiddenAliasNotFound, protocol.CodeRejectedPendingDeletion, protocol.CodeInvalidParameter),
	},
	{
		Name: "DeleteAlias", Kind: KindWrite, Handle: handleDeleteAlias, RAM: RAM{onKey("DeleteAlias"), onAlias("DeleteAlias")},
		Summary: "Takes a name away from its key.",
		Params:  []ParamSpec{aliasParam},
		Errors:  []string{protocol.CodeForbiddenAliasNotFound, protocol.CodeInvalidParameter},
	},
	{
		Name: "ListAliases", Kind: KindRead, Handle: handleListAliases, RAM: RAM{onAliases("ListAliases")},
		Summary: "Lists the aliases of the region, page by page, by name.",
		Params:  []ParamSpec{pageNumber, pageSize},
		Answers: aliasAnswers,
		Errors:  []string{protocol.CodeInvalidParameter},
	},
	{
		Name: "ListAliasesByKeyId", Kind: KindRead, Handle: handleListAliasesByKeyId, RAM: RAM{onKey("ListAliasesByKeyId")},
		Summary: "Lists the aliases of one key, page by page, by name.",
		Params:  []ParamSpec{keyIDParam, pageNumber, pageSize},
		Answers: aliasAnswers,
		Errors:  keyErrors(protocol.CodeInvalidParameter),
	},
}

var aliasAnswers = slices.Concat([]Member{
	{"Aliases.Alias[].AliasName", "string", ""}, {"Aliases.Alias[].AliasArn", "string", ""}, {"Aliases.Alias[].KeyId", "string", ""},
}, pageAnswers)
