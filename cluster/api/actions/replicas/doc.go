// Package replicas has the actions for multi-region keys: linking regions, adding and removing replicas, promotion,
// pairing, and the action with which regions synchronize. Package replicate does their work. The global changes (Scope=all) and
// the rotation of such keys belong to the ordinary actions in package key.
package replicas

import "meridian/cluster/api/actions"

// Actions returns the table entries of this package, for [actions.NewTable].
func Actions() []actions.Action {
	return []actions.Action{
		linkRegionAction,
		syncKeysAction,
		replicateKeyAction,
		removeKeyReplicaAction,
		updatePrimaryRegionAction,
		describeKeyReplicasAction,
		listReplicatedKeysAction,
		listRemainingCopiesAction,
		describePairAction,
		pairRegionAction,
		takeOverRegionAction,
		handOverRegionAction,
		rejoinRegionAction,
		unpairRegionAction,
		listPairContentsAction,
		checkPairContentsAction,
	}
}
