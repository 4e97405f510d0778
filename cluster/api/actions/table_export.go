package actions

import (
	"slices"

	"meridian/cluster/api/protocol"
)

// Parameters that name the public key to export to.
var (
	publicKeyParam       = ParamSpec{Name: paramPublicKey, Type: TypeBase64, Required: true, Note: "SubjectPublicKeyInfo in DER, Base64"}
	wrappingSchemeParam  = ParamSpec{Name: "WrappingAlgorithm", Required: true, Enum: encryptionSchemes, Note: "must fit the public key"}
	wrappingKeySpecParam = ParamSpec{Name: "WrappingKeySpec", Required: true, Enum: []string{specRSA2048, specSM2}, Note: "kind of the public key"}
	exportErrors         = slices.Concat(cryptoStateErrors, []string{protocol.CodeInvalidParameter}, dryRunErrors, []string{protocol.CodeForbiddenExportNotAllowed})
)

var exportActions = []Action{
	{
		Name: protocol.ActionExportDataKey, DryRun: true, Handle: handleExportDataKey,
		Summary:        "Opens a sealed data key and returns it encrypted under the public key that the caller sends.",
		Params:         []ParamSpec{blobParam, contextParam, publicKeyParam, wrappingSchemeParam, wrappingKeySpecParam, dryRunParam},
		States:         cryptoStates,
		ResponseFields: slices.Concat(keyFields, []ResponseField{{"ExportedDataKey", "base64", "encrypted under the public key"}}),
		Errors:         slices.Concat([]string{protocol.CodeForbiddenKeyNotFound, protocol.CodeInvalidParameterWrongRegion, protocol.CodeUnsupportedOperation}, exportErrors),
	},
	{
		Name: protocol.ActionGenerateAndExportDataKey, DryRun: true, Handle: handleGenerateAndExportDataKey,
		Summary:        "Makes a data key and returns it sealed, and encrypted under the public key that the caller sends.",
		Params:         []ParamSpec{anyKeyParam, dataKeySpecParam, dataKeyBytesParam, contextParam, publicKeyParam, wrappingSchemeParam, wrappingKeySpecParam, dryRunParam},
		States:         cryptoStates,
		ResponseFields: slices.Concat(blobFields, []ResponseField{{"ExportedDataKey", "base64", "encrypted under the public key"}}),
		Errors:         slices.Concat(aliasOrKeyErrors, exportErrors),
	},
}
