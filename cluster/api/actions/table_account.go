package actions

import "meridian/cluster/api/protocol"

var accountActions = []Action{
	{
		Name: protocol.ActionDescribeRegions, Handle: handleDescribeRegions,
		Summary: "Lists the regions that this deployment knows, itself first. A node without a leader leaves out those of TrustRegion.",
		Answers: []Member{{"Regions.Region[].RegionId", "string", ""}},
	},
	{
		Name: protocol.ActionDescribeAccountKmsStatus, Handle: handleDescribeAccountKmsStatus,
		Summary: "Tells that the service is on.",
		Answers: []Member{{"AccountStatus", "string", "Enabled"}},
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
			yesNo("ExcludeLowercase", "false"), yesNo("ExcludeUppercase", "false"), yesNo("ExcludeNumbers", "false"), yesNo("ExcludePunctuation", "false"),
			{Name: "ExcludeCharacters", Note: "printable ASCII"},
			yesNo("RequireEachIncludedType", "true"),
		},
		Answers: []Member{{"RandomPassword", "string", ""}},
		Errors:  []string{protocol.CodeInvalidParameter},
	},
}

// yesNo is a parameter that is the word true or false.
func yesNo(name, absent string) ParamSpec {
	return ParamSpec{Name: name, Default: absent, Enum: []string{"true", "false"}}
}
