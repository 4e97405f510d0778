package cli

import (
	"time"
)

// NoQuorumText describes how a region behaves without a quorum. lease and hold come from a node's status, and are zero
// if they are not known.
func NoQuorumText(lease, hold time.Duration) string {
	reads := ""
	writes := "held"
	if lease > 0 {
		reads = ", " + lease.String() + " at most,"
	}
	if hold > 0 {
		writes += " up to " + hold.String()
	}
	return "nodes serve reads until their leases expire" + reads + " and then reject them; " +
		"writes are " + writes + " (raft.hold) and then rejected"
}
