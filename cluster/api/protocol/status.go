package protocol

import "time"

// CertificateStatus is what a node found when it last looked at its certificates.
type CertificateStatus struct {
	Node  CertificateEnd `json:"node"`
	API   CertificateEnd `json:"api,omitzero"`
	Error string         `json:"error,omitempty"` // why one was not renewed
}

// CertificateEnd is when a certificate ends, and who sees to the next.
type CertificateEnd struct {
	End    time.Time `json:"end"`
	Renews bool      `json:"renews"` // the node does; else the operator
}

// MemberStatus is what a member answered about itself.
type MemberStatus struct {
	ID      string        `json:"id"`
	Address string        `json:"address"`
	Voter   bool          `json:"voter"`
	Error   string        `json:"error,omitempty"` // why Status is missing
	Took    time.Duration `json:"took_ns"`
	Status  *NodeStatus   `json:"status,omitempty"`
}

// Reasons for which a node refuses, as metrics and Status.Refuses name them.
const (
	RefusesStarting = "starting" // the state is opened or rebuilt, or the other voters are waited for
	RefusesStopping = "stopping"
	RefusesFault    = "fault"     // of storage, or of the state; the process ends
	RefusesRemoved  = "removed"   // from the region
	RefusesNoLease  = "no_lease"  // no leader has been heard for as long as a lease lasts
	RefusesBehind   = "behind"    // the lease is for a newer state than the node has
	RefusesNoRegion = "no_region" // it has not been made yet
	RefusesSealed   = "sealed"    // the root key has not opened the keyring
	RefusesAPI      = "api"       // for a reason of its own: Status.APIError

	// It may not take part: Status.Obstacle.
	RefusesWaiting     = "waiting"
	RefusesOldDisk     = "old_disk"
	RefusesUnreachable = "unreachable"
)

// NodeStatus is what a node knows of itself, without asking others.
type NodeStatus struct {
	NodeID        string      `json:"node_id"`
	Region        string      `json:"region"`
	ClusterID     string      `json:"cluster_id,omitempty"` // hex
	DataEpoch     string      `json:"data_epoch,omitempty"` // hex
	Role          string      `json:"role"`                 // leader, follower, candidate, forming, rebuilding, waiting, stopped
	Phase         string      `json:"phase,omitempty"`      // while forming: what it waits for
	LeaderID      string      `json:"leader_id,omitempty"`
	LeaderAddress string      `json:"leader_address,omitempty"`
	LeaderError   string      `json:"leader_error,omitempty"` // who did not answer the node's last question to a leader, and why
	Term          uint64      `json:"term"`
	Applied       uint64      `json:"applied"`          // index of the last applied command
	LastLog       uint64      `json:"last_log"`         // index of the last entry of the Raft log
	LogEnd        LogPosition `json:"log_end,omitzero"` // with its term, also before Raft runs
	LastContact   string      `json:"last_contact"`     // time since the leader was heard, for people only
	Peers         []Peer      `json:"peers"`
	Sealed        bool        `json:"sealed"`
	SealError     string      `json:"seal_error,omitempty"`
	APIError      string      `json:"api_error,omitempty"` // why its API refuses calls
	// Refuses is why the node refuses reads or cryptography, in the words of
	// meridian_node_refuses: none if it answers them, nil if it does not tell, as
	// nodes of earlier versions do not.
	Refuses  []string        `json:"refuses"`
	Obstacle string          `json:"obstacle,omitempty"` // why it may not take part, and what to do
	Strays   []DuplicateNode `json:"strays,omitempty"`   // processes that it has turned away lately
	Leading  *LeadingStatus  `json:"leading,omitempty"`  // of the leader
	Healthy  bool            `json:"healthy"`
	Fault    string          `json:"fault,omitempty"` // why the node is not healthy
	Disk     DiskStatus      `json:"disk"`
	// How long the node answers without a leader, and how long it then holds a write.
	Lease    time.Duration `json:"lease_ns"`
	Hold     time.Duration `json:"hold_ns"`
	Started  time.Time     `json:"started"`
	Address  string        `json:"address"`            // advertised
	Endpoint string        `json:"endpoint,omitempty"` // URL of its API

	Certificates *CertificateStatus `json:"certificates,omitempty"`
	Backups      BackupStatus       `json:"backups,omitzero"`
	// RootKeys is equal on nodes that accept the same access keys for root. It is keyed, so it reveals nothing about them.
	RootKeys string `json:"root_keys,omitempty"`

	FeatureLevel uint32        `json:"feature_level,omitempty"` // of the region, as this node has it
	Build        string        `json:"build,omitempty"`         // that the node runs
	BuildLevel   uint32        `json:"build_level,omitempty"`   // the highest feature level that it knows
	BuildAge     time.Duration `json:"build_age_ns,omitempty"`  // for how long only builds have run here that know it
}

// LeadingStatus is what a leader alone knows: whether it takes writes.
type LeadingStatus struct {
	Commits bool   `json:"commits"`           // it is ready to lead, and a majority has confirmed it within a lease
	NoRoom  string `json:"no_room,omitempty"` // the node whose disk is why writes are refused
}

// DiskStatus is the state of the data folder's volume.
type DiskStatus struct {
	Dir      string `json:"dir"`
	Free     uint64 `json:"free_bytes"`
	LowWater uint64 `json:"low_water_bytes"`
	Low      bool   `json:"low"` // writes are refused
}
