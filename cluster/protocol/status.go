package protocol

import "time"

// CertificateStatus is the result of a node's latest check of its certificates.
type CertificateStatus struct {
	Node  CertificateExpiry `json:"node"`            // the certificate for traffic between nodes
	API   CertificateExpiry `json:"api,omitzero"`    // the certificate of the API listener
	Error string            `json:"error,omitempty"` // why a certificate was not renewed
}

// CertificateExpiry says when a certificate expires and who renews it.
type CertificateExpiry struct {
	End    time.Time `json:"end"`
	Renews bool      `json:"renews"` // true if the node renews it, false if the operator must
	// CAEnd is the earliest expiry in the chains of the certificate's issuer and of the region's CA for the listener.
	CAEnd time.Time `json:"ca_end,omitzero"`
	// BridgeEnd is when clients that trust only a replaced root begin to fail. It is reported until a week after that.
	BridgeEnd time.Time `json:"bridge_end,omitzero"`
}

// RegionStatus is the JSON in the response of DescribeStatus.
type RegionStatus struct {
	Status  *NodeStatus    `json:"status"`  // of the node that served the request
	Members []MemberStatus `json:"members"` // the status that each member reported to that node
}

// MemberStatus is the result of asking one member for its status.
type MemberStatus struct {
	ID      string        `json:"id"`
	Address string        `json:"address"`
	Voter   bool          `json:"voter"`
	Error   string        `json:"error,omitempty"` // why the query failed; another member may have relayed Status
	Took    time.Duration `json:"took_ns"`         // how long the query took
	Status  *NodeStatus   `json:"status,omitempty"`
}

// Reasons why a node rejects reads and cryptographic requests. They appear in NodeStatus.Refuses and as labels of the
// metric meridian_node_refuses.
const (
	NotReadyStarting   = "starting"  // the node is opening or rebuilding its state, or waiting for other voters
	NotReadyStopping   = "stopping"  // the node is shutting down
	NotReadyFatalError = "fault"     // a fatal storage or state error; the process exits
	NotReadyRemoved    = "removed"   // the node was removed from the region
	NotReadyNoLease    = "no_lease"  // the node has no read lease from a leader
	NotReadyBehind     = "behind"    // the node has applied too little to get a read lease, or to use it
	NotReadyNoRegion   = "no_region" // the region has not been bootstrapped yet
	NotReadySealed     = "sealed"    // the keyring has not been unwrapped with the root key
	NotReadyAPI        = "api"       // the API server has a reason of its own; see NodeStatus.APIError

	// With the following reasons, the node has not been admitted to Raft. NodeStatus.Obstacle has the details.
	NotReadyWaiting     = "waiting"     // the node is waiting for a leader or a quorum to admit it
	NotReadyOldDisk     = "old_disk"    // the data directory was rolled back to an earlier state
	NotReadyUnreachable = "unreachable" // the other members cannot reach the node at its address
)

