package ram

import "meridian/cluster/api/actions"

// Actions returns the table entries of this package, for [actions.NewTable].
func Actions() []actions.Action {
	return []actions.Action{
		createAccessKeyAction,
		updateAccessKeyAction,
		deleteAccessKeyAction,
		listAccessKeysAction,
		getAccessKeyLastUsedAction,
		attachPolicyToUserAction,
		detachPolicyFromUserAction,
		listPoliciesForUserAction,
		listEntitiesForPolicyAction,
		explainRefusalAction,
		describeKeyUseAction,
		listKeyUsersAction,
		createPolicyAction,
		createPolicyVersionAction,
		updatePolicyDescriptionAction,
		listRAMTagResourcesAction,
		setDefaultPolicyVersionAction,
		deletePolicyVersionAction,
		deletePolicyAction,
		getPolicyAction,
		getPolicyVersionAction,
		listPolicyVersionsAction,
		listPoliciesAction,
		checkPolicyAction,
		judgeKeyPolicyAction,
		createUserAction,
		updateUserAction,
		restrictUserAction,
		deleteUserAction,
		getUserAction,
		listGroupsForUserAction,
		deleteLoginProfileAction,
		unbindMFADeviceAction,
		listUsersAction,
		describeUsersAction,
		getCallerIdentityAction,
		exportUserAction,
		listDeletedTransfersAction,
		importUserAction,
	}
}
