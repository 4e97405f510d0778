package access

import (
	"slices"
	"strings"
	"sync"
	"time"

	"meridian/store"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// System policies name each action, so that none gets into them unseen.
var (
	reading = prefixed("kms:", `DescribeAccountKmsStatus DescribeKey DescribeKeyVersion GetKeyPolicy GetPublicKey ListAliases ListAliasesByKeyId
		ListKeyVersions ListKeys ListResourceTags ListTagResources`)
	using = prefixed("kms:", `AsymmetricDecrypt AsymmetricEncrypt AsymmetricSign AsymmetricVerify Decrypt DescribeKey Encrypt GenerateDataKey
		GenerateDataKeyWithoutPlaintext GetPublicKey GetRandomPassword ListKeyVersions ReEncryptFrom ReEncryptTo`)
	managing = prefixed("kms:", `CancelKeyDeletion CreateAlias CreateKey CreateKeyVersion DeleteAlias DeleteKeyMaterial DisableKey
		EnableKey ExportDataKey GenerateAndExportDataKey GetParametersForImport ImportKeyMaterial ScheduleKeyDeletion
		SetDeletionProtection SetKeyPolicy TagResource TagResources UntagResource UntagResources UpdateAlias
		UpdateKeyDescription UpdateRotationPolicy`)
	onAccount  = prefixed("kms:", `DescribeFeatureLevel GetTransportKey ListTrustedRegions OpenKmsService RecordReport`)
	readingRAM = prefixed("ram:", `GetAccessKeyLastUsed GetPolicy GetPolicyVersion GetUser ListAccessKeys ListEntitiesForPolicy ListGroupsForUser
		ListPolicies ListPoliciesForUser ListPolicyVersions ListTagResources ListUsers`)
	managingRAM = prefixed("ram:", `AttachPolicyToUser CheckPolicy CreateAccessKey CreatePolicy CreatePolicyVersion CreateUser DeleteAccessKey DeleteLoginProfile
		DeletePolicy DeletePolicyVersion DeleteUser DetachPolicyFromUser RestrictUser SetDefaultPolicyVersion UnbindMFADevice UpdateAccessKey
		UpdatePolicyDescription UpdateUser`)
	auditing  = prefixed("meridian:", `GetAuditCheckpoints SearchAuditTrail`)
	operating = prefixed("meridian:", `DescribeCluster SaveBackup`)
)

// SystemPolicies are in the order of their names, and never modified.
var SystemPolicies = []*storepb.NamedPolicy{
	system("AdministratorAccess", "Everything that is not for the root alone.", reading, using, managing, onAccount, readingRAM, managingRAM, auditing, operating),
	system(cryptoAdminAccess, "Manage and use every key and alias, without the actions on the region as a whole.", reading, using, managing),
	system("AliyunKMSCryptoUserAccess", "Use every key.", using),
	system("AliyunKMSFullAccess", "Manage and use every key.", reading, using, managing, onAccount),
	system("AliyunKMSReadOnlyAccess", "Look at every key.", reading),
	system(ramFullAccess, "Manage users, access keys and policies.", readingRAM, managingRAM),
	system("AliyunRAMReadOnlyAccess", "Look at users and policies, and have refusals explained.", readingRAM),
	system("MeridianAuditAccess", "Read the audit trail, and have it signed.", auditing),
}

const (
	cryptoAdminAccess = "AliyunKMSCryptoAdminAccess"
	ramFullAccess     = "AliyunRAMFullAccess"
)

// SystemPolicyLevel returns the feature level that a region needs before it attaches a system policy.
func SystemPolicyLevel(name string) uint32 {
	if name == cryptoAdminAccess || name == ramFullAccess {
		return store.PolicyLevel
	}
	return store.AccessLevel
}

// IsReservedPolicyName reports whether no custom policy can have the name. The names of later system policies are not
// reserved, because released builds let programs create custom policies under them.
func IsReservedPolicyName(name string) bool {
	return SystemPolicy(name) != nil && SystemPolicyLevel(name) == store.AccessLevel
}

// compiledSystem spares each identity its own, which it would need anew after any change to any user.
var compiledSystem = func() map[string]func() (*policy.Policy, error) {
	all := map[string]func() (*policy.Policy, error){}
	for _, p := range SystemPolicies {
		all[p.Name] = sync.OnceValues(func() (*policy.Policy, error) { return policy.Parse(p.Name, p.Default().Document) })
	}
	return all
}()

// SystemPolicy returns the one of a name, or nil.
func SystemPolicy(name string) *storepb.NamedPolicy {
	for _, p := range SystemPolicies {
		if p.Name == name {
			return p
		}
	}
	return nil
}

func prefixed(prefix, names string) (actions []string) {
	for name := range strings.FieldsSeq(names) {
		actions = append(actions, `"`+prefix+name+`"`)
	}
	return actions
}

func system(name, description string, groups ...[]string) *storepb.NamedPolicy {
	actions := slices.Compact(slices.Sorted(slices.Values(slices.Concat(groups...))))
	document := `{"Version":"1","Statement":[{"Effect":"Allow","Action":[` + strings.Join(actions, ",") + `],"Resource":"*"}]}`
	made := time.Date(2026, 12, 25, 0, 0, 0, 0, time.UTC).UnixMilli()
	return &storepb.NamedPolicy{
		Name: name, Description: description, CreatedMs: made, UpdatedMs: made, DefaultVersion: 1, LastVersion: 1,
		Versions: []*storepb.PolicyVersion{{Number: 1, Document: document, CreatedMs: made}},
	}
}
