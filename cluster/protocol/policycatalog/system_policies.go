package policycatalog

import (
	"slices"
	"strings"
	"time"

	"meridian/store/storepb"
)

// The groups of actions in the system policies. They use no wildcards, so that a new action is never granted by
// accident.
var (
	kmsReadActions = quotedActions("kms:",
		`DescribeAccountKmsStatus DescribeKey DescribeKeyVersion GetKeyPolicy GetPublicKey ListAliases ListAliasesByKeyId
		ListKeyVersions ListKeys ListResourceTags ListTagResources`)
	kmsCryptoActions = quotedActions("kms:",
		`AsymmetricDecrypt AsymmetricEncrypt AsymmetricSign AsymmetricVerify Decrypt DescribeKey Encrypt GenerateDataKey
		GenerateDataKeyWithoutPlaintext GetPublicKey GetRandomPassword ListKeyVersions ReEncryptFrom ReEncryptTo
		DeriveSharedSecret GenerateDataKeyPair GenerateDataKeyPairWithoutPlaintext GenerateMac VerifyMac
		Encapsulate Decapsulate`)
	kmsManageActions = quotedActions("kms:",
		`CancelKeyDeletion CreateAlias CreateKey CreateKeyVersion DeleteAlias DeleteKeyMaterial DisableKey
		EnableKey ExportDataKey GenerateAndExportDataKey GetParametersForImport ImportKeyMaterial ScheduleKeyDeletion
		SetDeletionProtection SetKeyPolicy TagResource TagResources UntagResource UntagResources UpdateAlias
		UpdateKeyDescription UpdateRotationPolicy`)
	kmsAccountActions = quotedActions("kms:",
		`DescribeFeatureLevel GetTransportKey ListTrustedRegions OpenKmsService RecordReport`)
	ramReadActions = quotedActions("ram:",
		`GetAccessKeyLastUsed GetPolicy GetPolicyVersion GetUser ListAccessKeys ListEntitiesForPolicy ListGroupsForUser
		ListPolicies ListPoliciesForUser ListPolicyVersions ListTagResources ListUsers`)
	ramManageActions = quotedActions("ram:",
		`AttachPolicyToUser CheckPolicy CreateAccessKey CreatePolicy CreatePolicyVersion CreateUser DeleteAccessKey DeleteLoginProfile
		DeletePolicy DeletePolicyVersion DeleteUser DetachPolicyFromUser RestrictUser SetDefaultPolicyVersion UnbindMFADevice UpdateAccessKey
		UpdatePolicyDescription UpdateUser`)
	auditActions   = quotedActions("meridian:", `GetAuditCheckpoints SearchAuditTrail`)
	clusterActions = quotedActions("meridian:", `DescribeCluster DescribeKeyring DescribeStatus SaveBackup`)
	// regionReadActions show the state of the region. None of them writes or returns a backup.
	regionReadActions = slices.Concat(
		quotedActions("kms:", `DescribeFeatureLevel GetTransportKey ListTrustedRegions`),
		quotedActions("meridian:", `DescribeCluster DescribeKeyring DescribeStatus SearchAuditTrail`))
)

// SystemPolicies are the built-in policies, sorted by name. They must not be modified.
var SystemPolicies = []*storepb.NamedPolicy{
	newSystemPolicy("AdministratorAccess", "All actions except those reserved for root.",
		kmsReadActions, kmsCryptoActions, kmsManageActions, kmsAccountActions,
		ramReadActions, ramManageActions, auditActions, clusterActions),
	newSystemPolicy(cryptoAdminAccess,
		"Manage and use every key and alias, excluding region-wide actions.",
		kmsReadActions, kmsCryptoActions, kmsManageActions),
	newSystemPolicy("AliyunKMSCryptoUserAccess", "Use every key.", kmsCryptoActions),
	newSystemPolicy("AliyunKMSFullAccess", "Manage and use every key.",
		kmsReadActions, kmsCryptoActions, kmsManageActions, kmsAccountActions),
	newSystemPolicy("AliyunKMSReadOnlyAccess", "View every key.", kmsReadActions),
	newSystemPolicy(ramFullAccess, "Manage users, access keys and policies.", ramReadActions, ramManageActions),
	newSystemPolicy("AliyunRAMReadOnlyAccess", "View users and policies, and explain rejected requests.",
		ramReadActions),
	newSystemPolicy("MeridianAuditAccess", "Read the audit log and request signed checkpoints.", auditActions),
	newSystemPolicy(viewerAccess, "View the region, its keys, users, policies and audit log, as the console does.",
		kmsReadActions, ramReadActions, regionReadActions),
}

const (
	cryptoAdminAccess = "AliyunKMSCryptoAdminAccess"
	ramFullAccess     = "AliyunRAMFullAccess"
	viewerAccess      = "MeridianViewerAccess"
)

// IsLaterSystemPolicy reports whether a system policy was added after the first release that had users.
func IsLaterSystemPolicy(name string) bool {
	return name == cryptoAdminAccess || name == ramFullAccess || name == viewerAccess
}

// IsReservedPolicyName reports whether no custom policy can have the name. The names of later system policies are not
// reserved, because released builds let programs create custom policies under them.
func IsReservedPolicyName(name string) bool {
	return SystemPolicy(name) != nil && !IsLaterSystemPolicy(name)
}

// SystemPolicy returns the system policy with the given name, or nil. The result is shared and must not be modified.
func SystemPolicy(name string) *storepb.NamedPolicy {
	for _, p := range SystemPolicies {
		if p.Name == name {
			return p
		}
	}
	return nil
}

// quotedActions turns names that are separated by white space into JSON strings with a service prefix.
func quotedActions(prefix, names string) (actions []string) {
	for name := range strings.FieldsSeq(names) {
		actions = append(actions, `"`+prefix+name+`"`)
	}
	return actions
}

// newSystemPolicy returns a policy that allows the given groups of actions on all resources.
func newSystemPolicy(name, description string, groups ...[]string) *storepb.NamedPolicy {
	actions := slices.Compact(slices.Sorted(slices.Values(slices.Concat(groups...))))
	document := `{"Version":"1","Statement":[{"Effect":"Allow","Action":[` + strings.Join(actions, ",") +
		`],"Resource":"*"}]}`
	created := time.Date(2026, 12, 25, 0, 0, 0, 0, time.UTC).UnixMilli()
	return &storepb.NamedPolicy{
		Name: name, Description: description, CreatedMs: created, UpdatedMs: created, DefaultVersion: 1, LastVersion: 1,
		Versions: []*storepb.PolicyVersion{{Number: 1, Document: document, CreatedMs: created}},
	}
}
