package ram

import (
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
)

// Limits of policies.
const (
	// MaxPolicyVersions is RAM's limit.
	MaxPolicyVersions = 5
	// MaxDetachedPolicies is how many detached policies of a user a region remembers, so that no import attaches them.
	MaxDetachedPolicies = 200
)

const (
	paramDuration     = "DurationSeconds"
	paramMinSignature = "MinSignature"
	paramMarker       = "Marker"

	statusActive   = "Active"
	statusInactive = "Inactive"

	// extensionNote marks, in docs/api.md, a parameter or field that RAM does not have.
	extensionNote = "Meridian extension"
)

// Parameter specs that several actions share.
var (
	userParam         = actions.ParamSpec{Name: actions.ParamUserName, Required: true, Max: 64, Punctuation: "._-"}
	optionalUserParam = actions.ParamSpec{
		Name: actions.ParamUserName, Max: 64, Punctuation: "._-", Note: "defaults to the caller, if the caller is a user",
	}
	accessKeyParam  = actions.ParamSpec{Name: actions.ParamAccessKeyID, Required: true, Max: 128}
	statusParam     = actions.ParamSpec{Name: actions.ParamStatus, Enum: []string{statusActive, statusInactive}}
	policyNameParam = actions.ParamSpec{
		Name: actions.ParamPolicyName, Required: true, Max: 128, Punctuation: "-",
	}
	policyTypeParam = actions.ParamSpec{
		Name: actions.ParamPolicyType, Enum: []string{actions.PolicyTypeSystem, actions.PolicyTypeCustom},
	}
	policyDescriptionParam = actions.ParamSpec{Name: "Description", Max: 1024}
	documentParam          = actions.ParamSpec{
		Name: actions.ParamPolicyDocument, Type: actions.TypeJSON, Required: true, Max: protocol.MaxPolicyBytes,
	}
	versionIDParam = actions.ParamSpec{Name: "VersionId", Required: true, Max: 16, Note: "such as v1"}
	markerParam    = actions.ParamSpec{Name: paramMarker, Max: 256, Note: "from the previous response"}
	maxItemsParam  = actions.ParamSpec{
		Name: "MaxItems", Type: actions.TypeInteger, Default: "100", Min: 1, Max: 1000,
	}
	attachParams = []actions.ParamSpec{
		actions.Required(policyTypeParam), policyNameParam, userParam,
		{Name: "ResourceGroupId", InvalidReason: "resource groups are not supported"},
	}
)

// userProfileParams returns the specs of a user's four profile parameters, each with prefix before its name.
func userProfileParams(prefix string) (all []actions.ParamSpec) {
	for _, name := range []string{"DisplayName", "MobilePhone", "Email", "Comments"} {
		all = append(all, actions.ParamSpec{Name: prefix + name, Max: 128})
	}
	return all
}

// Response fields that several actions share.
var (
	userFields = append([]actions.ResponseField{
		{Path: "UserId", Type: "string", Note: "digits"},
		{Path: "UserName", Type: "string"},
		{Path: "DisplayName", Type: "string"},
		{Path: "MobilePhone", Type: "string"},
		{Path: "Email", Type: "string"},
		{Path: "Comments", Type: "string"},
		{Path: "CreateDate", Type: "timestamp"},
		{Path: "UpdateDate", Type: "timestamp"},
		{Path: "LastLoginDate", Type: "string", Note: "empty"},
		{Path: "Status", Type: "string", Note: extensionNote + ", like the rates; see RestrictUser"},
		{Path: "SymmetricRate", Type: "integer"},
		{Path: "AsymmetricRate", Type: "integer"},
		{Path: "KeyMakingRate", Type: "integer"},
		{Path: "WriteRate", Type: "integer"},
		{Path: "Grants.Grant[]", Type: "string", Note: extensionNote + "; only if the user has any. See SetUserGrant"},
		{Path: "OriginalUserId", Type: "string", Note: extensionNote + ": the id in the region that created the user"},
		{
			Path: "ImportedFrom",
			Type: "string",
			Note: extensionNote + ": comma-separated regions that the user was imported from",
		},
	}, actions.PairingFields("")...)
	transferFields = []actions.ResponseField{
		{
			Path: "ExportedTo.RegionId[]",
			Type: "string",
			Note: extensionNote + ": other regions that may have the access key",
		},
		{Path: "ImportedFrom", Type: "string", Note: extensionNote},
	}
	accessKeyFields = slices.Concat([]actions.ResponseField{
		{Path: "AccessKeyId", Type: "string"},
		{Path: "Status", Type: "string", Note: "Active or Inactive"},
		{Path: "CreateDate", Type: "timestamp"},
		{Path: "ExpireDate", Type: "timestamp", Note: extensionNote + "; empty if the key never expires"},
		{Path: "MinSignature", Type: "string", Note: extensionNote},
	}, transferFields)
	policyFields = append([]actions.ResponseField{
		{Path: "PolicyName", Type: "string"},
		{Path: "PolicyType", Type: "string"},
		{Path: "Description", Type: "string"},
		{Path: "DefaultVersion", Type: "string"},
		{Path: "CreateDate", Type: "timestamp"},
		{Path: "UpdateDate", Type: "timestamp"},
	}, actions.PairingFields("")...)
	policyVersionFields = []actions.ResponseField{
		{Path: "VersionId", Type: "string"},
		{Path: "IsDefaultVersion", Type: "boolean"},
		{Path: "CreateDate", Type: "timestamp"},
		{Path: "PolicyDocument", Type: "string", Note: "JSON string"},
	}
	markerFields = []actions.ResponseField{
		{Path: "IsTruncated", Type: "boolean"},
		{Path: "Marker", Type: "string", Note: "only if IsTruncated is true"},
	}
	attachmentCountField = actions.ResponseField{Path: "AttachmentCount", Type: "integer"}
	attachDateField      = actions.ResponseField{Path: "AttachDate", Type: "timestamp"}
	groupsField          = actions.ResponseField{Path: "Groups.Group[]", Type: "list", Note: "empty"}
)

// nestFields returns copies of the fields with their paths nested under path.
func nestFields(path string, fields []actions.ResponseField, more ...actions.ResponseField) []actions.ResponseField {
	all := slices.Concat(fields, more)
	for i := range all {
		all[i].Path = path + "." + all[i].Path
	}
	return all
}
