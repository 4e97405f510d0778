package regionstatus

import (
	"fmt"

	"golang.org/x/mod/semver"

	"meridian/cluster/protocol"
	"meridian/store"
)

// AwaitsRaise reports whether a node supports a feature level that an operator may raise the region to. A region below
// store.FloorLevel needs no operator.
func (r *Status) AwaitsRaise() bool {
	return r.FeatureLevel >= store.FloorLevel && r.NewestLevel > r.FeatureLevel
}

// addOldBuilds names each member whose build is too old to run beside this one.
func (r *Status) addOldBuilds(members []*member) {
	for _, m := range members {
		if m.hasOldBuild() {
			r.addProblem("", fmt.Sprintf("%s runs a version before %s: %s",
				m.ID, protocol.OldestMixedVersion, protocol.UpgradeStep))
		}
	}
}

// addUnusableKeys names each member whose build lacks the spec of some keys. That does not change the region's state.
func (r *Status) addUnusableKeys(members []*member) {
	for _, m := range members {
		if m.Status != nil && m.Status.UnusableKeys > 0 {
			r.addProblem(runbookSettings, fmt.Sprintf("%s stores but cannot use %s, because its build lacks the key spec. "+
				"Run a default build there, or move to other key specs", m.ID, count(m.Status.UnusableKeys, "key", "keys")))
		}
	}
}

func (m *member) hasOldBuild() bool {
	if m.Status == nil {
		return false
	}
	if version := "v" + m.Status.Build; semver.IsValid(version) {
		return semver.Compare(version, "v"+protocol.OldestMixedVersion) < 0
	}
	return m.isActiveVoter() && m.Status.BuildLevel == 0 // 0.1.0 reports no build, and neither does a starting node
}
