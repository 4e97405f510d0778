package actions

import (
	"slices"

	"meridian/cluster/api/protocol"
)

var keyActions = []Action{
	{
		Name: protocol.ActionCreateKey, Handle: handleCreateKey,
		Summary: "Makes a key and, unless its material is to be imported, its first version. Tags need kms:TagResource and Policy needs kms:SetKeyPolicy, on all keys that have those tags.",
		Params: []ParamSpec{
			descriptionParam,
			{Name: "KeySpec", Default: specAES256, Enum: keySpecNames},
			{Name: "KeyUsage", Enum: []string{usageEncrypt, usageSign}, Note: "default: " + usageEncrypt + " where the spec can, else " + usageSign},
			{Name: "Origin", Default: originKMS, Enum: []string{originKMS, originExternal}, Note: "EXTERNAL with symmetric specs only; such a key starts as PendingImport"},
			{Name: "ProtectionLevel", Default: protectionSoftware, Enum: []string{protectionSoftware, protectionHSM}, Note: "HSM is refused"},
			autoRotationParam, rotationIntervalParam, tagsParam, policyParam,
			instanceParam("DKMSInstanceId"),
			{Name: "KeyStorageMechanism", Note: "ignored"},
		},
		ResponseFields: keyMetadataFields,
		Errors:         []string{protocol.CodeInvalidParameter, protocol.CodeUnsupportedProtectionLevel, protocol.CodeRejectedLimitExceeded},
	},
	{
		Name: protocol.ActionDescribeKey, Handle: handleDescribeKey,
		Summary:        "Tells the metadata of one key.",
		Params:         []ParamSpec{anyKeyParam},
		ResponseFields: keyMetadataFields,
		Errors:         aliasOrKeyErrors,
	},
	{
		Name: protocol.ActionListKeys, Handle: handleListKeys,
		Summary: "Lists the keys of the region, page by page, in the order of their creation.",
		Params: []ParamSpec{
			pageNumberParam, pageSizeParam,
			{Name: "Filters", Type: TypeJSON, Note: `list of {"Key":...,"Values":[...]}, at most 10 of 10 values; Key: KeyState, KeySpec, KeyUsage, ProtectionLevel, CreatorType`},
		},
		ResponseFields: slices.Concat([]ResponseField{{"Keys.Key[].KeyId", "string", ""}, {"Keys.Key[].KeyArn", "string", ""}}, pageFields),
		Errors:         []string{protocol.CodeInvalidParameter},
	},
	{
		Name: protocol.ActionEnableKey, Handle: handleEnableKey,
		Summary: "Makes a Disabled key usable again; does nothing to an Enabled one.",
		Params:  []ParamSpec{keyIDParam}, States: enableDisableStates,
		Errors: keyErrors(protocol.CodeRejectedStateModifiedFailed),
	},
	{
		Name: protocol.ActionDisableKey, Handle: handleDisableKey,
		Summary: "Makes a key unusable until it is enabled; does nothing to a Disabled one.",
		Params:  []ParamSpec{keyIDParam}, States: enableDisableStates,
		Errors: keyErrors(protocol.CodeRejectedStateModifiedFailed),
	},
	{
		Name: protocol.ActionScheduleKeyDeletion, Handle: handleScheduleKeyDeletion,
		Summary: "Sets a key to PendingDeletion; its material is destroyed when the window ends.",
		Params: []ParamSpec{
			keyIDParam, {Name: "PendingWindowInDays", Type: TypeInteger, Required: true, Min: 7, Max: 366},
		},
		States: exceptPendingDeletion,
		Errors: keyErrors(protocol.CodeRejectedStateModifiedFailed, protocol.CodeRejectedDeletionProtection, protocol.CodeInvalidParameter),
	},
	{
		Name: protocol.ActionCancelKeyDeletion, Handle: handleCancelKeyDeletion,
		Summary: "Ends the deletion window: the key is Enabled again, or PendingImport without material.",
		Params:  []ParamSpec{keyIDParam}, States: onlyPendingDeletion,
		Errors: keyErrors(protocol.CodeRejectedStateModifiedFailed),
	},
	{
		Name: protocol.ActionUpdateKeyDescription, Handle: handleUpdateKeyDescription,
		Summary: "Replaces the description of a key.",
		Params: []ParamSpec{
			keyIDParam, {Name: "Description", Required: true, AllowEmpty: true, Max: 8192, Note: "must be there; may be empty"},
		},
		States: editStates,
		Errors: keyErrors(protocol.CodeInvalidParameter, protocol.CodeRejectedPendingDeletion),
	},
	{
		Name: protocol.ActionSetDeletionProtection, Handle: handleSetDeletionProtection,
		Summary: "Turns protection against ScheduleKeyDeletion on or off.",
		Params: []ParamSpec{
			{Name: "ProtectedResourceArn", Type: TypeKeyID, Note: "key ARN; one of it and KeyId must be there, and both must name one key"},
			{Name: "KeyId", Type: TypeKeyID, Note: "key id or key ARN"},
			{Name: "EnableDeletionProtection", Type: TypeBoolean, Required: true},
			{Name: "DeletionProtectionDescription", Max: 8192, Note: "kept while protection is on"},
			instanceParam("KmsInstanceId"),
		},
		States: exceptPendingDeletion,
		Errors: keyErrors(protocol.CodeRejectedStateModifiedFailed, protocol.CodeMissingParameter),
	},
	{
		Name: protocol.ActionUpdateRotationPolicy, Handle: handleUpdateRotationPolicy,
		Summary: "Turns automatic rotation on or off.",
		Params:  []ParamSpec{keyIDParam, {Name: "EnableAutomaticRotation", Type: TypeBoolean, Required: true}, rotationIntervalParam},
		States:  cryptoStates,
		Errors: keyErrors(protocol.CodeRejectedDisabled, protocol.CodeRejectedPendingDeletion, protocol.CodeRejectedPendingImport, protocol.CodeUnsupportedOrigin, protocol.CodeUnsupportedOperation,
			protocol.CodeInvalidParameter, protocol.CodeMissingParameter),
	},
}

