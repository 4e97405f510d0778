package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/base/disk"
	"meridian/cluster/keys"
	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/membership/transport"
	"meridian/cluster/node/internal/clockguard"
	"meridian/cluster/node/internal/datadir"
	"meridian/cluster/node/internal/events"
	"meridian/cluster/node/internal/logging"
	"meridian/cluster/node/internal/membership"
	"meridian/cluster/node/internal/peers"
	"meridian/cluster/node/internal/raftnet"
	"meridian/cluster/node/internal/raftnode"
	"meridian/cluster/node/raftlog"
	"meridian/cluster/node/settings"
	"meridian/cluster/protocol"
	"meridian/store"
)

// Open starts a node on its data directory and returns once the node has joined Raft. The region may have no leader
// yet. Until ctx is done, Open waits for:
//
//   - a snapshot from another node, if the state is lost
//   - every other voter to record this node, if the directory is empty
//   - the other members to admit this node (see package admission)
//
// Open rejects a directory with ErrReplaced, ErrNotMember, ErrRemoved, ErrOutgrown, ErrDuplicateNode, ErrLogTail, ErrLogGap,
// ErrLogCorrupt, ErrForeignData, ErrNoLog, ErrRolledBack, raftlog.ErrInUse or disk.ErrNoWrites.
func Open(ctx context.Context, cfg Config) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.setDefaults()
	n := &Node{cfg: cfg, log: cfg.Logger, started: cfg.Now(), raisingToFloor: make(chan struct{}, 1)}
	var err error
	n.keys, err = keys.New(keys.Config{
		Region:     cfg.Region,
		Account:    cfg.Account,
		HostKeys:   cfg.hostKeys(),
		Logger:     cfg.Logger,
		State:      func() *store.Store { return n.store },
		CatchingUp: n.isCatchingUp,
	})
	if err != nil {
		return nil, err
	}
	n.Material = &n.keys.Material
	n.life.Init(cfg.Phase)
	n.status.node = n
	n.leadership.node = n
	n.events.Logger = n.log
	n.events.Recorder, _ = cfg.Recorder.(events.EventRecorder)
	n.raft = raftnode.New(raftnode.Config{
		NodeID:      cfg.NodeID,
		Hold:        cfg.Timing.Hold,
		Heartbeat:   cfg.Timing.Heartbeat,
		LeaderLease: cfg.Timing.LeaderLease,
		DiskProblem: func() error { return n.disk.Problem() },
		SyncTime:    func() time.Duration { return n.disk.SyncTime() },
		Life:        &n.life,
		Logger:      n.log,
	})
	n.announcer = raftnode.NewAnnouncer(n.raft)
	n.backups = newBackups(n)
	n.custody = newCustody(n)
	n.limitedLog = logging.NewRateLimited(n.log, time.Now, func() bool {
		return n.life.Stopping.Load() || n.life.Ctx.Err() != nil
	})
	if err := n.start(ctx); err != nil {
		if errors.Is(err, store.ErrCorrupt) { // without the marker, every start would fail in the same way
			err = errors.Join(
				fmt.Errorf("%w; start the node again, and it rebuilds its state. If it cannot, restore a backup", err),
				n.disk.CreateMarkerWithTimeout(datadir.CorruptMarker))
		}
		n.close()
		return nil, err
	}
	return n, nil
}