// NodeStatus is a node's own view of its state. The node reports it without contacting other members.
type NodeStatus struct {
	NodeID    string `json:"node_id"`
	Region    string `json:"region"`
	ClusterID string `json:"cluster_id,omitempty"` // in hex
	DataEpoch string `json:"data_epoch,omitempty"` // in hex
	// Role is leader, follower, candidate, forming, rebuilding, waiting or stopped.
	Role          string `json:"role"`
	Phase         string `json:"phase,omitempty"` // the step that a forming node is waiting for
	LeaderID      string `json:"leader_id,omitempty"`
	LeaderAddress string `json:"leader_address,omitempty"`
	// LeaderError says which leader did not respond to the node's last request, and why.
	LeaderError string      `json:"leader_error,omitempty"`
	Term        uint64      `json:"term"`
	Applied     uint64      `json:"applied"`          // index of the last applied command
	LastLog     uint64      `json:"last_log"`         // index of the last entry of the Raft log
	LogEnd      LogPosition `json:"log_end,omitzero"` // that entry's term and index; set even before Raft starts
	LastContact string      `json:"last_contact"`     // time since the last contact with the leader, for display
	Peers       []Peer      `json:"peers"`
	Sealed      bool        `json:"sealed"`
	SealError   string      `json:"seal_error,omitempty"`
	APIError    string      `json:"api_error,omitempty"` // why the API server rejects calls
	// Refuses lists the NotReady reasons for which the node rejects reads or cryptographic requests. It is empty if
	// the node serves them.
	Refuses  []string        `json:"refuses"`
	Obstacle string          `json:"obstacle,omitempty"` // why the node is not admitted to Raft, and what to do
	Strays   []DuplicateNode `json:"strays,omitempty"`   // duplicate nodes that this node rejected recently
	Leading  *LeaderStatus   `json:"leading,omitempty"`  // set only on the leader
	// Links says whether the node can connect to each other member, by id. A node of 0.11.0 reports none.
	Links map[string]LinkState `json:"links,omitempty"`
	// AwaitingPromotion lists the nodes that replace a voter and do not vote yet. They are not ready.
	AwaitingPromotion []string `json:"awaiting_promotion,omitempty"`
	// CannotLead is the problem of its disk or network for which the node has stepped down, while that lasts.
	CannotLead string `json:"cannot_lead,omitempty"`
	// Snapshot is set from when the node begins to receive a snapshot until it follows the leader's log again.
	Snapshot *SnapshotStatus `json:"snapshot,omitempty"`

	Healthy  bool          `json:"healthy"`
	Fault    string        `json:"fault,omitempty"` // why the node is not healthy
	Disk     DiskStatus    `json:"disk"`
	Lease    time.Duration `json:"lease_ns"` // how long the node serves reads without a leader
	Hold     time.Duration `json:"hold_ns"`  // how long the node holds a write while there is no leader
	Started  time.Time     `json:"started"`
	Clock    time.Time     `json:"clock,omitzero"`     // zero early in the node's start
	Address  string        `json:"address"`            // the cluster address that the node advertises
	Endpoint string        `json:"endpoint,omitempty"` // the URL of the node's API

	Certificates *CertificateStatus `json:"certificates,omitempty"`
	Backups      BackupStatus       `json:"backups,omitzero"`
	Replication  *ReplicationStatus `json:"replication,omitempty"` // nil without links and replicated keys
	Pair         *PairStatus        `json:"pair,omitempty"`        // nil unless the region is paired; complete on the leader
	Issuers      []IssuerProblem    `json:"issuer_problems,omitempty"`
	Keyring      *KeyringStatus     `json:"keyring,omitempty"` // nil while the node is sealed
	NearLimits   []LimitUsage       `json:"near_limits,omitempty"`
	Expiring     *ExpiryStatus      `json:"expiring,omitempty"` // nil if unknown
	// UnsafeTrusts counts the trusts that admit strangers. It does not name them, because the status needs no
	// credentials.
	UnsafeTrusts uint64 `json:"unsafe_trusts,omitempty"`
	// UnusableKeys counts the region's keys whose spec the node's build lacks.
	UnusableKeys int `json:"unusable_keys,omitempty"`
	// CalledKeys lists the deleted keys for which the node has rejected calls within the CalledKeyWindow.
	CalledKeys []CalledKey `json:"called_keys,omitempty"`
	// Nonces is the usage of the node's replay cache.
	Nonces    LimitUsage     `json:"nonces,omitzero"`
	Listeners ListenerStatus `json:"listeners,omitzero"`
	Files     FileStatus     `json:"files,omitzero"`
	// AuditHistory is the age of the oldest audit record of a use. It is zero until the process has evicted one.
	AuditHistory time.Duration `json:"audit_history_ns,omitempty"`
	// RootKeys is a fingerprint that is equal on nodes that accept the same access keys for the root user. It is
	// keyed, so it reveals nothing about those access keys.
	RootKeys string `json:"root_keys,omitempty"`
	// Settings holds the values in force of the settings that must agree within a region, by their names. An empty value
	// means unset. A setting is missing if it has no effect on the node, or if the node's release does not report it.
	Settings map[string]string `json:"settings,omitempty"`

	FeatureLevel uint32 `json:"feature_level,omitempty"` // the region's feature level in this node's state
	Build        string `json:"build,omitempty"`         // the version that the node runs
	BuildLevel   uint32 `json:"build_level,omitempty"`   // the highest feature level that the build supports
	// BuildAge is how long the node has run only builds that support BuildLevel.
	BuildAge time.Duration `json:"build_age_ns,omitempty"`
}

// SettingNames is the entry of NodeStatus.Settings that lists host names: sorted, in lower case and separated by spaces.
const SettingNames = "listen.names"

// FileStatus says what is wrong with the files that a running node is configured with.
type FileStatus struct {
	// NotReloaded names the parts whose last reload failed, such as "root secret". It omits the errors, which can quote
	// the configuration, because the status needs no credentials.
	NotReloaded []string `json:"not_reloaded,omitempty"`
	// VerifyError says why commands on the node's host cannot verify the API certificate that the node serves.
	VerifyError string `json:"verify_error,omitempty"`
}

// ListenerStatus says whether clients and balancers get through to a node.
type ListenerStatus struct {
	Handshakes HandshakeQueue `json:"handshakes,omitzero"`
	HasProxies bool           `json:"has_proxies,omitempty"` // listen.api.proxies is set
	// PairCheckAge is the time since the last request for /readyz/pair, or since the node's start if there was none.
	PairCheckAge time.Duration      `json:"pair_check_age_ns,omitempty"`
	Misdirected  MisdirectedChanges `json:"misdirected,omitzero"`
}

