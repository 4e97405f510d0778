package actions

import (
	"slices"

	"meridian/cluster/api/protocol"
)

var cryptoActions = []Action{
	{
		Name: protocol.ActionEncrypt, DryRun: true, Handle: handleEncrypt,
		Summary: "Seals a short plaintext under a key.",
		Params: []ParamSpec{
			anyKeyParam,
			plaintextParam,
			contextParam, dryRunParam,
		},
		States:         cryptoStates,
		ResponseFields: blobFields,
		Errors:         slices.Concat(aliasOrKeyErrors, cryptoStateErrors, []string{protocol.CodeInvalidParameter, protocol.CodeUnsupportedOperation}, dryRunErrors),
	},
	{
		Name: protocol.ActionDecrypt, DryRun: true, Handle: handleDecrypt,
		Summary:        "Opens a blob under the key version that it names.",
		Params:         []ParamSpec{blobParam, contextParam, dryRunParam, recipientParam},
		States:         cryptoStates,
		ResponseFields: slices.Concat(keyFields, []ResponseField{{"Plaintext", "base64", ""}}),
		Errors: slices.Concat([]string{protocol.CodeForbiddenKeyNotFound}, cryptoStateErrors,
			[]string{protocol.CodeInvalidParameter, protocol.CodeInvalidParameterWrongRegion, protocol.CodeUnsupportedOperation}, dryRunErrors),
	},
	{
		Name: protocol.ActionGenerateDataKey, DryRun: true, Handle: handleGenerateDataKey,
		Summary:        "Makes a random data key and returns it in clear and sealed.",
		Params:         []ParamSpec{anyKeyParam, dataKeySpecParam, dataKeyBytesParam, contextParam, dryRunParam, recipientParam},
		States:         cryptoStates,
		ResponseFields: slices.Concat(blobFields, []ResponseField{{"Plaintext", "base64", "the data key"}}),
		Errors:         slices.Concat(aliasOrKeyErrors, cryptoStateErrors, []string{protocol.CodeInvalidParameter, protocol.CodeUnsupportedOperation}, dryRunErrors),
	},
	{
		Name: protocol.ActionGenerateDataKeyWithoutPlaintext, DryRun: true, Handle: handleGenerateDataKey,
		Summary:        "Makes a random data key and returns it sealed only.",
		Params:         []ParamSpec{anyKeyParam, dataKeySpecParam, dataKeyBytesParam, contextParam, dryRunParam},
		States:         cryptoStates,
		ResponseFields: blobFields,
		Errors:         slices.Concat(aliasOrKeyErrors, cryptoStateErrors, []string{protocol.CodeInvalidParameter, protocol.CodeUnsupportedOperation}, dryRunErrors),
	},
	{
		Name: protocol.ActionReEncrypt, DryRun: true, Handle: handleReEncrypt,
		Summary: "Opens a blob and seals the content under another key, without showing it.",
		Params: []ParamSpec{
			blobParam,
			{Name: "DestinationKeyId", Type: TypeKeyID, Required: true, Alias: true, Note: "key id, key ARN, alias or alias ARN"},
			contextSpec("SourceEncryptionContext"), contextSpec("DestinationEncryptionContext"),
			{Name: "SourceKeyId", Type: TypeKeyID, Alias: true, Note: "needed with an asymmetric source; with a blob it may be sent and must then be the key inside"},
			{Name: "SourceKeyVersionId", Note: "asymmetric source only"},
			{Name: "SourceEncryptionAlgorithm", Enum: encryptionSchemes, Note: "asymmetric source only"},
			dryRunParam,
		},
		States:         cryptoStates,
		ResponseFields: blobFields,
		Errors: slices.Concat(aliasOrKeyErrors, []string{protocol.CodeForbiddenKeyVersionNotFound}, cryptoStateErrors,
			[]string{protocol.CodeInvalidParameter, protocol.CodeInvalidParameterWrongRegion, protocol.CodeUnsupportedOperation}, dryRunErrors),
	},
}