// start opens the files and the listener, repairs the state, waits for admission, and then starts Raft and the
// background tasks. After an error, the caller must call close.
func (n *Node) start(ctx context.Context) error {
	var err error
	n.life.SetPhase("starting: waits for a write to the disk of " + n.cfg.DataDir)
	n.disk, err = disk.Open(ctx, n.cfg.DataDir, n.cfg.Disk, n.log, n.fail)
	if err != nil {
		return err
	}
	n.life.Go(func() { n.disk.Run(n.life.Ctx) })
	n.headroom = datadir.NewHeadroom(n.cfg.DataDir, n.cfg.Disk, n.disk, n.limitedLog)
	n.metrics = newMetrics(n)
	n.custody.RegisterMetrics(n.metrics.registry)
	n.writer = newWriter(n)
	if err := n.metrics.registry.Publish(n.cfg.Metrics); err != nil {
		return err
	}
	n.life.SetPhase("starting: opens and checks the files in " + n.cfg.DataDir)
	if err := n.openData(ctx); err != nil {
		return err
	}
	n.life.SetPhase("")
	if err := n.openTransport(); err != nil {
		return err
	}
	if err := n.data.Repair(ctx, n.peers); err != nil {
		return err
	}
	for _, name := range []string{raftlog.File, settings.StateFile} {
		if err := n.disk.Databases.Track(filepath.Join(n.cfg.DataDir, name)); err != nil {
			return err
		}
	}
	// The operator may have restarted the node after correcting its PIN. A start gets one login, which the check for a
	// rollback may be the first to need.
	n.custody.AllowLogin()
	if err := n.data.CheckRollback(ctx, n.endAtStart.Index); err != nil {
		return err
	}
	if err := n.formation.Form(ctx); err != nil {
		return err
	}
	if err := n.gate.Load().WaitForAdmission(ctx, func(why string) { n.life.SetPhase("waiting: " + why) }); err != nil {
		return err
	}
	n.life.SetPhase("")
	n.headroom.Check()
	n.life.Go(func() { n.headroom.Run(n.life.Ctx) })
	n.fsm = newFSM(n)
	if err := n.openLeases(); err != nil {
		return err
	}
	if n.cfg.Recorder != nil {
		if err := n.cfg.Recorder.Open(n); err != nil {
			return err
		}
	}
	if n.gate.Load().RolledBackAt() != 0 {
		n.events.Record(events.Event{Action: protocol.EventRollback, Params: map[string]string{"NodeId": n.cfg.NodeID}})
	}
	n.events.RecordPending(n.cfg.DataDir)
	if err := n.startRaft(); err != nil {
		return err
	}
	n.keys.CheckRegion()
	crashed, err := n.data.MarkRunning()
	if err != nil {
		return err
	}
	n.life.Go(func() { n.scrubber.Run(n.life.Ctx, crashed) })
	n.goOrFail(n.keys.Run)
	n.goOrFail(n.gate.Load().Maintain)
	n.life.Go(func() { n.custody.KeepNodeKey(n.life.Ctx) })
	n.life.Go(n.raiseToFloorUntilDone)
	n.life.Go(n.warnOfOlderBuilds)
	n.life.Go(n.formation.EnsureRegistered)
	n.life.Go(n.certificates.Run)
	n.life.Go(n.snapshots.Run)
	n.life.Go(n.stateCheck.Run)
	n.goOrFail(n.backups.run)
	n.life.Go(func() { membership.WatchFormerNodes(n.membership, n.cfg.dialer(), n.gate.Load().ReportForeignNode) })
	n.life.Go(func() {
		membership.WatchListedPeers(n.membership, n.cfg.dialer(), n.cfg.Peers, n.gate.Load().ReportForeignNode)
	})
	n.life.Go(n.data.MaintainMembersFile)
	return nil
}

// openData opens the files in the data directory.
func (n *Node) openData(ctx context.Context) error {
	n.data = datadir.New(n.cfg.dirConfig(), datadir.Env{
		Disk:           n.disk,
		Life:           &n.life,
		Fail:           n.fail,
		Metrics:        n.metrics.rebuild,
		ObserveStorage: n.metrics.observeStorage,
	})
	err := n.data.Open(ctx)
	// These are set even after an error, so that close releases the files that were opened.
	n.raftLog = n.data.Log
	n.identity = n.data.Identity
	n.members = n.data.Members
	n.store = n.data.Store
	if err != nil {
		return err
	}
	n.store.SetLastCopyCheck(n.hasLastCopy)
	n.endAtStart, err = n.raftLog.End()
	return err
}

// hasLastCopy reports whether this node is alone, and has a corrupt state that not even free space would let it rebuild.
func (n *Node) hasLastCopy() bool {
	return n.data.Unrepaired() != nil && n.data.SpaceNeeded() == 0 && len(n.members.Others(n.cfg.NodeID)) == 0
}

// openLeases records this build in the data directory, and creates the leases and the reader.
func (n *Node) openLeases() error {
	written, err := store.FromView(n.store, clockguard.LastTimestamp)
	if err != nil {
		return err
	}
	n.identity.BuildSince, err = n.identity.RecordBuild(n.Process(), store.FeatureLevel, n.cfg.Now(), written)
	if err != nil {
		return err
	}
	if err := n.data.FindConfigurations(); err != nil {
		return err
	}
	n.leases, err = newLeases(n)
	if err != nil {
		return err
	}
	n.reader = newReader(n)
	return nil
}

// openTransport opens the cluster listener, creates the parts that depend on it, and starts serving the other nodes.
func (n *Node) openTransport() error {
	cfg := n.cfg.dialer().TransportConfig(n.members)
	cfg.Logger = n.limitedLog
	cfg.ResponseTimeout = n.cfg.responseTimeout()
	cfg.Join = func(ctx context.Context, conn *tls.Conn) error { return n.joins.Serve(ctx, conn) }
	cfg.PeerID = n.members.FindByRaftAddress
	// Any node that was not removed may connect, because a follower that lags behind may not know its leader yet.
	cfg.Member = func(id string) bool { return !n.members.IsRemoved(id) }
	policy := &peers.Policy{
		NodeID:     n.cfg.NodeID,
		Region:     n.cfg.Region,
		Members:    n.members,
		Life:       &n.life,
		IsServer:   n.raft.IsMember,
		ExtraCheck: n.cfg.Transport.Admit,
	}
	cfg.Admit = policy.Authorize
	cfg.Panicked = n.failOnPanic
	var err error
	n.transport, err = transport.Open(cfg)
	if err != nil {
		return err
	}
	n.members.OnAddressInvalid = n.transport.Disconnect
	n.members.OnRemoved = n.transport.Expel
	n.gate.Store(newGate(n))
	n.wireParts()
	clusterpb.RegisterInternodeServer(n.transport.Server(), &rpcServer{node: n})
	n.transport.Start()
	if n.cfg.Listening != nil {
		n.cfg.Listening(n)
	}
	return nil
}

