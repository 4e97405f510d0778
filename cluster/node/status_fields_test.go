package node_test

import (
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/protocol"
	"meridian/store/storetest/fields"
	"meridian/store/storetest/tier"
)

// meridian status and the alerts see only the problems that reach a node's status.
func TestStatusHasEveryReportOfTheServer(t *testing.T) {
	tier.Slow(t)
	clustertest.Simulate(t, func(t *testing.T) {
		want := fields.Filled[protocol.NodeStatus]()
		region := clustertest.New(t, clustertest.Options{Nodes: 1, Configure: func(_ int, c *node.Config) {
			c.Build = want.Build
			c.Endpoint = want.Endpoint
			c.RootKeys = func() []byte { return []byte("digest") }
			c.ComparedSettings = func() map[string]string { return want.Settings }
			c.Replication = func() *protocol.ReplicationStatus { return want.Replication }
			c.Pair = func() *protocol.PairStatus { return want.Pair }
			c.IssuerProblems = func() []protocol.IssuerProblem { return want.Issuers }
			c.CalledKeys = func() []protocol.CalledKey { return want.CalledKeys }
			c.NonceUsage = func() protocol.LimitUsage { return want.Nonces }
			c.Listeners = func() protocol.ListenerStatus { return want.Listeners }
			c.Files = func() protocol.FileStatus { return want.Files }
			c.AuditHistory = func() time.Duration { return want.AuditHistory }
		}})
		region.WaitReady()
		fields.WantAllSet(t, region.Node(0).Status(),
			// A node that leads without problems leaves these empty.
			"Phase", "LeaderError", "LastContact", "Sealed", "SealError", "APIError", "Obstacle", "Strays", "Fault",
			"AwaitingPromotion", "CannotLead", "Snapshot", "NearLimits", "Expiring", "UnsafeTrusts", "UnusableKeys",
			"Links", // It has no other members.
			// The node's parts fill in these.
			"Leading", "Disk", "Certificates", "Backups", "Keyring",
		)
	})
}
