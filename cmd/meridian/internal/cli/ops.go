package cli

import (
	"time"

	"meridian/cluster/api/protocol"
)

// OpsElsewhere tells a client that has the wrong port.
const OpsElsewhere = "This is the health listener of a Meridian node (listen.ops): /healthz, /readyz, /status, /metrics. The API is on listen.api."

// OpsStatus is the answer of /status.
type OpsStatus struct {
	Version  string                  `json:"version"`
	Ready    bool                    `json:"ready"`
	NotReady string                  `json:"not_ready,omitempty"` // why
	Status   *protocol.NodeStatus    `json:"status,omitempty"`    // until the node is open: who it is and what it waits for
	Members  []protocol.MemberStatus `json:"members"`             // what each member answers about itself
	Error    string                  `json:"error,omitempty"`     // why members are missing
	Root     *RootUse                `json:"root_access_key,omitempty"`
}

// RootUse is what the members of a region remember of the root's access key.
type RootUse struct {
	LastUsed    time.Time `json:"last_used,omitzero"`
	KnownSince  time.Time `json:"known_since,omitzero"`   // an earlier use may be forgotten
	SilentNodes []string  `json:"silent_nodes,omitempty"` // they may know of a later one
}

// WithoutQuorum is what a region without a majority does, in the times that a
// node tells; zero where it tells none.
func WithoutQuorum(lease, hold time.Duration) string {
	reads := ""
	writes := "held"
	if lease > 0 {
		reads = ", " + lease.String() + " at most,"
	}
	if hold > 0 {
		writes += " up to " + hold.String()
	}
	return "nodes answer reads until their leases end" + reads + " and then refuse; writes are " + writes + " (raft.hold) and then refused"
}
