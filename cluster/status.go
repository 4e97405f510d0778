package cluster

import (
	"encoding/hex"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/backup"
	"meridian/cluster/members"
	"meridian/cluster/raftlog"
	"meridian/crypto"
	"meridian/store"
)

// Status is what a node knows of itself, without asking others.
type Status struct {
	NodeID        string           `json:"node_id"`
	Region        string           `json:"region"`
	ClusterID     string           `json:"cluster_id,omitempty"` // hex
	DataEpoch     string           `json:"data_epoch,omitempty"` // hex
	Role          string           `json:"role"`                 // leader, follower, candidate, forming, rebuilding, waiting, stopped
	Phase         string           `json:"phase,omitempty"`      // while forming: what it waits for
	LeaderID      string           `json:"leader_id,omitempty"`
	LeaderAddress string           `json:"leader_address,omitempty"`
	LeaderError   string           `json:"leader_error,omitempty"` // who did not answer the node's last question to a leader, and why
	Term          uint64           `json:"term"`
	Applied       uint64           `json:"applied"`          // index of the last applied command
	LastLog       uint64           `json:"last_log"`         // index of the last entry of the Raft log
	LogEnd        raftlog.Position `json:"log_end,omitzero"` // with its term, also before Raft runs
	LastContact   string           `json:"last_contact"`     // time since the leader was heard, for people only
	Peers         []PeerStatus     `json:"peers"`
	Sealed        bool             `json:"sealed"`
	SealError     string           `json:"seal_error,omitempty"`
	APIError      string           `json:"api_error,omitempty"` // why its API refuses calls
	// Refuses is why the node refuses reads or cryptography, in the words of
	// meridian_node_refuses: none if it answers them, nil if it does not tell, as
	// nodes of earlier versions do not.
	Refuses  []string        `json:"refuses"`
	Obstacle string          `json:"obstacle,omitempty"` // why it may not take part, and what to do
	Strays   []members.Stray `json:"strays,omitempty"`   // processes that it has turned away lately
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
	Backups      backup.Status      `json:"backups,omitzero"`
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

// PeerStatus is a member of Raft's latest configuration.
type PeerStatus = members.Member

// DiskStatus is the state of the data folder's volume.
type DiskStatus struct {
	Dir      string `json:"dir"`
	Free     uint64 `json:"free_bytes"`
	LowWater uint64 `json:"low_water_bytes"`
	Low      bool   `json:"low"` // writes are refused
}

// Status returns the node's state.
func (n *Node) Status() Status {
	s := Status{
		NodeID: n.cfg.NodeID, Region: n.cfg.Region, Role: "forming", Started: n.started,
		Sealed: n.Sealed(), SealError: n.keys.Why(), Healthy: true, Lease: n.cfg.Timing.Lease, Hold: n.cfg.Timing.Hold,
		Endpoint: n.cfg.Endpoint, Build: n.cfg.Build, BuildLevel: store.FeatureLevel,
		Refuses: n.refusals(), Address: n.members.AddressOf(n.cfg.NodeID),
		Certificates: n.certificates.status.Load(), Disk: n.diskStatus(), Strays: n.gate.Load().Strays(),
		DataEpoch: dataEpochIn(n.members), LogEnd: n.logEnd(), Backups: n.backups.scheduler.Status(),
	}
	s.RootKeys = n.rootKeysFingerprint()
	if o := n.obstacle(); o != nil {
		s.Obstacle = o.Text
	}
	if slices.Contains(s.Refuses, RefusesAPI) {
		if err := n.cfg.API(); err != nil {
			s.APIError = err.Error()
		}
	}
	if phase := n.phase.Load(); phase != nil {
		s.Phase = *phase
	}
	if fault := n.fault.Load(); fault != nil {
		s.Healthy, s.Fault = false, (*fault).Error()
	}
	if n.running.Load() {
		s.BuildAge = n.buildAge()
		n.raftStatus(&s)
	} else if n.stopping.Load() {
		s.Role = "stopped"
	} else if n.seeking.Load() {
		s.Role = "rebuilding"
	} else if s.Obstacle != "" {
		s.Role = "waiting"
	}
	return s
}

func (n *Node) rootKeysFingerprint() string {
	if n.cfg.RootKeys == nil || n.cfg.RootKeys() == nil {
		return ""
	}
	place := crypto.Binding{Region: n.cfg.Region, Purpose: crypto.PurposeAccessKey, Name: "root"}
	fingerprint, _ := n.Fingerprint(place, n.cfg.RootKeys()) // a sealed node has none
	return hex.EncodeToString(fingerprint)
}

func dataEpochIn(book *members.Book) string {
	identity := book.Identity()
	return hex.EncodeToString(identity[len(identity)/2:])
}

// logEnd does not ask the disk, which may hang.
func (n *Node) logEnd() raftlog.Position {
	if !n.running.Load() {
		return n.endAtStart
	}
	stats := n.raft.Stats()
	last := func(what string) (p raftlog.Position) {
		p.Term, _ = strconv.ParseUint(stats[what+"_term"], 10, 64) // Raft has them as numbers, but tells them only so
		p.Index, _ = strconv.ParseUint(stats[what+"_index"], 10, 64)
		return p
	}
	if entry := last("last_log"); entry.Index > last("last_snapshot").Index {
		return entry
	}
	return last("last_snapshot")
}

func (n *Node) diskStatus() DiskStatus {
	left, least := n.disk.Room()
	return DiskStatus{Dir: n.cfg.DataDir, Free: left, LowWater: least, Low: n.disk.Low()}
}

// leadingStatus goes by what a write goes by: the open term and the room for it.
func (n *Node) leadingStatus() *LeadingStatus {
	t := n.term()
	if t == nil {
		return &LeadingStatus{}
	}
	return &LeadingStatus{Commits: n.leases.layer.Live(), NoRoom: n.writer.blockingDisk(t)}
}

func (n *Node) raftStatus(s *Status) {
	if region, ok, err := n.store.Region(); err == nil && ok {
		s.ClusterID = hex.EncodeToString(region.ClusterID)
		s.FeatureLevel = region.FeatureLevel
	}
	_, id := n.raft.LeaderWithID()
	s.LeaderID, s.LeaderAddress = string(id), n.members.AddressOf(string(id))
	s.Term = n.raft.CurrentTerm()
	s.LastLog = n.raft.LastIndex()
	s.Applied = n.machine.applied.value.Load()
	switch n.raft.State() {
	case raft.Leader:
		s.Role, s.Leading = "leader", n.leadingStatus()
	case raft.Candidate:
		s.Role = "candidate"
	case raft.Shutdown:
		s.Role = "stopped"
	default:
		s.Role = "follower"
		if text := n.leases.unanswered.Load(); text != nil { // a leader asks nobody, and what it said before is over
			s.LeaderError = *text
		}
		if contact := n.raft.LastContact(); !contact.IsZero() {
			s.LastContact = time.Since(contact).Round(time.Millisecond).String()
		}
	}
	s.Peers = n.members.Located(members.Of(n.servers()))
}
