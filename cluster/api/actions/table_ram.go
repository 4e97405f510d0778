package actions

import (
	"slices"

	"meridian/cluster/api/protocol"
)

// Limits of users and their policies: RAM's own, but for access keys that end.
const (
	MaxUsers          = 1000
	MaxPolicies       = 1500
	MaxPolicyVersions = 5
	// MaxDetachedPolicies is how many detached policies of a user a region remembers, so that no import attaches them.
	MaxDetachedPolicies = 200
)

const (
	paramUser, paramAccessKey, paramStatus = "UserName", "UserAccessKeyId", "Status"
	paramDuration, paramMinSignature       = "DurationSeconds", "MinSignature"
	paramPolicyType, paramDocument         = "PolicyType", "PolicyDocument"
	paramMarker                            = "Marker"

	wordActive, wordInactive = "Active", "Inactive"
	wordSystem, wordCustom   = "System", "Custom"

	ours = "Meridian's own"
)

var (
	userParam              = ParamSpec{Name: paramUser, Required: true, Max: 64, Marks: "._-"}
	ownUserParam           = ParamSpec{Name: paramUser, Max: 64, Marks: "._-", Note: "absent: the caller, if it is a user"}
	accessKeyParam         = ParamSpec{Name: paramAccessKey, Required: true, Max: 128}
	statusParam            = ParamSpec{Name: paramStatus, Enum: []string{wordActive, wordInactive}}
	policyNameParam        = ParamSpec{Name: paramPolicyName, Required: true, Max: 128, Marks: "-"}
	policyTypeParam        = ParamSpec{Name: paramPolicyType, Enum: []string{wordSystem, wordCustom}}
	policyDescriptionParam = ParamSpec{Name: "Description", Max: 1024}
	documentParam          = ParamSpec{Name: paramDocument, Type: TypeJSON, Required: true, Max: protocol.MaxPolicyBytes}
	versionIDParam         = ParamSpec{Name: "VersionId", Required: true, Max: 16, Note: "such as v1"}
	markerParam            = ParamSpec{Name: paramMarker, Max: 256, Note: "from the answer before"}
	maxItemsParam          = ParamSpec{Name: "MaxItems", Type: TypeInteger, Default: "100", Min: 1, Max: 1000}
	attachParams           = []ParamSpec{required(policyTypeParam), policyNameParam, userParam, {Name: "ResourceGroupId", Unserved: "there are no resource groups"}}
)

func userTexts(prefix string) (all []ParamSpec) {
	for _, name := range []string{"DisplayName", "MobilePhone", "Email", "Comments"} {
		all = append(all, ParamSpec{Name: prefix + name, Max: 128})
	}
	return all
}

var (
	userAnswer = []Member{
		{"UserId", "string", "digits"}, {"UserName", "string", ""}, {"DisplayName", "string", ""}, {"MobilePhone", "string", ""}, {"Email", "string", ""},
		{"Comments", "string", ""}, {"CreateDate", "timestamp", ""}, {"UpdateDate", "timestamp", ""}, {"LastLoginDate", "string", "empty"},
		{"Status", "string", ours + ", as the rates: see RestrictUser"}, {"SymmetricRate", "integer", ""}, {"AsymmetricRate", "integer", ""}, {"KeyMakingRate", "integer", ""},
		{"WriteRate", "integer", ""}, {"OriginalUserId", "string", ours + ": the id in the region that created the user"},
		{"ImportedFrom", "string", ours + ": the regions that the user was imported from, separated by commas"},
	}
	travelAnswer    = []Member{{"ExportedTo.RegionId[]", "string", ours + ": other regions that may have the access key"}, {"ImportedFrom", "string", ours}}
	accessKeyAnswer = slices.Concat([]Member{
		{"AccessKeyId", "string", ""}, {"Status", "string", "Active or Inactive"}, {"CreateDate", "timestamp", ""},
		{"ExpireDate", "timestamp", ours + "; empty: never"}, {"MinSignature", "string", ours},
	}, travelAnswer)
	policyAnswer = []Member{
		{"PolicyName", "string", ""}, {"PolicyType", "string", ""}, {"Description", "string", ""}, {"DefaultVersion", "string", ""},
		{"CreateDate", "timestamp", ""}, {"UpdateDate", "timestamp", ""},
	}
	policyVersionAnswer = []Member{{"VersionId", "string", ""}, {"IsDefaultVersion", "boolean", ""}, {"CreateDate", "timestamp", ""}, {"PolicyDocument", "string", "JSON text"}}
	markerAnswer        = []Member{{"IsTruncated", "boolean", ""}, {"Marker", "string", "if it is"}}
	attachmentCount     = Member{"AttachmentCount", "integer", ""}
	attachDate          = Member{"AttachDate", "timestamp", ""}
	noGroups            = Member{"Groups.Group[]", "list", "empty"}
)

// under puts members into an object.
func under(path string, members []Member, more ...Member) []Member {
	all := slices.Concat(members, more)
	for i := range all {
		all[i].Path = path + "." + all[i].Path
	}
	return all
}

var ramActions = slices.Concat(userActions, accessKeyActions, namedPolicyActions)

var stsActions = []Action{{
	Name: protocol.ActionGetCallerIdentity, Handle: handleGetCallerIdentity,
	Summary: "Says who the caller is.",
	Answers: []Member{
		{"AccountId", "string", ""}, {"Arn", "string", ""}, {"IdentityType", "string", "Account or RAMUser"},
		{"PrincipalId", "string", "of the user, or the account"}, {"UserId", "string", "the same"},
	},
}}
