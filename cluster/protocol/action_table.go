package protocol

// To add an action, follow the steps in cluster/api/actions/doc.go.

var kmsActions = []Action{
	{Name: ActionCreateKey, Kind: KindWrite, Permissions: []Permission{{"kms:CreateKey", ResourceKeys}}},
	{Name: ActionDescribeKey, Kind: KindRead, Permissions: []Permission{{"kms:DescribeKey", ResourceKey}}},
	{Name: ActionListKeys, Kind: KindRead, Permissions: []Permission{{"kms:ListKeys", ResourceKeys}}},
	{Name: ActionEnableKey, Kind: KindWrite, Permissions: []Permission{{"kms:EnableKey", ResourceKey}}},
	{Name: ActionDisableKey, Kind: KindWrite, Permissions: []Permission{{"kms:DisableKey", ResourceKey}}},
	{
		Name: ActionScheduleKeyDeletion, Kind: KindWrite,
		Permissions: []Permission{{"kms:ScheduleKeyDeletion", ResourceKey}},
	},
	{Name: ActionCancelKeyDeletion, Kind: KindWrite, Permissions: []Permission{{"kms:CancelKeyDeletion", ResourceKey}}},
	{
		Name: ActionUpdateKeyDescription, Kind: KindWrite,
		Permissions: []Permission{{"kms:UpdateKeyDescription", ResourceKey}},
	},
	{
		Name: ActionSetDeletionProtection, Kind: KindWrite,
		Permissions: []Permission{{"kms:SetDeletionProtection", ResourceKey}},
	},
	{
		Name: ActionUpdateRotationPolicy, Kind: KindWrite,
		Permissions: []Permission{{"kms:UpdateRotationPolicy", ResourceKey}},
	},
	{
		Name: ActionCreateAlias, Kind: KindWrite,
		Permissions: []Permission{{"kms:CreateAlias", ResourceKey}, {"kms:CreateAlias", ResourceAlias}},
	},
	{
		Name: ActionUpdateAlias, Kind: KindWrite,
		Permissions: []Permission{{"kms:UpdateAlias", ResourceKey}, {"kms:UpdateAlias", ResourceAlias}},
	},
	{
		Name: ActionDeleteAlias, Kind: KindWrite,
		Permissions: []Permission{{"kms:DeleteAlias", ResourceKey}, {"kms:DeleteAlias", ResourceAlias}},
	},
	{Name: ActionListAliases, Kind: KindRead, Permissions: []Permission{{"kms:ListAliases", ResourceAliases}}},
	{
		Name: ActionListAliasesByKeyId, Kind: KindRead,
		Permissions: []Permission{{"kms:ListAliasesByKeyId", ResourceKey}},
	},
	{Name: ActionCreateKeyVersion, Kind: KindWrite, Permissions: []Permission{{"kms:CreateKeyVersion", ResourceKey}}},
	{
		Name: ActionDescribeKeyVersion, Kind: KindRead,
		Permissions: []Permission{{"kms:DescribeKeyVersion", ResourceKey}},
	},
	{Name: ActionListKeyVersions, Kind: KindRead, Permissions: []Permission{{"kms:ListKeyVersions", ResourceKey}}},
	{Name: ActionEncrypt, Kind: KindCrypto, HasContext: true, Permissions: []Permission{{"kms:Encrypt", ResourceKey}}},
	{Name: ActionDecrypt, Kind: KindCrypto, HasContext: true, Permissions: []Permission{{"kms:Decrypt", ResourceKey}}},
	{
		Name: ActionGenerateDataKey, Kind: KindCrypto, HasContext: true,
		Permissions: []Permission{{"kms:GenerateDataKey", ResourceKey}},
	},
	{
		Name: ActionGenerateDataKeyWithoutPlaintext, Kind: KindCrypto, HasContext: true,
		Permissions: []Permission{{"kms:GenerateDataKeyWithoutPlaintext", ResourceKey}},
	},
	{
		Name: ActionReEncrypt, Kind: KindCrypto, HasContext: true,
		Permissions: []Permission{{"kms:ReEncryptFrom", ResourceKey}, {"kms:ReEncryptTo", ResourceKey}},
	},
	{
		Name: ActionBatchEncrypt, BatchOf: ActionEncrypt, Kind: KindCrypto, HasContext: true,
		Permissions: []Permission{{"kms:Encrypt", ResourceKey}},
	},
	{
		Name: ActionBatchDecrypt, BatchOf: ActionDecrypt, Kind: KindCrypto, HasContext: true,
		Permissions: []Permission{{"kms:Decrypt", ResourceKey}},
	},
	{
		Name: ActionBatchGenerateDataKey, BatchOf: ActionGenerateDataKey, Kind: KindCrypto, HasContext: true,
		Permissions: []Permission{{"kms:GenerateDataKey", ResourceKey}},
	},
	{
		Name: ActionBatchReEncrypt, BatchOf: ActionReEncrypt, Kind: KindCrypto, HasContext: true,
		Permissions: []Permission{{"kms:ReEncryptFrom", ResourceKey}, {"kms:ReEncryptTo", ResourceKey}},
	},
	{
		Name: ActionExportDataKey, Kind: KindCrypto, HasContext: true,
		Permissions: []Permission{{"kms:ExportDataKey", ResourceKey}},
	},
	{
		Name: ActionGenerateAndExportDataKey, Kind: KindCrypto, HasContext: true,
		Permissions: []Permission{{"kms:GenerateAndExportDataKey", ResourceKey}},
	},
	{
		Name: ActionAsymmetricEncrypt, Kind: KindCrypto,
		Permissions: []Permission{{"kms:AsymmetricEncrypt", ResourceKey}},
	},
	{
		Name: ActionAsymmetricDecrypt, Kind: KindCrypto,
		Permissions: []Permission{{"kms:AsymmetricDecrypt", ResourceKey}},
	},
	{Name: ActionAsymmetricSign, Kind: KindCrypto, Permissions: []Permission{{"kms:AsymmetricSign", ResourceKey}}},
	{Name: ActionAsymmetricVerify, Kind: KindCrypto, Permissions: []Permission{{"kms:AsymmetricVerify", ResourceKey}}},
	{Name: ActionGetPublicKey, Kind: KindRead, Permissions: []Permission{{"kms:GetPublicKey", ResourceKey}}},
	{
		Name: ActionGetParametersForImport, Kind: KindWrite,
		Permissions: []Permission{{"kms:GetParametersForImport", ResourceKey}},
	},
	{Name: ActionImportKeyMaterial, Kind: KindWrite, Permissions: []Permission{{"kms:ImportKeyMaterial", ResourceKey}}},
	{Name: ActionDeleteKeyMaterial, Kind: KindWrite, Permissions: []Permission{{"kms:DeleteKeyMaterial", ResourceKey}}},
	{Name: ActionTagResource, Kind: KindWrite, Permissions: []Permission{{"kms:TagResource", ResourceKey}}},
	{Name: ActionUntagResource, Kind: KindWrite, Permissions: []Permission{{"kms:UntagResource", ResourceKey}}},
	{Name: ActionListResourceTags, Kind: KindRead, Permissions: []Permission{{"kms:ListResourceTags", ResourceKey}}},
	{Name: ActionTagResources, Kind: KindWrite, Permissions: []Permission{{"kms:TagResources", ResourceKey}}},
	{Name: ActionUntagResources, Kind: KindWrite, Permissions: []Permission{{"kms:UntagResources", ResourceKey}}},
	{Name: ActionListTagResources, Kind: KindRead, Permissions: []Permission{{"kms:ListTagResources", ResourceKey}}},
	{Name: ActionGetKeyPolicy, Kind: KindRead, Permissions: []Permission{{"kms:GetKeyPolicy", ResourceKey}}},
	{Name: ActionSetKeyPolicy, Kind: KindWrite, Permissions: []Permission{{"kms:SetKeyPolicy", ResourceKey}}},
	{Name: ActionDescribeRegions, Kind: KindRead},
	{
		Name: ActionDescribeAccountKmsStatus, Kind: KindRead,
		Permissions: []Permission{{"kms:DescribeAccountKmsStatus", ResourceAll}},
	},
	{Name: ActionOpenKmsService, Kind: KindRead, Permissions: []Permission{{"kms:OpenKmsService", ResourceAll}}},
	{
		Name: ActionGetRandomPassword, Kind: KindCrypto,
		Permissions: []Permission{{"kms:GetRandomPassword", ResourceAll}},
	},
	// MeridianVersion has these two as well, with other response fields.
	{Name: ActionGenerateMac, Kind: KindCrypto, Permissions: []Permission{{"kms:GenerateMac", ResourceKey}}},
	{Name: ActionVerifyMac, Kind: KindCrypto, Permissions: []Permission{{"kms:VerifyMac", ResourceKey}}},
}

