package actions

import "meridian/cluster/api/protocol"

var accountActions = []Action{
	{
		Name: protocol.ActionDescribeRegions, Handle: handleDescribeRegions,
		Summary:        "Lists the regions that this deployment knows, itself first. A node without a leader leaves out those of TrustRegion.",
		ResponseFields: []ResponseField{{"Regions.Region[].RegionId", "string", ""}},
	},
	{
		Name: protocol.ActionDescribeAccountKmsStatus, Handle: handleDescribeAccountKmsStatus,
		Summary:        "Tells that the service is on.",
		ResponseFields: []ResponseField{{"AccountStatus", "string", "Enabled"}},
	},
	{
		Name: protocol.ActionOpenKmsService, Handle: handleOpenKmsService,
		Summary: "Would switch the service on; it always is.",
		Errors:  []string{protocol.CodeForbiddenOpened},
	},
	{
		Name: protocol.ActionGetRandomPassword, Handle: handleGetRandomPassword,
		Summary: "Makes a random password.",
		Params: []ParamSpec{
			{Name: "PasswordLength", Type: TypeString, Default: "32", Note: "8 to 128"},
			trueOrFalseParam("ExcludeLowercase", "false"), trueOrFalseParam("ExcludeUppercase", "false"), trueOrFalseParam("ExcludeNumbers", "false"), trueOrFalseParam("ExcludePunctuation", "false"),
			{Name: "ExcludeCharacters", Note: "printable ASCII"},
			trueOrFalseParam("RequireEachIncludedType", "true"),
		},
		ResponseFields: []ResponseField{{"RandomPassword", "string", ""}},
		Errors:         []string{protocol.CodeInvalidParameter},
	},
}

// trueOrFalseParam returns the spec of a parameter that must be exactly "true" or "false".
func trueOrFalseParam(name, absent string) ParamSpec {
	return ParamSpec{Name: name, Default: absent, Enum: []string{"true", "false"}}
}
