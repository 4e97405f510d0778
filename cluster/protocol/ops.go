package protocol

import "time"

// OpsNotFoundText is the ops listener's response to an unknown path. It helps a client that has the wrong port.
const OpsNotFoundText = "This is the health listener of a Meridian node (listen.ops): " +
	"/healthz, /readyz, /status, /metrics. The API is on listen.api."

// OpsStatus is the response of /status on a node's ops listener.
type OpsStatus struct {
	Version  string `json:"version"`
	Ready    bool   `json:"ready"`
	NotReady string `json:"not_ready,omitempty"` // the reason, if Ready is false
	// Status is the node's own status. While the node is starting, it only identifies the node and its phase.
	Status  *NodeStatus    `json:"status,omitempty"`
	Members []MemberStatus `json:"members"`         // each member's own status
	Error   string         `json:"error,omitempty"` // why members are missing
	Root    *RootKeyUsage  `json:"root_access_key,omitempty"`
}

// RootKeyUsage says when the root user's access key was last used, as far as the region's members remember.
type RootKeyUsage struct {
	LastUsed         time.Time `json:"last_used,omitzero"`
	KnownSince       time.Time `json:"known_since,omitzero"`   // earlier uses may be forgotten
	UnreachableNodes []string  `json:"silent_nodes,omitempty"` // these nodes may know of a later use
}
