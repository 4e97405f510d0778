package cluster

import (
	"encoding/hex"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/api/protocol"
	"meridian/cluster/members"
	"meridian/crypto"
	"meridian/store"
)

// PeerStatus is a member of Raft's latest configuration.
type PeerStatus = protocol.Peer

// Status returns the node's state.
func (n *Node) Status() protocol.NodeStatus {
	s := protocol.NodeStatus{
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
	if slices.Contains(s.Refuses, protocol.RefusesAPI) {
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
func (n *Node) logEnd() protocol.LogPosition {
	if !n.running.Load() {
		return n.endAtStart
	}
	stats := n.raft.Stats()
	last := func(what string) (p protocol.LogPosition) {
		p.Term, _ = strconv.ParseUint(stats[what+"_term"], 10, 64) // Raft has them as numbers, but tells them only so
		p.Index, _ = strconv.ParseUint(stats[what+"_index"], 10, 64)
		return p
	}
	if entry := last("last_log"); entry.Index > last("last_snapshot").Index {
		return entry
	}
	return last("last_snapshot")
}

func (n *Node) diskStatus() protocol.DiskStatus {
	left, least := n.disk.Room()
	return protocol.DiskStatus{Dir: n.cfg.DataDir, Free: left, LowWater: least, Low: n.disk.Low()}
}

// leadingStatus goes by what a write goes by: the open term and the room for it.
func (n *Node) leadingStatus() *protocol.LeadingStatus {
	t := n.term()
	if t == nil {
		return &protocol.LeadingStatus{}
	}
	return &protocol.LeadingStatus{Commits: n.leases.layer.Live(), NoRoom: n.writer.blockingDisk(t)}
}

func (n *Node) raftStatus(s *protocol.NodeStatus) {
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
