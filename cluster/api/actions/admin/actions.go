package admin

import "meridian/cluster/api/actions"

// Actions returns the table entries of this package, for [actions.NewTable].
func Actions() []actions.Action {
	return []actions.Action{
		describeAccountKmsStatusAction,
		openKmsServiceAction,
		searchAuditTrailAction,
		getAuditCheckpointsAction,
		recordReportAction,
		saveBackupAction,
		describeClusterAction,
		describeStatusAction,
		createJoinTokenAction,
		setJoinSecretAction,
		revokeJoinSecretAction,
		setNodeRoleAction,
		revokeNodeAction,
		transferLeadershipAction,
		renewCertificatesAction,
		importAuthorityAction,
		describeKeyringAction,
		rotateKeyringAction,
		addKeyHolderAction,
		removeKeyHolderAction,
		describeFeatureLevelAction,
		raiseFeatureLevelAction,
		describeRegionsAction,
		trustRegionAction,
		untrustRegionAction,
		listTrustedRegionsAction,
		getTransportKeyAction,
		rotateTransportKeyAction,
	}
}
