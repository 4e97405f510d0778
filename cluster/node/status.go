package node

import (
	"cmp"
	"context"
	"encoding/hex"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/node/internal/admission"
	"meridian/cluster/node/internal/datadir"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
)

// PeerStatus is a member of Raft's latest configuration.
type PeerStatus = protocol.Peer

// Status returns the current status of this node.
func (n *Node) Status() protocol.NodeStatus {
	s := protocol.NodeStatus{
		NodeID:       n.cfg.NodeID,
		Region:       n.cfg.Region,
		Role:         "forming",
		Started:      n.started,
		Clock:        n.cfg.Now(),
		Sealed:       n.Sealed(),
		SealError:    n.keys.SealedReason(),
		Healthy:      true,
		Lease:        n.cfg.Timing.Lease,
		Hold:         n.cfg.Timing.Hold,
		Endpoint:     n.cfg.Endpoint,
		Build:        n.cfg.Build,
		BuildLevel:   store.FeatureLevel,
		Refuses:      n.status.notReadyReasons(),
		Address:      n.members.AddressOf(n.cfg.NodeID),
		Certificates: n.certificates.Status(),
		Disk:         n.status.diskStatus(),
		Strays:       n.gate.Load().RejectedNodes(),
		DataEpoch:    datadir.DataEpoch(n.members),
		LogEnd:       n.status.logEnd(),
		Backups:      n.backups.scheduler.Status(),
		Keyring:      n.custody.Status(),
	}
	s.RootKeys = n.status.rootKeysFingerprint()
	if n.cfg.ComparedSettings != nil {
		s.Settings = n.cfg.ComparedSettings()
	}
	if n.cfg.Pair != nil {
		s.Pair = n.cfg.Pair()
	}
	if n.cfg.IssuerProblems != nil {
		s.Issuers = n.cfg.IssuerProblems()
	}
	if n.cfg.CalledKeys != nil {
		s.CalledKeys = n.cfg.CalledKeys()
	}
	if n.cfg.NonceUsage != nil {
		s.Nonces = n.cfg.NonceUsage()
	}
	if n.cfg.Listeners != nil {
		s.Listeners = n.cfg.Listeners()
	}
	if n.cfg.Files != nil {
		s.Files = n.cfg.Files()
	}
	if n.cfg.AuditHistory != nil {
		s.AuditHistory = n.cfg.AuditHistory()
	}
	if n.cfg.Replication != nil {
		s.Replication = n.cfg.Replication()
	}
	if o := n.status.admissionBlocker(); o != nil {
		s.Obstacle = o.Text
	}
	if slices.Contains(s.Refuses, protocol.NotReadyAPI) {
		if err := n.cfg.API(); err != nil {
			s.APIError = err.Error()
		}
	}
	s.Phase = n.life.Phase()
	if err := n.life.FatalError(); err != nil {
		s.Healthy = false
		s.Fault = err.Error()
	}
	if n.life.Running.Load() {
		s.BuildAge = n.identity.BuildAge(n.cfg.Now())
		n.status.raftStatus(&s)
	} else if n.life.Stopping.Load() {
		s.Role = "stopped"
	} else if n.data.Fetching.Load() {
		s.Role = "rebuilding"
	} else if s.Obstacle != "" {
		s.Role = "waiting"
	}
	return s
}

// rootKeysFingerprint returns a keyed fingerprint of the root access keys that this node accepts, so that nodes can be
// compared. It returns "" if there are none or the node is sealed.
func (r statusReporter) rootKeysFingerprint() string {
	n := r.node
	if n.cfg.RootKeys == nil || n.cfg.RootKeys() == nil {
		return ""
	}
	place := crypto.Binding{Region: n.cfg.Region, Purpose: crypto.PurposeAccessKey, Name: "root"}
	fingerprint, _ := n.Fingerprint(place, n.cfg.RootKeys()) // fails on a sealed node
	return hex.EncodeToString(fingerprint)
}

// logEnd returns the last position of the Raft log, or of the newest snapshot if that is later. While Raft is not
// running it returns the position at start. It does not read the disk, which may hang.
func (r statusReporter) logEnd() protocol.LogPosition {
	n := r.node
	if !n.life.Running.Load() {
		return n.endAtStart
	}
	stats := n.raft.Stats()
	entry := positionIn(stats, "last_log")
	snapshot := positionIn(stats, "last_snapshot")
	if entry.Index > snapshot.Index {
		return entry
	}
	return snapshot
}

// positionIn reads a position from Raft's statistics, which expose these numbers only as strings.
func positionIn(stats map[string]string, prefix string) (p protocol.LogPosition) {
	p.Term, _ = strconv.ParseUint(stats[prefix+"_term"], 10, 64)
	p.Index, _ = strconv.ParseUint(stats[prefix+"_index"], 10, 64)
	return p
}

