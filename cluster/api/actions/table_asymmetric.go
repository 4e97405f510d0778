package actions

import (
	"slices"

	"meridian/cluster/api/protocol"
)

// Parameters of the asymmetric actions.
var (
	encryptionSchemeParam = ParamSpec{Name: paramAlgorithm, Required: true, Enum: encryptionSchemes, Note: "must fit the key's spec"}
	signatureSchemeParam  = ParamSpec{Name: paramAlgorithm, Required: true, Enum: signatureSchemes, Note: "must fit the key's spec"}
	digestParam           = ParamSpec{
		Name: "Digest", Type: TypeBase64, Required: true, Min: digestBytes, Max: digestBytes,
		Note: "of the message, 32 bytes: SHA-256, or for SM2DSA SM3 over Z(A) and the message",
	}
	asymmetricErrors = slices.Concat(aliasOrKeyErrors, []string{protocol.CodeForbiddenKeyVersionNotFound}, cryptoStateErrors,
		[]string{protocol.CodeRejectedUnsupportedOperation, protocol.CodeInvalidParameter}, dryRunErrors)
)

var asymmetricActions = []Action{
	{
		Name: protocol.ActionAsymmetricEncrypt, DryRun: true, Handle: handleAsymmetricEncrypt,
		Summary: "Encrypts with the public half of a key version.",
		Params: []ParamSpec{
			anyKeyParam, versionParam, encryptionSchemeParam,
			{Name: "Plaintext", Type: TypeBase64, Required: true, Min: 1, Note: "how long it may be depends on key and algorithm"}, dryRunParam,
		},
		States:         cryptoStates,
		ResponseFields: slices.Concat(keyFields, []ResponseField{{"CiphertextBlob", "base64", "as RSA or SM2 make it, without a header"}}),
		Errors:         asymmetricErrors,
	},
	{
		Name: protocol.ActionAsymmetricDecrypt, DryRun: true, Handle: handleAsymmetricDecrypt,
		Summary: "Decrypts with the private half of a key version.",
		Params: []ParamSpec{
			anyKeyParam, versionParam, encryptionSchemeParam,
			{Name: paramBlob, Type: TypeBase64, Required: true, Note: "of RSA as long as the modulus; of SM2 at most 6144 bytes"}, dryRunParam,
		},
		States:         cryptoStates,
		ResponseFields: slices.Concat(keyFields, []ResponseField{{"Plaintext", "base64", ""}}),
		Errors:         asymmetricErrors,
	},
	{
		Name: protocol.ActionAsymmetricSign, DryRun: true, Handle: handleAsymmetricSign,
		Summary:        "Signs a digest with a key version.",
		Params:         []ParamSpec{anyKeyParam, versionParam, signatureSchemeParam, digestParam, dryRunParam},
		States:         cryptoStates,
		ResponseFields: slices.Concat(keyFields, []ResponseField{{"Value", "base64", "the signature: of RSA as long as the modulus, of curves in ASN.1 DER"}}),
		Errors:         asymmetricErrors,
	},
	{
		Name: protocol.ActionAsymmetricVerify, DryRun: true, Handle: handleAsymmetricVerify,
		Summary: "Checks a signature.",
		Params: []ParamSpec{
			anyKeyParam, versionParam, signatureSchemeParam, digestParam, {Name: "Value", Type: TypeBase64, Required: true, Note: "the signature"}, dryRunParam,
		},
		States:         cryptoStates,
		ResponseFields: slices.Concat(keyFields, []ResponseField{{"Value", "boolean", "whether the signature is right; a wrong one is no error"}}),
		Errors:         asymmetricErrors,
	},
	{
		Name: protocol.ActionGetPublicKey, DryRun: true, Handle: handleGetPublicKey,
		Summary:        "Returns the public half of a key version.",
		Params:         []ParamSpec{anyKeyParam, versionParam, dryRunParam},
		States:         cryptoStates,
		ResponseFields: slices.Concat(keyFields, []ResponseField{{"PublicKey", "string", "SubjectPublicKeyInfo, PEM"}}),
		Errors: slices.Concat(aliasOrKeyErrors, []string{protocol.CodeForbiddenKeyVersionNotFound}, cryptoStateErrors,
			[]string{protocol.CodeRejectedUnsupportedOperation}, dryRunErrors),
	},
}
