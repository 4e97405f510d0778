package node

import (
	"time"

	"golang.org/x/mod/semver"

	"meridian/cluster/base/wait"
	"meridian/cluster/protocol"
	"meridian/store"
)

// olderBuildCheckInterval is the time between checks of the members' builds, and so between warnings.
const olderBuildCheckInterval = time.Minute

// warnOfOlderBuilds periodically logs each member whose build is too old to run beside this one, until the node closes.
func (n *Node) warnOfOlderBuilds() {
	ctx := n.life.Ctx
	for pause := time.Duration(0); wait.Sleep(ctx, pause, nil) == nil; pause = olderBuildCheckInterval {
		for _, m := range n.peers.Statuses(ctx, n.members.Others(n.cfg.NodeID)) {
			if m.Status != nil && isOlderBuild(m.Status) {
				n.log.Warn("a node's version is too old to run beside this one: "+protocol.UpgradeStep,
					"peer", m.ID, "version", m.Status.Build)
			}
		}
	}
}

// isOlderBuild reports whether a node runs a version before the last release. The first releases report no version.
func isOlderBuild(s *protocol.NodeStatus) bool {
	version := "v" + s.Build
	return s.BuildLevel < store.FloorLevel ||
		semver.IsValid(version) && semver.Compare(version, "v"+protocol.OldestMixedVersion) < 0
}
