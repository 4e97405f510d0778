package actions

import (
	"slices"

	"meridian/cluster/api/protocol"
)

// Limits of users and policies. The first three are RAM's.
const (
	MaxUsers          = 1000
	MaxPolicies       = 1500
	MaxPolicyVersions = 5
	// MaxDetachedPolicies is how many detached policies of a user a region remembers, so that no import attaches them.
	MaxDetachedPolicies = 200
)

const (
	paramUser         = "UserName"
	paramAccessKey    = "UserAccessKeyId"
	paramStatus       = "Status"
	paramDuration     = "DurationSeconds"
	paramMinSignature = "MinSignature"
	paramPolicyType   = "PolicyType"
	paramDocument     = "PolicyDocument"
	paramMarker       = "Marker"

	statusActive     = "Active"
	statusInactive   = "Inactive"
	policyTypeSystem = "System"
	policyTypeCustom = "Custom"

	// extensionNote marks, in docs/api.md, a parameter or field that RAM does not have.
	extensionNote = "Meridian's own"
)

var (
	userParam              = ParamSpec{Name: paramUser, Required: true, Max: 64, Punctuation: "._-"}
	optionalUserParam      = ParamSpec{Name: paramUser, Max: 64, Punctuation: "._-", Note: "absent: the caller, if it is a user"}
	accessKeyParam         = ParamSpec{Name: paramAccessKey, Required: true, Max: 128}
	statusParam            = ParamSpec{Name: paramStatus, Enum: []string{statusActive, statusInactive}}
	policyNameParam        = ParamSpec{Name: paramPolicyName, Required: true, Max: 128, Punctuation: "-"}
	policyTypeParam        = ParamSpec{Name: paramPolicyType, Enum: []string{policyTypeSystem, policyTypeCustom}}
	policyDescriptionParam = ParamSpec{Name: "Description", Max: 1024}
	documentParam          = ParamSpec{Name: paramDocument, Type: TypeJSON, Required: true, Max: protocol.MaxPolicyBytes}
	versionIDParam         = ParamSpec{Name: "VersionId", Required: true, Max: 16, Note: "such as v1"}
	markerParam            = ParamSpec{Name: paramMarker, Max: 256, Note: "from the answer before"}
	maxItemsParam          = ParamSpec{Name: "MaxItems", Type: TypeInteger, Default: "100", Min: 1, Max: 1000}
	attachParams           = []ParamSpec{required(policyTypeParam), policyNameParam, userParam, {Name: "ResourceGroupId", InvalidReason: "there are no resource groups"}}
)

func userProfileParams(prefix string) (all []ParamSpec) {
	for _, name := range []string{"DisplayName", "MobilePhone", "Email", "Comments"} {
		all = append(all, ParamSpec{Name: prefix + name, Max: 128})
	}
	return all
}

var (
	userFields = []ResponseField{
		{"UserId", "string", "digits"}, {"UserName", "string", ""}, {"DisplayName", "string", ""}, {"MobilePhone", "string", ""}, {"Email", "string", ""},
		{"Comments", "string", ""}, {"CreateDate", "timestamp", ""}, {"UpdateDate", "timestamp", ""}, {"LastLoginDate", "string", "empty"},
		{"Status", "string", extensionNote + ", as the rates: see RestrictUser"}, {"SymmetricRate", "integer", ""}, {"AsymmetricRate", "integer", ""}, {"KeyMakingRate", "integer", ""},
		{"WriteRate", "integer", ""}, {"OriginalUserId", "string", extensionNote + ": the id in the region that created the user"},
		{"ImportedFrom", "string", extensionNote + ": the regions that the user was imported from, separated by commas"},
	}
	transferFields  = []ResponseField{{"ExportedTo.RegionId[]", "string", extensionNote + ": other regions that may have the access key"}, {"ImportedFrom", "string", extensionNote}}
	accessKeyFields = slices.Concat([]ResponseField{
		{"AccessKeyId", "string", ""}, {"Status", "string", "Active or Inactive"}, {"CreateDate", "timestamp", ""},
		{"ExpireDate", "timestamp", extensionNote + "; empty: never"}, {"MinSignature", "string", extensionNote},
	}, transferFields)
	policyFields = []ResponseField{
		{"PolicyName", "string", ""}, {"PolicyType", "string", ""}, {"Description", "string", ""}, {"DefaultVersion", "string", ""},
		{"CreateDate", "timestamp", ""}, {"UpdateDate", "timestamp", ""},
	}
	policyVersionFields  = []ResponseField{{"VersionId", "string", ""}, {"IsDefaultVersion", "boolean", ""}, {"CreateDate", "timestamp", ""}, {"PolicyDocument", "string", "JSON text"}}
	markerFields         = []ResponseField{{"IsTruncated", "boolean", ""}, {"Marker", "string", "if it is"}}
	attachmentCountField = ResponseField{"AttachmentCount", "integer", ""}
	attachDateField      = ResponseField{"AttachDate", "timestamp", ""}
	groupsField          = ResponseField{"Groups.Group[]", "list", "empty"}
)

// nestFields returns copies of the fields with their paths nested under path.
func nestFields(path string, fields []ResponseField, more ...ResponseField) []ResponseField {
	all := slices.Concat(fields, more)
	for i := range all {
		all[i].Path = path + "." + all[i].Path
	}
	return all
}

var ramActions = slices.Concat(userActions, accessKeyActions, namedPolicyActions)

var stsActions = []Action{{
	Name: protocol.ActionGetCallerIdentity, Handle: handleGetCallerIdentity,
	Summary: "Says who the caller is.",
	ResponseFields: []ResponseField{
		{"AccountId", "string", ""}, {"Arn", "string", ""}, {"IdentityType", "string", "Account or RAMUser"},
		{"PrincipalId", "string", "of the user, or the account"}, {"UserId", "string", "the same"},
	},
}}