func (r statusReporter) diskStatus() protocol.DiskStatus {
	n := r.node
	left, lowWater := n.disk.FreeSpace()
	s := protocol.DiskStatus{Dir: n.cfg.DataDir, Free: left, LowWater: lowWater, Low: n.disk.Low()}
	s.LacksInodes = n.disk.LacksInodes()
	s.Full = n.headroom.IsUsedUp()
	s.Problem = nodeerr.Message(n.disk.Problem())
	s.SyncTime = n.disk.SyncTime()
	if n.life.Running.Load() {
		s.WriteTime = n.raftLog.AppendTime()
		s.Corruption = nodeerr.Message(n.data.Unrepaired())
		s.RebuildNeeds = n.data.SpaceNeeded()
		s.SnapshotError = nodeerr.Message(n.scrubber.SnapshotError())
	}
	return s
}

// leadingStatus reports whether this leader can commit, based on its own lease and its oldest proposal, and which
// node's full disk blocks writes. It cannot commit until its term is open.
func (r statusReporter) leadingStatus() *protocol.LeaderStatus {
	n := r.node
	s := &protocol.LeaderStatus{CommitDelay: r.commitDelay(), SyncTime: n.disk.SyncTime()}
	s.RoundTrips = map[string]time.Duration{}
	for _, m := range n.members.Others(n.cfg.NodeID) {
		s.RoundTrips[m.ID] = n.raft.Net.RoundTrip(raft.ServerID(m.ID))
	}
	if t := n.leadership.current(); t != nil {
		s.Commits = n.leases.layer.Live() && !s.IsStalled()
		s.NoRoom = n.writer.blockingDisk(t, spaceForAll)
		s.OverdueKeys = n.metrics.jobs.OverdueKeys()
	}
	return s
}

// commitDelay returns the value of protocol.LeaderStatus.CommitDelay, or 0 on a follower. A slow proposal counts until
// a slow successor has had the time to exceed the limit too.
func (r statusReporter) commitDelay() time.Duration {
	return r.node.raft.RecentCommitDelay(2 * protocol.MaxCommitDelay)
}

// raftStatus fills in the fields of s that need a running Raft.
func (r statusReporter) raftStatus(s *protocol.NodeStatus) {
	n := r.node
	if region, ok, err := n.store.Region(); err == nil && ok {
		s.ClusterID = hex.EncodeToString(region.ClusterID)
		s.FeatureLevel = region.FeatureLevel
	}
	_ = r.addTotals(s) // reads and writes report an unreadable state
	s.AwaitingPromotion = r.awaitingPromotion()
	s.Expiring = r.expiryStatus()
	_, id := n.raft.LeaderWithID()
	s.LeaderID = string(id)
	s.LeaderAddress = n.members.AddressOf(string(id))
	s.CannotLead = cmp.Or(n.raft.CannotLead(), nodeerr.Message(n.disk.Databases.Lost()))
	s.Term = n.raft.CurrentTerm()
	s.LastLog = n.raft.LastIndex()
	s.Applied = n.fsm.applied.Load()
	switch n.raft.State() {
	case raft.Leader:
		s.Role = "leader"
		s.Leading = r.leadingStatus()
	case raft.Candidate:
		s.Role = "candidate"
	case raft.Shutdown:
		s.Role = "stopped"
	default:
		s.Role = "follower"
		s.Snapshot = n.raft.Net.IncomingSnapshot()
		// Only a follower shows this error. A leader sends no renewals, so its last error is outdated.
		if text := n.leases.renewalError.Load(); text != nil {
			s.LeaderError = *text
		}
		if contact := n.raft.LastContact(); !contact.IsZero() {
			s.LastContact = time.Since(contact).Round(time.Millisecond).String()
		}
	}
	s.Peers = n.members.WithCurrentAddresses(admission.PeersOf(n.raft.Servers()))
	s.Links = n.links.States(s.Peers)
}

// Members asks all members of the region for their status concurrently, and waits at most two seconds. A member that
// does not respond has Error set, and also Status if another member reaches it. The result is empty on a node that has
// never joined Raft.
func (n *Node) Members(ctx context.Context) ([]protocol.MemberStatus, error) {
	if n.life.Ctx.Err() != nil {
		return nil, ErrStopped
	}
	var known []protocol.Peer
	switch {
	case n.life.Running.Load():
		known = n.members.WithCurrentAddresses(admission.PeersOf(n.raft.Servers()))
	case n.identity.IsFormed():
		known = n.members.All()
	}
	return n.peers.StatusesByAnyRoute(ctx, known), nil
}
