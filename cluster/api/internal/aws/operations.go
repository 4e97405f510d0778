package aws

import (
	"maps"
	"slices"
	"strings"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
)

// operation describes an operation of the AWS API.
type operation struct {
	version, action string // the action that serves it, unless translate selects another
	// translate takes the operation's fields from the input, and sets the action's parameters.
	translate func(x *Exchange)
	// respond writes the operation's fields, given those of the action's response. It is nil if there are none.
	respond func(x *Exchange, native object, out *wire.Response)
}

func own(action string, translate func(*Exchange), respond func(*Exchange, object, *wire.Response)) *operation {
	return &operation{protocol.MeridianVersion, action, translate, respond}
}

func kms(action string, translate func(*Exchange), respond func(*Exchange, object, *wire.Response)) *operation {
	return &operation{protocol.KMSVersion, action, translate, respond}
}

// operations holds the operations of KMS, by name.
var operations = map[string]*operation{
	"Encrypt":         kms(protocol.ActionEncrypt, translateEncrypt, respondEncrypt),
	"Decrypt":         kms(protocol.ActionDecrypt, translateDecrypt, respondDecrypt),
	"ReEncrypt":       kms(protocol.ActionReEncrypt, translateReEncrypt, respondReEncrypt),
	"GenerateDataKey": kms(protocol.ActionGenerateDataKey, translateDataKey, respondDataKey),
	"GenerateDataKeyWithoutPlaintext": kms(
		protocol.ActionGenerateDataKeyWithoutPlaintext, translateDataKey, respondDataKey),
	"GenerateDataKeyPair": own(protocol.ActionGenerateDataKeyPair, translateDataKeyPair, respondDataKeyPair),
	"GenerateDataKeyPairWithoutPlaintext": own(
		protocol.ActionGenerateDataKeyPairWithoutPlaintext, translateDataKeyPair, respondDataKeyPair),
	"GenerateRandom": own(protocol.ActionGenerateRandom, translateRandom, respondRandom),

	"GenerateMac":        own(protocol.ActionGenerateMac, translateGenerateMAC, respondGenerateMAC),
	"VerifyMac":          own(protocol.ActionVerifyMac, translateVerifyMAC, respondVerifyMAC),
	"DeriveSharedSecret": own(protocol.ActionDeriveSharedSecret, translateSharedSecret, respondSharedSecret),
	"Encapsulate":        own(protocol.ActionEncapsulate, translateEncapsulate, respondEncapsulate),
	"Decapsulate":        own(protocol.ActionDecapsulate, translateDecapsulate, respondDecapsulate),

	"GetPublicKey": kms(protocol.ActionGetPublicKey, translatePublicKey, respondPublicKey),
	"Sign":         kms(protocol.ActionAsymmetricSign, translateSign, respondSign),
	"Verify":       kms(protocol.ActionAsymmetricVerify, translateVerify, respondVerify),

	"CreateKey":            kms(protocol.ActionCreateKey, translateCreateKey, respondKeyMetadata),
	"DescribeKey":          kms(protocol.ActionDescribeKey, translateDescribeKey, respondKeyMetadata),
	"GetKeyLastUsage":      own(protocol.ActionDescribeKeyUse, translateKeyOnly, respondLastUsage),
	"EnableKey":            kms(protocol.ActionEnableKey, translateKeyOnly, nil),
	"DisableKey":           kms(protocol.ActionDisableKey, translateKeyOnly, nil),
	"ScheduleKeyDeletion":  kms(protocol.ActionScheduleKeyDeletion, translateDeletion, respondDeletion),
	"CancelKeyDeletion":    own(protocol.ActionKeepKeyDisabled, translateKeyOnly, respondKeyID),
	"UpdateKeyDescription": kms(protocol.ActionUpdateKeyDescription, translateDescription, nil),
	"EnableKeyRotation":    kms(protocol.ActionUpdateRotationPolicy, translateEnableRotation, nil),
	"DisableKeyRotation":   kms(protocol.ActionUpdateRotationPolicy, translateDisableRotation, nil),
	"GetKeyRotationStatus": kms(protocol.ActionDescribeKey, translateKeyOrAlias, respondRotationStatus),
	"RotateKeyOnDemand":    kms(protocol.ActionCreateKeyVersion, translateKeyOrAlias, respondKeyID),
	"ListKeyRotations":     kms(protocol.ActionListKeyVersions, translateListRotations, respondListRotations),
	"TagResource":          kms(protocol.ActionTagResource, translateTag, nil),
	"UntagResource":        kms(protocol.ActionUntagResource, translateUntag, nil),

	"GetParametersForImport":    kms(protocol.ActionGetParametersForImport, translateImportToken, respondImportToken),
	"ImportKeyMaterial":         kms(protocol.ActionImportKeyMaterial, translateImport, respondImportedMaterial),
	"DeleteImportedKeyMaterial": kms(protocol.ActionDeleteKeyMaterial, translateKeyOnly, respondImportedMaterial),

	"GetKeyPolicy":    kms(protocol.ActionGetKeyPolicy, translateGetKeyPolicy, respondGetKeyPolicy),
	"PutKeyPolicy":    kms(protocol.ActionSetKeyPolicy, translatePutKeyPolicy, nil),
	"ListKeyPolicies": kms(protocol.ActionDescribeKey, translateSinglePage, respondListKeyPolicies),
	"ListGrants":      kms(protocol.ActionDescribeKey, translateListGrants, respondListGrants),

	"CreateAlias": kms(protocol.ActionCreateAlias, translateCreateAlias, nil),
	"UpdateAlias": kms(protocol.ActionUpdateAlias, translateUpdateAlias, nil),
	"DeleteAlias": kms(protocol.ActionDeleteAlias, translateAliasName, nil),

	"ListKeys":         kms(protocol.ActionListKeys, translateListKeys, respondListKeys),
	"ListAliases":      kms(protocol.ActionListAliases, translateListAliases, respondListAliases),
	"ListResourceTags": kms(protocol.ActionListResourceTags, translateListTags, respondListTags),
}

