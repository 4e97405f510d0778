package actions

import "meridian/cluster/api/protocol"

var policyActions = []Action{
	{
		Name: protocol.ActionGetKeyPolicy, Handle: handleGetKeyPolicy,
		Summary:        "Returns the policy of a key.",
		Params:         []ParamSpec{keyIDParam, {Name: paramPolicyName, Default: defaultPolicyName, Note: "there is no other"}},
		ResponseFields: []ResponseField{{"Policy", "string", "JSON text"}},
		Errors:         keyErrors(protocol.CodeForbiddenResourceNotFound),
	},
	{
		Name: protocol.ActionSetKeyPolicy, Handle: handleSetKeyPolicy,
		Summary: "Replaces the policy of a key.",
		Params:  []ParamSpec{keyIDParam, {Name: paramPolicyName, Default: defaultPolicyName, Enum: []string{defaultPolicyName}}, required(policyParam)},
		States:  editStates,
		Errors:  keyErrors(protocol.CodeMalformedPolicyDocument, protocol.CodeRejectedPendingDeletion),
	},
}