// MisdirectedChanges is a recent series of changes that a node has rejected, because they name the reachable partner or
// have their home there.
type MisdirectedChanges struct {
	Count    int           `json:"count"`
	FirstAge time.Duration `json:"first_age_ns"`
	LastAge  time.Duration `json:"last_age_ns"`
}

// HandshakeQueue describes the connections that wait for their TLS handshake.
type HandshakeQueue struct {
	Waiting int           `json:"waiting"`
	Age     time.Duration `json:"age_ns"` // the time since the queue was last empty
}

// SnapshotStatus describes a snapshot that a node receives from its leader.
type SnapshotStatus struct {
	Bytes int64 `json:"bytes"`
	// Installed counts the snapshots that the node has installed just before this one, without catching up.
	Installed int `json:"installed"`
}

// LeaderStatus says whether the region accepts writes, which only the leader knows.
type LeaderStatus struct {
	// Commits is true if the leader is ready, a quorum has confirmed it within the last lease duration, and it is not
	// stalled.
	Commits bool `json:"commits"`
	// CommitDelay is how long the leader's oldest proposal has been waiting to be committed and applied, or how long
	// the last one waited if that was longer and ended seconds ago. It is 0 in an idle region.
	CommitDelay time.Duration `json:"commit_delay_ns"`
	// SyncTime is that of the leader's DiskStatus.
	SyncTime time.Duration `json:"sync_ns,omitempty"`
	// NoRoom names the node whose lack of free disk space causes writes to be rejected.
	NoRoom string `json:"no_room,omitempty"`
	// OverdueKeys counts up to MaxOverdueKeys keys whose rotation, expiry or deletion has been due for OverdueAfter.
	OverdueKeys int `json:"overdue_keys,omitempty"`
	// RoundTrips has the estimated round trip to each other member, by id, or 0 if it is unknown.
	RoundTrips map[string]time.Duration `json:"round_trips_ns,omitempty"`
}

// The limits of LeaderStatus.OverdueKeys.
const (
	OverdueAfter   = 10 * time.Minute
	MaxOverdueKeys = 100_000
)

// MaxCommitDelay is the longest CommitDelay of a healthy region. MeridianWritesStalled uses the same limit.
const MaxCommitDelay = 3 * time.Second

// maxSteadySyncTime is the longest sync with which writes, although slow, still end before their timeout.
const maxSteadySyncTime = 650 * time.Millisecond

// IsSlow reports whether a proposal has waited for longer than MaxCommitDelay.
func (s *LeaderStatus) IsSlow() bool { return s.CommitDelay > MaxCommitDelay }

// IsStalled is like IsSlow, but does not count the four syncs of a write on a leader whose disk is fast enough.
func (s *LeaderStatus) IsStalled() bool {
	return s.IsSlow() && (s.SyncTime > maxSteadySyncTime || s.CommitDelay > MaxCommitDelay+4*s.SyncTime)
}

// DiskStatus describes the volume that holds the data directory.
type DiskStatus struct {
	Dir      string `json:"dir"`
	Free     uint64 `json:"free_bytes"`
	LowWater uint64 `json:"low_water_bytes"`
	Low      bool   `json:"low"` // free space is so low that writes are rejected
	// Full means that the space for revocations is used up too.
	Full bool `json:"full,omitempty"`
	// LacksInodes means that the volume can hold almost no further files.
	LacksInodes bool `json:"lacks_inodes,omitempty"`
	// Problem says why the disk can store neither a vote nor an entry now: it is stalled, returns errors, or has
	// lost a database.
	Problem string `json:"problem,omitempty"`
	// Corruption describes damage to the state, from which the node serves until it can rebuild it.
	Corruption string `json:"corruption,omitempty"`
	// RebuildNeeds is the free space in bytes that the node waits for to repair Corruption. It is 0 without a source.
	RebuildNeeds uint64 `json:"rebuild_needs_bytes,omitempty"`
	// SnapshotError says why the node cannot replace a corrupt or missing snapshot.
	SnapshotError string `json:"snapshot_error,omitempty"`
	// SyncTime is how long the node's routine syncs of one page take.
	SyncTime time.Duration `json:"sync_ns,omitempty"`
	// WriteTime is the duration of the last append to the Raft log, or of the current one if that is longer.
	WriteTime time.Duration `json:"write_ns,omitempty"`
}

// slowWriteTime is the WriteTime above which a disk is slow. MeridianStorageSlow uses the same limit.
const slowWriteTime = 50 * time.Millisecond

// IsSlow reports whether the disk is slow enough to explain a lag.
func (s DiskStatus) IsSlow() bool { return max(s.WriteTime, s.SyncTime) > slowWriteTime }
