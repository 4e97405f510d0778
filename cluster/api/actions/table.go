package actions

import (
	"slices"

	"meridian/cluster/api/protocol"
	"meridian/crypto"
)

// Parameter specs that several actions share.
var (
	keyIDParam   = ParamSpec{Name: "KeyId", Type: TypeKeyID, Required: true, Note: "key id or key ARN"}
	anyKeyParam  = ParamSpec{Name: "KeyId", Type: TypeKeyID, Required: true, Alias: true, Note: "key id, key ARN, alias or alias ARN"}
	aliasParam   = ParamSpec{Name: "AliasName", Type: TypeAliasName, Required: true, Note: "alias/ and 1 to 255 of A-Z a-z 0-9 _ / -, not starting with alias/acs"}
	contextParam = contextSpec("EncryptionContext")
	dryRunParam  = ParamSpec{Name: paramDryRun, Default: "false", Enum: []string{"true", "false"}, Note: "everything but the work; always answered with an error"}
	// Max is the highest limit that a region can configure. The handler applies the configured one.
	plaintextParam = ParamSpec{
		Name: paramPlaintext, Type: TypeBase64, AllowText: true, Required: true, Min: 1, Max: protocol.MaxPlaintext,
		Note: "standard Base64 with padding, or any other text, which Decrypt gives back as it is; 1 to " + decimal(protocol.DefaultPlaintext) + " bytes, unless a setting of the region says otherwise; it is at most " + decimal(protocol.MaxPlaintext),
	}
	blobParam             = ParamSpec{Name: paramBlob, Type: TypeBlob, Required: true, Max: crypto.MaxBlobBytes, Note: "Base64"}
	dataKeySpecParam      = ParamSpec{Name: "KeySpec", Default: "AES_256", Enum: []string{"AES_256", "AES_128"}, Unless: "NumberOfBytes", Note: "ignored if NumberOfBytes is there"}
	dataKeyBytesParam     = ParamSpec{Name: "NumberOfBytes", Type: TypeInteger, Min: 1, Max: maxDataKeyBytes, Note: "default: what KeySpec says"}
	recipientParam        = ParamSpec{Name: "Recipient", Type: TypeJSON, UnsupportedReason: "Recipient is not served, and an answer in clear would break what it asks for"}
	descriptionParam      = ParamSpec{Name: "Description", Max: 8192}
	versionParam          = ParamSpec{Name: "KeyVersionId", Type: TypeVersionID, Required: true, Note: "UUID"}
	tagsParam             = ParamSpec{Name: "Tags", Type: TypeJSON, Note: `list of {"TagKey":...,"TagValue":...}, at most 20`}
	policyParam           = ParamSpec{Name: paramPolicy, Type: TypeJSON, Max: 32768, Note: "key policy"}
	autoRotationParam     = ParamSpec{Name: "EnableAutomaticRotation", Type: TypeBoolean, Default: "false", Note: "symmetric keys with Origin Aliyun_KMS only"}
	rotationIntervalParam = ParamSpec{
		Name: "RotationInterval", Type: TypeDuration, Required: true, OnlyIf: "EnableAutomaticRotation",
		Min: 7 * secondsPerDay, Max: 730 * secondsPerDay, Note: "needed with EnableAutomaticRotation, otherwise ignored",
	}
	pageNumberParam = ParamSpec{Name: "PageNumber", Type: TypeInteger, Default: "1", Min: 1}
	pageSizeParam   = ParamSpec{Name: "PageSize", Type: TypeInteger, Default: "10", Min: 1, Max: 101, Note: "Terraform asks for 101"}
)

func contextSpec(name string) ParamSpec {
	return ParamSpec{Name: name, Type: TypeContext, Max: 8192, Note: "JSON object of texts, or " + name + ".KEY=value parameters, or pairs as " + name + ".1.Key=KEY and " + name + ".1.Value=value"}
}

// required returns a copy of p that is required.
func required(p ParamSpec) ParamSpec {
	p.Required = true
	return p
}

// Response fields that several actions share.
var (
	keyFields = []ResponseField{
		{"KeyId", "string", "id of the key, also where the request named an alias or ARN"},
		{"KeyVersionId", "string", "version of the key that was used"},
	}
	blobFields = slices.Concat(keyFields, []ResponseField{{"CiphertextBlob", "base64", "names region, key and version inside"}})
	pageFields = []ResponseField{
		{"PageNumber", "integer", "as asked"}, {"PageSize", "integer", "as asked"}, {"TotalCount", "integer", "of all pages"},
	}
)

// Rules for the key states in which actions are rejected. They follow Alibaba Cloud's page on key states.
var (
	cryptoStates = StateRule{
		Disabled: protocol.CodeRejectedDisabled, PendingDeletion: protocol.CodeRejectedPendingDeletion, PendingImport: protocol.CodeRejectedPendingImport,
	}
	enableDisableStates   = StateRule{PendingDeletion: protocol.CodeRejectedStateModifiedFailed, PendingImport: protocol.CodeRejectedStateModifiedFailed}
	exceptPendingDeletion = StateRule{PendingDeletion: protocol.CodeRejectedStateModifiedFailed}
	editStates            = StateRule{PendingDeletion: protocol.CodeRejectedPendingDeletion}
	onlyPendingDeletion   = StateRule{
		Enabled: protocol.CodeRejectedStateModifiedFailed, Disabled: protocol.CodeRejectedStateModifiedFailed, PendingImport: protocol.CodeRejectedStateModifiedFailed,
	}
)

// Error codes that several actions share.
var (
	aliasOrKeyErrors  = []string{protocol.CodeForbiddenKeyNotFound, protocol.CodeForbiddenAliasNotFound}
	cryptoStateErrors = []string{protocol.CodeRejectedDisabled, protocol.CodeRejectedPendingDeletion, protocol.CodeRejectedPendingImport}
	dryRunErrors      = []string{protocol.CodeDryRunOperationError, protocol.CodeValidationError, protocol.CodeAccessDeniedError}
)

// keyErrors returns the error codes of an action that takes a key ID but no alias, followed by more.
func keyErrors(more ...string) []string {
	return append([]string{protocol.CodeForbiddenKeyNotFound, protocol.CodeUnsupportedAlias}, more...)
}

// kmsActions is the action table of the KMS API.
var kmsActions = slices.Concat(
	keyActions, aliasActions, versionActions, cryptoActions, exportActions, asymmetricActions, importActions, tagActions, policyActions, accountActions,
)