var ramActions = []Action{
	{Name: ActionCreateUser, Kind: KindWrite, Permissions: []Permission{{"ram:CreateUser", ResourceUsers}}},
	{Name: ActionGetUser, Kind: KindRead, Permissions: []Permission{{"ram:GetUser", ResourceUser}}},
	{Name: ActionUpdateUser, Kind: KindWrite, Permissions: []Permission{{"ram:UpdateUser", ResourceUser}}},
	{Name: ActionListUsers, Kind: KindRead, Permissions: []Permission{{"ram:ListUsers", ResourceUsers}}},
	{Name: ActionDeleteUser, Kind: KindWrite, Permissions: []Permission{{"ram:DeleteUser", ResourceUser}}},
	{Name: ActionListGroupsForUser, Kind: KindRead, Permissions: []Permission{{"ram:ListGroupsForUser", ResourceUser}}},
	{
		Name: ActionDeleteLoginProfile, Kind: KindRead,
		Permissions: []Permission{{"ram:DeleteLoginProfile", ResourceUser}},
	},
	{Name: ActionUnbindMFADevice, Kind: KindRead, Permissions: []Permission{{"ram:UnbindMFADevice", ResourceUser}}},
	{Name: ActionCreateAccessKey, Kind: KindWrite, Permissions: []Permission{{"ram:CreateAccessKey", ResourceUser}}},
	{Name: ActionListAccessKeys, Kind: KindRead, Permissions: []Permission{{"ram:ListAccessKeys", ResourceUser}}},
	{Name: ActionUpdateAccessKey, Kind: KindWrite, Permissions: []Permission{{"ram:UpdateAccessKey", ResourceUser}}},
	{Name: ActionDeleteAccessKey, Kind: KindWrite, Permissions: []Permission{{"ram:DeleteAccessKey", ResourceUser}}},
	{
		Name: ActionGetAccessKeyLastUsed, Kind: KindRead,
		Permissions: []Permission{{"ram:GetAccessKeyLastUsed", ResourceUser}},
	},
	{Name: ActionCreatePolicy, Kind: KindWrite, Permissions: []Permission{{"ram:CreatePolicy", ResourcePolicies}}},
	{Name: ActionGetPolicy, Kind: KindRead, Permissions: []Permission{{"ram:GetPolicy", ResourcePolicy}}},
	{Name: ActionListPolicies, Kind: KindRead, Permissions: []Permission{{"ram:ListPolicies", ResourcePolicies}}},
	{
		Name: ActionUpdatePolicyDescription, Kind: KindWrite,
		Permissions: []Permission{{"ram:UpdatePolicyDescription", ResourcePolicy}},
	},
	{
		Name: ActionListTagResources, Kind: KindRead,
		Permissions: []Permission{{"ram:ListTagResources", ResourcePolicies}},
	},
	{Name: ActionDeletePolicy, Kind: KindWrite, Permissions: []Permission{{"ram:DeletePolicy", ResourcePolicy}}},
	{
		Name: ActionCreatePolicyVersion, Kind: KindWrite,
		Permissions: []Permission{{"ram:CreatePolicyVersion", ResourcePolicy}},
	},
	{Name: ActionGetPolicyVersion, Kind: KindRead, Permissions: []Permission{{"ram:GetPolicyVersion", ResourcePolicy}}},
	{
		Name: ActionListPolicyVersions, Kind: KindRead,
		Permissions: []Permission{{"ram:ListPolicyVersions", ResourcePolicy}},
	},
	{
		Name: ActionSetDefaultPolicyVersion, Kind: KindWrite,
		Permissions: []Permission{{"ram:SetDefaultPolicyVersion", ResourcePolicy}},
	},
	{
		Name: ActionDeletePolicyVersion, Kind: KindWrite,
		Permissions: []Permission{{"ram:DeletePolicyVersion", ResourcePolicy}},
	},
	{
		Name: ActionAttachPolicyToUser, Kind: KindWrite,
		Permissions: []Permission{{"ram:AttachPolicyToUser", ResourceUser}, {"ram:AttachPolicyToUser", ResourcePolicy}},
	},
	{
		Name: ActionDetachPolicyFromUser, Kind: KindWrite,
		Permissions: []Permission{
			{"ram:DetachPolicyFromUser", ResourceUser},
			{"ram:DetachPolicyFromUser", ResourcePolicy},
		},
	},
	{
		Name: ActionListPoliciesForUser, Kind: KindRead,
		Permissions: []Permission{{"ram:ListPoliciesForUser", ResourceUser}},
	},
	{
		Name: ActionListEntitiesForPolicy, Kind: KindRead,
		Permissions: []Permission{{"ram:ListEntitiesForPolicy", ResourcePolicy}},
	},
}

