package actions

import (
	"meridian/cluster/api/protocol"
	"meridian/crypto"
)

const (
	paramTransportKey = "TransportKey"
	paramWithKeys     = "WithAccessKeys"
	paramApply        = "Apply"
	paramRecreate     = "Recreate"
)

// travelActions is the table of the actions by which users get into other regions.
var travelActions = []Action{
	{
		Name: protocol.ActionExportUser, Handle: userWriteHandler(exportUser),
		Summary: "Seals a user, its access keys, its policies and the aliases of their keys for another region, and notes in the access keys where they went.",
		Params: []ParamSpec{
			userParam, {Name: paramTo, Required: true, Max: crypto.MaxRegionBytes, Note: "region that it goes to"}, transportVersionParam,
			{Name: paramTransportKey, Type: TypeBase64, Required: true, Max: crypto.TransportPublicBytes, Note: "as GetTransportKey answers it there; it has to be pinned, whatever export.allow says"},
			{Name: paramWithKeys, Type: TypeBoolean, Default: "true"},
		},
		ResponseFields: []ResponseField{{"Parcel", "base64", "for ImportUser; it is not signed"}},
		Errors:         []string{protocol.CodeEntityNotExistUser, protocol.CodeForbiddenExportNotAllowed, protocol.CodeUnsupportedOperation},
	},
	{
		Name: protocol.ActionImportUser, TakesRows: true, Handle: handleImportUser,
		Summary: "Says what a parcel of ExportUser changes here, and does it. The body is the parcel behind its length in four bytes; the answer has members.",
		Params: []ParamSpec{
			{Name: paramFrom, Required: true, Max: crypto.MaxRegionBytes, Note: "region that it comes from"}, transportVersionParam,
			{Name: paramApply, Type: TypeBoolean, Default: "false", Note: "without it nothing changes"},
			{Name: paramRecreate, Type: TypeBoolean, Default: "false", Note: "create the user although it was deleted in this region"},
		},
		ResponseFields: []ResponseField{
			{"UserName", "string", ""}, {"ExportDate", "timestamp", ""},
			{"Changes.Change[]", "string", "in words"}, {"LeftOut.Item[]", "string", "what can't be mapped, or stays as it is here, and why"},
			{"Findings.Finding[]", "string", "the parts of its policies that can never match here, and the Denies on single keys that the import ends"},
		},
		Errors: []string{
			protocol.CodeEntityAlreadyExistsUser, protocol.CodeEntityAlreadyExistsPolicy, protocol.CodeEntityNotExistPolicy, protocol.CodeMalformedPolicyDocument,
			protocol.CodeLimitExceededUserPolicy, protocol.CodeRejectedLimitExceeded, protocol.CodeUnsupportedOperation, protocol.CodeParseRequestParameterException,
		},
	},
}