// ReloadCA reads the CA file for the region's nodes again.
func (n *Node) ReloadCA() error { return n.transport.ReloadCA() }

// startRaft starts Raft with the loops that depend on it, and marks the node as running.
func (n *Node) startRaft() error {
	t := n.cfg.Timing
	logger := logging.NewRaftLogger(n.limitedLog)
	notify := make(chan bool, 64)
	cfg := raft.DefaultConfig()
	cfg.ProtocolVersion = 3
	cfg.LocalID = raft.ServerID(n.cfg.NodeID)
	cfg.HeartbeatTimeout = t.Heartbeat
	cfg.ElectionTimeout = t.Heartbeat
	cfg.LeaderLeaseTimeout = t.LeaderLease
	cfg.CommitTimeout = t.Commit
	cfg.MaxAppendEntries = maxAppendEntries
	cfg.BatchApplyCh = true
	cfg.TrailingLogs = t.TrailingLogs
	cfg.SnapshotInterval = t.SnapshotInterval
	cfg.SnapshotThreshold = t.SnapshotThreshold
	cfg.ShutdownOnRemove = true
	cfg.NoSnapshotRestoreOnStart = true // Repair has already restored a snapshot if one was needed
	cfg.NoLegacyTelemetry = true
	cfg.Logger = logger
	cfg.NotifyCh = notify

	logs, err := raft.NewLogCache(512, n.raftLog)
	if err != nil {
		return err
	}
	// The transport may call these functions before NewRaft has returned, so they read Raft through an atomic pointer.
	var running atomic.Pointer[raft.Raft]
	hasRole := func(role raft.RaftState, term uint64) bool {
		r := running.Load()
		return r != nil && r.State() == role && r.CurrentTerm() == term
	}
	n.raft.Net = raftnet.New(raftnet.Config{
		Self:          raft.ServerID(n.cfg.NodeID),
		Streams:       n.transport.Raft(),
		Timeout:       n.cfg.responseTimeout(),
		Logger:        logger,
		Closed:        n.life.Ctx.Done(),
		Go:            n.life.Go,
		Leading:       func(term uint64) bool { return hasRole(raft.Leader, term) },
		Following:     func(term uint64) bool { return hasRole(raft.Follower, term) },
		Electable:     n.gate.Load().Electable,
		MayCampaign:   func() bool { return running.Load() != nil && n.raft.MayCampaign() },
		Elections:     n.raft,
		CheckTakeover: n.raft.CheckTakeover,
		Applied: func() (protocol.LogPosition, uint64) {
			return n.raft.LastApplied(n.store, logs), n.raft.CurrentTerm()
		},
		Voters:   func() ([]raft.ServerID, uint64) { return raftnode.Voters(running.Load()) },
		IsMember: n.members.Has,
		Validate: n.checkEntries,
		Accepted: func(peer raft.Server, request *raft.AppendEntriesRequest) {
			n.raft.RecordAccepted(peer.ID, request)
			if len(request.Entries) > 0 {
				n.announcer.Appended(peer)
			}
		},
		Snapshots: n.listSnapshots,
	})
	n.raft.Raft, err = raft.NewRaft(cfg, n.fsm, logs, n.raftLog, n.raftLog.Snapshots, n.raft.Net)
	if err != nil {
		return fmt.Errorf("starting Raft: %w", err)
	}
	if err := n.checkOutgrown(); err != nil { // Raft does not campaign before a heartbeat timeout has passed
		return err
	}
	running.Store(n.raft.Raft)
	n.raft.WatchLeader(n.leases.leaderChanged)
	n.raft.WatchPeers(n.metrics.memberDown)
	n.life.Go(n.raft.AdaptElectionTimeout)
	n.life.Go(func() { n.leadership.run(n.life.Ctx, notify) })
	n.life.Go(func() { n.stallWatch.Recover(n.life.Ctx) })
	n.life.Go(func() { n.leases.run(n.life.Ctx) })
	n.life.Go(func() { n.leases.sendAcks(n.life.Ctx) })
	n.life.Go(func() { n.measureDistances(n.life.Ctx) })
	others := func() []protocol.Peer { return n.members.Others(n.cfg.NodeID) }
	n.life.Go(func() { n.links.Run(n.life.Ctx, n.peers, others, n.cfg.Timing.Lease) })
	n.life.Running.Store(true)
	n.goOrFail(n.raft.Net.Run)
	n.goOrFail(n.watchOutgrown)
	return nil
}
