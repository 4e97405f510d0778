package actions

import "meridian/cluster/api/protocol"

func rateParam(name, calls string) ParamSpec {
	return ParamSpec{Name: name, Type: TypeInteger, Max: 1_000_000, Note: "calls a second on each node, 0 for any number: " + calls}
}

// accessActions is the table of the actions about users that RAM does not have.
var accessActions = []Action{
	{
		Name: protocol.ActionRestrictUser, Handle: userWriteHandler(restrictUser),
		Summary: "Switches all access keys of a user off or on, each keeping its own status, and sets its rates. What is absent stays.",
		Params: []ParamSpec{
			userParam, statusParam,
			rateParam("SymmetricRate", "the crypto actions that use no key pair"),
			rateParam("AsymmetricRate", "those that do, batches and exports among them, and ImportKeyMaterial"),
			rateParam("KeyMakingRate", "CreateKey, CreateKeyVersion, GetParametersForImport"),
			rateParam("WriteRate", "every write; needs feature level 7"),
		},
		ResponseFields: nestFields("User", userFields),
		Errors:         []string{protocol.CodeEntityNotExistUser, protocol.CodeUnsupportedOperation},
	},
	{
		Name: protocol.ActionExplainRefusal, Handle: handleExplainRefusal,
		Summary: "Says why a request, or the first row of a batch that lacked a permission, was refused on any node.",
		Params:  []ParamSpec{{Name: "Request", Required: true, Max: 36, Note: "its RequestId"}},
		ResponseFields: append([]ResponseField{
			{"NodeId", "string", ""}, {"Time", "timestamp", "by that node's clock"}, {"CallerTime", "timestamp", "the request's date; empty: unreadable"},
			{"AccessKeyId", "string", ""}, {"Principal", "string", ""}, {"Source", "string", "address and port"},
			{"Action", "string", "empty: there is no such"}, {"RefusedWith", "string", "the code"},
		}, nestFields("Permission", []ResponseField{
			{"Action", "string", "only if one was missing"}, {"Resource", "string", "as it was judged: the key behind an alias"},
			{"Decision", "string", "Denied by the statement; NotAllowed by any, and the statement came nearest; RootOnly"},
			{"PolicyName", "string", "empty: the key's policy"}, {"StatementNumber", "integer", "from 1; 0: none allows the user anything"},
			{"Statement", "string", "its first 1024 bytes; only with ram:GetPolicy on that policy, or kms:GetKeyPolicy on the key"},
			{"Mismatches.Mismatch[]", "string", "Action, Resource, or operator and key of a condition"},
		})...),
		Errors: []string{protocol.CodeForbiddenResourceNotFound},
	},
}