var stsActions = []Action{
	{Name: ActionGetCallerIdentity, Kind: KindRead},
	{Name: ActionAssumeRoleWithOIDC, Kind: KindRead}, // the only action whose requests are not signed
}

var meridianActions = []Action{
	{Name: ActionLinkRegion, Kind: KindWrite, Permissions: []Permission{{"meridian:LinkRegion", ResourceRegion}}},
	{Name: ActionSyncKeys, Kind: KindWrite, Permissions: []Permission{{"meridian:SyncKeys", ResourceRegion}}},
	{Name: ActionDescribePair, Kind: KindRead, Permissions: []Permission{{"meridian:DescribeStatus", ResourceAll}}},
	{Name: ActionPairRegion, Kind: KindWrite, Permissions: []Permission{{"meridian:PairRegion", ResourceRegion}}},
	{Name: ActionTakeOverRegion, Kind: KindWrite, Permissions: []Permission{{"meridian:TakeOverRegion", ResourceRegion}}},
	{Name: ActionHandOverRegion, Kind: KindWrite, Permissions: []Permission{{"meridian:HandOverRegion", ResourceRegion}}},
	{Name: ActionRejoinRegion, Kind: KindWrite, Permissions: []Permission{{"meridian:RejoinRegion", ResourceRegion}}},
	{Name: ActionUnpairRegion, Kind: KindWrite, Permissions: []Permission{{"meridian:UnpairRegion", ResourceRegion}}},
	{Name: ActionListPairContents, Kind: KindRead, Permissions: []Permission{{"meridian:ListPairContents", ResourceRegion}}},
	{Name: ActionCheckPairContents, Kind: KindRead, Permissions: []Permission{{"meridian:CheckPairContents", ResourceRegion}}},
	{Name: ActionReplicateKey, Kind: KindWrite, Permissions: []Permission{{PermissionReplicateKey, ResourceKey}}},
	{Name: ActionRemoveKeyReplica, Kind: KindWrite, Permissions: []Permission{{PermissionReplicateKey, ResourceKey}}},
	{Name: ActionUpdatePrimaryRegion, Kind: KindWrite, Permissions: []Permission{{PermissionReplicateKey, ResourceKey}}},
	{Name: ActionDescribeKeyReplicas, Kind: KindRead, Permissions: []Permission{{"kms:DescribeKey", ResourceKey}}},
	{Name: ActionListRemainingCopies, Kind: KindRead, Permissions: []Permission{{"kms:ListKeys", ResourceKeys}}},
	{Name: ActionListReplicatedKeys, Kind: KindRead, Permissions: []Permission{{"kms:ListKeys", ResourceKeys}}},
	{Name: ActionGetTransportKey, Kind: KindRead, Permissions: []Permission{{"kms:GetTransportKey", ResourceAll}}},
	{
		Name: ActionRotateTransportKey, Kind: KindWrite,
		Permissions: []Permission{{"meridian:RotateTransportKey", ResourceRegion}},
	},
	{
		Name: ActionExportDataKeys, Kind: KindCrypto, HasContext: true,
		Permissions: []Permission{{"kms:ExportDataKey", ResourceKey}},
	},
	{
		Name: ActionImportDataKeys, Kind: KindCrypto, HasContext: true,
		Permissions: []Permission{{"kms:Encrypt", ResourceKey}},
	},
	{
		Name: ActionTagDataKeys, Kind: KindCrypto, HasContext: true,
		Permissions: []Permission{{"kms:Decrypt", ResourceKey}},
	},
	{
		Name: ActionDescribeKeys, Kind: KindRead,
		Permissions: []Permission{{"kms:ListKeys", ResourceKeys}, {"kms:DescribeKey", ResourceKey}},
	},
	{Name: ActionSearchKeys, Kind: KindRead, Permissions: []Permission{{"kms:ListKeys", ResourceKeys}}},
	{Name: ActionScanKeys, Kind: KindRead, Permissions: []Permission{{"kms:ListKeys", ResourceKeys}}},
	{
		Name: ActionDescribeFeatureLevel, Kind: KindRead,
		Permissions: []Permission{{"kms:DescribeFeatureLevel", ResourceAll}},
	},
	{
		Name: ActionRaiseFeatureLevel, Kind: KindWrite,
		Permissions: []Permission{{"meridian:RaiseFeatureLevel", ResourceRegion}},
	},
	{Name: ActionTrustRegion, Kind: KindWrite, Permissions: []Permission{{"meridian:TrustRegion", ResourceRegion}}},
	{Name: ActionUntrustRegion, Kind: KindWrite, Permissions: []Permission{{"meridian:UntrustRegion", ResourceRegion}}},
	{
		Name: ActionListTrustedRegions, Kind: KindRead,
		Permissions: []Permission{{"kms:ListTrustedRegions", ResourceAll}},
	},
	{Name: ActionDescribeCluster, Kind: KindRead, Permissions: []Permission{{"meridian:DescribeCluster", ResourceAll}}},
	{Name: ActionDescribeStatus, Kind: KindRead, Permissions: []Permission{{"meridian:DescribeStatus", ResourceAll}}},
	{Name: ActionSaveBackup, Kind: KindRead, Permissions: []Permission{{"meridian:SaveBackup", ResourceAll}}},
	{
		Name: ActionCreateJoinToken, Kind: KindWrite,
		Permissions: []Permission{{"meridian:CreateJoinToken", ResourceRegion}},
	},
	{Name: ActionSetJoinSecret, Kind: KindWrite, Permissions: []Permission{{"meridian:SetJoinSecret", ResourceRegion}}},
	{
		Name: ActionRevokeJoinSecret, Kind: KindWrite,
		Permissions: []Permission{{"meridian:RevokeJoinSecret", ResourceRegion}},
	},
	{Name: ActionSetNodeRole, Kind: KindWrite, Permissions: []Permission{{"meridian:SetNodeRole", ResourceRegion}}},
	{Name: ActionRevokeNode, Kind: KindWrite, Permissions: []Permission{{"meridian:RevokeNode", ResourceRegion}}},
	{
		Name: ActionTransferLeadership, Kind: KindWrite,
		Permissions: []Permission{{"meridian:TransferLeadership", ResourceRegion}},
	},
	{
		Name: ActionRenewCertificates, Kind: KindWrite,
		Permissions: []Permission{{"meridian:RenewCertificates", ResourceRegion}},
	},
	{
		Name: ActionImportAuthority, Kind: KindWrite,
		Permissions: []Permission{{"meridian:ImportAuthority", ResourceRegion}},
	},
	{Name: ActionDescribeKeyring, Kind: KindRead, Permissions: []Permission{{"meridian:DescribeKeyring", ResourceAll}}},
	{Name: ActionRotateKeyring, Kind: KindWrite, Permissions: []Permission{{"meridian:RotateKeyring", ResourceRegion}}},
	{Name: ActionAddKeyHolder, Kind: KindWrite, Permissions: []Permission{{"meridian:AddKeyHolder", ResourceRegion}}},
	{
		Name: ActionRemoveKeyHolder, Kind: KindWrite,
		Permissions: []Permission{{"meridian:RemoveKeyHolder", ResourceRegion}},
	},
	{
		Name: ActionListDeletedKeys, Kind: KindRead,
		Permissions: []Permission{{"meridian:ListDeletedKeys", ResourceRegion}},
	},
	{Name: ActionUndeleteKey, Kind: KindWrite, Permissions: []Permission{{"meridian:UndeleteKey", ResourceRegion}}},
	{Name: ActionKeepKeyDisabled, Kind: KindWrite, Permissions: []Permission{{"kms:CancelKeyDeletion", ResourceKey}}},
	{Name: ActionRestrictUser, Kind: KindWrite, Permissions: []Permission{{"ram:RestrictUser", ResourceUser}}},
	{Name: ActionExplainRefusal, Kind: KindRead, Permissions: []Permission{{"ram:GetPolicy", ResourcePolicies}}},
	{Name: ActionListDeletedTransfers, Kind: KindRead, Permissions: []Permission{{"meridian:ExportUser", ResourceRegion}}},
	{Name: ActionExportUser, Kind: KindWrite, Permissions: []Permission{{"meridian:ExportUser", ResourceRegion}}},
	{
		Name: ActionImportUser, Kind: KindWrite, HasContext: true,
		Permissions: []Permission{{"meridian:ImportUser", ResourceRegion}},
	},
	{Name: ActionCheckPolicy, Kind: KindRead, Permissions: []Permission{{"ram:CheckPolicy", ResourcePolicies}}},
	{
		Name: ActionJudgeKeyPolicy, Kind: KindWrite,
		Permissions: []Permission{{"meridian:JudgeKeyPolicy", ResourceRegion}},
	},
	{Name: ActionDescribeKeyUse, Kind: KindRead, Permissions: []Permission{{"kms:DescribeKey", ResourceKey}}},
	{
		Name: ActionListKeyUsers, Kind: KindRead,
		Permissions: []Permission{
			{"kms:GetKeyPolicy", ResourceKey}, {"kms:ListResourceTags", ResourceKey},
			{"ram:ListUsers", ResourceUsers}, {"ram:GetPolicy", ResourcePolicies},
		},
	},
	{Name: ActionDescribeUsers, Kind: KindRead, Permissions: []Permission{{"ram:ListUsers", ResourceUsers}}},
	{
		Name: ActionSearchAuditTrail, Kind: KindRead, HasContext: true,
		Permissions: []Permission{{"meridian:SearchAuditTrail", ResourceAll}},
	},
	{
		Name: ActionGetAuditCheckpoints, Kind: KindRead,
		Permissions: []Permission{{"meridian:GetAuditCheckpoints", ResourceAll}},
	},
	{Name: ActionCreateIssuer, Kind: KindWrite, Permissions: []Permission{{"meridian:CreateIssuer", ResourceRegion}}},
	{Name: ActionUpdateIssuer, Kind: KindWrite, Permissions: []Permission{{"meridian:UpdateIssuer", ResourceRegion}}},
	{Name: ActionDeleteIssuer, Kind: KindWrite, Permissions: []Permission{{"meridian:DeleteIssuer", ResourceRegion}}},
	{Name: ActionListIssuers, Kind: KindRead, Permissions: []Permission{{"ram:ListUsers", ResourceUsers}}},
	{
		// The second permission keeps a user that may only rotate its access keys from adding a trust.
		Name: ActionAddUserTrust, Kind: KindWrite,
		Permissions: []Permission{{"ram:CreateAccessKey", ResourceUser}, {"ram:UpdateUser", ResourceUser}},
	},
	{Name: ActionRemoveUserTrust, Kind: KindWrite, Permissions: []Permission{{"ram:DeleteAccessKey", ResourceUser}}},
	{Name: ActionListUserTrusts, Kind: KindRead, Permissions: []Permission{{"ram:ListAccessKeys", ResourceUser}}},
	{Name: ActionEndUserSessions, Kind: KindWrite, Permissions: []Permission{{"ram:UpdateAccessKey", ResourceUser}}},
	{Name: ActionSetUserGrant, Kind: KindWrite, Permissions: []Permission{{"meridian:SetUserGrant", ResourceRegion}}},
	// A lock-out only revokes, so a caller who may end the sessions of all users may make one.
	{Name: ActionLockOutPeople, Kind: KindWrite, Permissions: []Permission{{"ram:UpdateAccessKey", ResourceUsers}}},
	{Name: ActionUnlockPeople, Kind: KindWrite, Permissions: []Permission{{"meridian:UnlockPeople", ResourceRegion}}},
	{Name: ActionListLockOuts, Kind: KindRead, Permissions: []Permission{{"ram:ListUsers", ResourceUsers}}},
	{Name: ActionListCreatedCredentials, Kind: KindRead, Permissions: []Permission{{"ram:ListAccessKeys", ResourceUsers}}},
	// It shares an existing permission, so that policies which cover random values cover this action too.
	{Name: ActionGenerateRandom, Kind: KindCrypto, Permissions: []Permission{{"kms:GetRandomPassword", ResourceAll}}},
	{Name: ActionGenerateMac, Kind: KindCrypto, Permissions: []Permission{{"kms:GenerateMac", ResourceKey}}},
	{Name: ActionVerifyMac, Kind: KindCrypto, Permissions: []Permission{{"kms:VerifyMac", ResourceKey}}},
	{Name: ActionDeriveSharedSecret, Kind: KindCrypto, Permissions: []Permission{{"kms:DeriveSharedSecret", ResourceKey}}},
	{Name: ActionEncapsulate, Kind: KindCrypto, Permissions: []Permission{{"kms:Encapsulate", ResourceKey}}},
	{Name: ActionDecapsulate, Kind: KindCrypto, Permissions: []Permission{{"kms:Decapsulate", ResourceKey}}},
	{
		Name: ActionGenerateDataKeyPair, Kind: KindCrypto, HasContext: true,
		Permissions: []Permission{{"kms:GenerateDataKeyPair", ResourceKey}},
	},
	{
		Name: ActionGenerateDataKeyPairWithoutPlaintext, Kind: KindCrypto, HasContext: true,
		Permissions: []Permission{{"kms:GenerateDataKeyPairWithoutPlaintext", ResourceKey}},
	},
	{Name: ActionRecordReport, Kind: KindWrite, Permissions: []Permission{{"kms:RecordReport", ResourceAll}}},
	{Name: ActionCheckPermissions, Kind: KindRead}, // it evaluates the permissions of another action
}
