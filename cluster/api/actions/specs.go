package actions

import "meridian/cluster/protocol"

// Parameter specs that several actions share.
var (
	AnyKeyParam = ParamSpec{
		Name: "KeyId", Type: TypeKeyID, Required: true, Alias: true, Note: "key id, key ARN, alias or alias ARN",
	}
	ContextParam = ContextSpec("EncryptionContext")
	DryRunParam  = ParamSpec{
		Name:    paramDryRun,
		Default: "false",
		Enum:    []string{"true", "false"},
		Note:    "run all checks without performing the action; always returns an error",
	}
	KeyVersionParam = ParamSpec{Name: "KeyVersionId", Type: TypeVersionID, Required: true, Note: "UUID"}
	KeyPolicyParam  = ParamSpec{Name: ParamPolicy, Type: TypeJSON, Max: 32768, Note: "key policy"}
)

// ContextSpec returns the spec of a parameter that holds an encryption context.
func ContextSpec(name string) ParamSpec {
	return ParamSpec{
		Name: name,
		Type: TypeContext,
		Max:  8192,
		Note: "JSON object of strings, or " + name + ".KEY=value parameters, or pairs as " + name + ".1.Key=KEY and " +
			name + ".1.Value=value",
	}
}

// Required returns a copy of p that is required.
func Required(p ParamSpec) ParamSpec {
	p.Required = true
	return p
}

// Error codes that several actions share.
var (
	AliasOrKeyErrors  = []string{protocol.CodeForbiddenKeyNotFound, protocol.CodeForbiddenAliasNotFound}
	CryptoStateErrors = []string{
		protocol.CodeRejectedDisabled, protocol.CodeRejectedPendingDeletion, protocol.CodeRejectedPendingImport,
	}
	DryRunErrors = []string{
		protocol.CodeDryRunOperationError, protocol.CodeValidationError, protocol.CodeAccessDeniedError,
	}
)

// Optional returns a copy of p that is not required.
func Optional(p ParamSpec) ParamSpec {
	p.Required = false
	return p
}