// instanceParam returns the spec of a parameter that names an Alibaba Cloud KMS instance. Meridian has no instances.
func instanceParam(name string) ParamSpec {
	return ParamSpec{Name: name, InvalidReason: "there are no instances here; leave it out", Note: "there are no instances: a value is refused"}
}

// keyMetadataFields documents the object KeyMetadata.
var keyMetadataFields = []ResponseField{
	{"KeyMetadata.Arn", "string", "acs:kms:REGION:ACCOUNT:key/KEYID"},
	{"KeyMetadata.AutomaticRotation", "string", "Enabled, Disabled, or Suspended: on, but the key is not Enabled"},
	{"KeyMetadata.CreationDate", "timestamp", ""},
	{"KeyMetadata.Creator", "string", "account id"},
	{"KeyMetadata.DeleteDate", "string", "timestamp while PendingDeletion, else empty"},
	{"KeyMetadata.DeletionProtection", "string", "Enabled or Disabled"},
	{"KeyMetadata.DeletionProtectionDescription", "string", "only while protection is on"},
	{"KeyMetadata.Description", "string", "may be empty"},
	{"KeyMetadata.KeyId", "string", "UUID"},
	{"KeyMetadata.KeySpec", "string", ""},
	{"KeyMetadata.KeyState", "string", "Enabled, Disabled, PendingDeletion or PendingImport"},
	{"KeyMetadata.KeyUsage", "string", usageEncrypt + " or " + usageSign},
	{"KeyMetadata.LastRotationDate", "timestamp", "creation of the newest version; of the key itself at first"},
	{"KeyMetadata.MaterialExpireTime", "string", "timestamp for imported material that expires, else empty"},
	{"KeyMetadata.NextRotationDate", "timestamp", "only if AutomaticRotation is Enabled or Suspended"},
	{"KeyMetadata.Origin", "string", originKMS + " or " + originExternal},
	{"KeyMetadata.PrimaryKeyVersion", "string", "symmetric keys only; empty while PendingImport"},
	{"KeyMetadata.ProtectionLevel", "string", protectionSoftware},
	{"KeyMetadata.RotationInterval", "string", "seconds with an s, such as 604800s; only with NextRotationDate"},
}
