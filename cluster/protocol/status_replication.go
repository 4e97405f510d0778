package protocol

import "time"

// ReplicationStatus is a node's report on multi-region keys. Ages are measured with that node's clock.
type ReplicationStatus struct {
	Linked     []string `json:"linked,omitempty"` // the regions to which this one has a link
	ExportKeys bool     `json:"export_keys"`      // the node's setting export.keys

	// Only the leader compares keys with other regions, so only the leader sets the following fields.
	HasReplicas bool                 `json:"has_replicas,omitempty"` // a key here is primary and has replicas
	Problems    []ReplicationProblem `json:"problems,omitempty"`     // sorted by region and kind
	Pending     int                  `json:"pending_versions,omitempty"`
	PendingAge  time.Duration        `json:"pending_age_ns,omitempty"` // of the oldest pending version
}

// ReplicationProblem counts the keys that have one kind of problem in one other region.
type ReplicationProblem struct {
	Region string         `json:"region"`
	Kind   ReplicaProblem `json:"kind"`
	Keys   int            `json:"keys"`
	Key    string         `json:"key"`    // the id of one of those keys
	Text   string         `json:"text"`   // describes the problem of that key
	Age    time.Duration  `json:"age_ns"` // how long this leader has known the oldest of these problems
}