// Operations returns the sorted names of the KMS operations that are served.
func Operations() []string { return slices.Sorted(maps.Keys(operations)) }

// The reasons for which groups of operations and fields are not supported.
const (
	reasonGrants    = "Meridian has no grants; allow the action with meridian policy attach or a key policy"
	reasonReplicas  = "replicate keys with meridian key replica add; this API can then use them"
	reasonMaterials = "an imported key has only one material, and cannot be rotated"
	reasonKeyStores = "Meridian has no custom key stores"
)

// unsupportedOperations lists the other operations of AWS KMS, by the reason for which they are rejected.
var unsupportedOperations = map[string]string{
	reasonGrants:   "CreateGrant ListRetirableGrants RetireGrant RevokeGrant",
	reasonReplicas: "ReplicateKey UpdatePrimaryRegion",
	reasonKeyStores: "ConnectCustomKeyStore CreateCustomKeyStore DeleteCustomKeyStore DescribeCustomKeyStores " +
		"DisconnectCustomKeyStore UpdateCustomKeyStore",
}

// errUnknownOperation rejects a request whose operation is not served.
func (x *Exchange) errUnknownOperation() *wire.Error {
	failure := wire.NewError(protocol.CodeInvalidActionNotFound)
	if x.isSTS {
		failure.Message = "Of STS version " + protocol.AWSSTSVersion + ", only GetCallerIdentity without parameters " +
			"and AssumeRoleWithWebIdentity without a signature are supported."
		return failure
	}
	target := wire.Header(x.request.HTTP, headerTarget)
	name, isKMS := strings.CutPrefix(target, targetPrefix)
	for reason, names := range unsupportedOperations {
		if isKMS && slices.Contains(strings.Fields(names), name) {
			return errUnsupported(name, reason)
		}
	}
	failure.Message = "There is no operation " + wire.Truncate(target) + "."
	return failure
}
