package cluster

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/api/protocol"
	"meridian/cluster/disk"
	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/internal/raftnet"
	"meridian/cluster/keys"
	"meridian/cluster/transport"
	"meridian/cluster/wait"
	"meridian/store"
)

// Open starts a node on its data folder and returns once it takes part in the
// region, which may have no leader yet. As long as ctx allows it first waits: when the state is lost, until another node has given
// it one; when the folder is empty, until every other voter has recorded it; and always until it is let in (package members).
// Errors that refuse the folder: ErrReplaced, ErrNotMember, ErrRemoved, ErrOutgrown, ErrCopy, ErrLogTail, ErrLogGap, ErrLogDamaged, ErrForeignData,
// ErrNoLog, ErrRolledBack, ErrInUse, ErrDisk.
func Open(ctx context.Context, cfg Config) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.setDefaults()
	n := &Node{cfg: cfg, log: cfg.Logger, started: cfg.Now()}
	n.comparer = &comparer{node: n, due: make(chan struct{}, 1)}
	var err error
	n.keys, err = keys.New(keys.Config{
		Region: cfg.Region, Account: cfg.Account, Seal: cfg.Seal, Logger: cfg.Logger, State: func() *store.Store { return n.store },
	})
	if err != nil {
		return nil, err
	}
	n.Material = &n.keys.Material
	n.membership, n.certificates, n.backups = newMembership(n), newCertificates(n), newBackups(n)
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.calmLog = newCalmLogger(n.log, time.Now, func() bool { return n.stopping.Load() || n.ctx.Err() != nil })
	if err := n.start(ctx); err != nil {
		n.close()
		return nil, err
	}
	return n, nil
}

func (n *Node) start(ctx context.Context) error {
	var err error
	n.disk, err = disk.Open(ctx, n.cfg.DataDir, n.cfg.Disk, n.log, n.fail)
	if err != nil {
		return err
	}
	n.spawn(func() { n.disk.Run(n.ctx) })
	n.metrics = newMetrics(n)
	n.writer, n.horizon, n.unheard = newWriter(n), &horizon{node: n}, &unheard{node: n}

	if err := n.metrics.register(n.cfg.Metrics); err != nil {
		return err
	}
	data := &opening{node: n}
	if err := data.openData(ctx); err != nil {
		return err
	}
	n.endAtStart, err = n.raftLog.End()
	if err != nil {
		return err
	}
	if err := n.openTransport(); err != nil {
		return err
	}
	if err := data.heal(ctx); err != nil {
		return err
	}
	if err := n.checkRollback(ctx); err != nil {
		return err
	}
	if err := (formation{n}).form(ctx); err != nil {
		return err
	}
	if err := n.gate.Load().Enter(ctx, func(why string) { n.setPhase("waiting: " + why) }); err != nil {
		return err
	}
	n.setPhase("")
	n.machine = &machine{
		store: n.store, watch: n.disk.Watchdog, fail: n.fail, handed: data.snapshotFSM,
		found: n.identity.bindCluster, changed: n.keys.Changed, moved: func() { n.leases.moved() }, members: n.members, backups: n.backups,
		reseated:  func() { wait.Signal(n.membership.changed); wait.Signal(n.certificates.due) },
		committed: newAnnouncer(n).committed,
		ctx:       n.ctx, idle: n.unserving,
	}
	n.machine.applied.advance(data.applied)
	if err := n.openLeases(&data.dataAtStart); err != nil {
		return err
	}
	if n.cfg.Recorder != nil {
		if err := n.cfg.Recorder.Open(n); err != nil {
			return err
		}
	}
	n.recordEvents()
	if err := n.startRaft(); err != nil {
		return err
	}
	n.keys.Look()
	if err := n.checkAfterCrash(); err != nil {
		return err
	}
	n.keep(n.keys.Run)
	n.keep(n.gate.Load().Stay)
	n.spawn(n.keepRegistered)
	n.spawn(n.certificates.run)
	n.spawn(n.keepSnapshots)
	n.spawn(n.comparer.run)
	n.spawn(func() { n.backups.scheduler.Run(n.ctx) })
	n.spawn(n.membership.watchFormer)
	n.spawn(n.keepMembersFile)
	return nil
}

// openLeases makes the lease layer of this process.
func (n *Node) openLeases(d *dataAtStart) error {
	written, err := store.FromView(n.store, lastStamp)
	if err != nil {
		return err
	}
	n.identity.buildSince, err = n.identity.noteBuild(n.Process(), store.FeatureLevel, n.cfg.Now(), written)
	if err != nil {
		return err
	}
	if d.last > 0 {
		// Below a snapshot's label the log may have a gap: a snapshot that came
		// from elsewhere can lie beyond its end.
		applied, _ := n.members.Applied()
		from := max(d.first, d.snapshot+1, applied.Index+1)
		if err := n.raftLog.FindConfigurations(from, d.last); err != nil {
			return err
		}
	}
	n.leases, err = newLeases(n)
	if err != nil {
		return err
	}
	n.reader = newReader(n)
	return nil
}

func (n *Node) openTransport() error {
	cfg := n.cfg.transportBy(n.members)
	cfg.Logger = n.calmLog
	cfg.Join = joins{n}.serve
	// A follower that lags behind may not know its leader yet.
	cfg.PeerID, cfg.Member = n.members.At, func(id string) bool { return !n.members.Removed(id) }
	cfg.Admit = n.admit
	cfg.Panicked = n.panicked
	var err error
	n.transport, err = transport.Open(cfg)
	if err != nil {
		return err
	}
	n.members.Gone = n.transport.Disconnect
	n.members.Barred = n.transport.Expel
	n.gate.Store(newGate(n))
	clusterpb.RegisterInternodeServer(n.transport.Server(), &internode{node: n})
	n.transport.Start()
	if n.cfg.Listening != nil {
		n.cfg.Listening(n)
	}
	return nil
}

// ReloadAuthority reads the CA of the region's nodes again.
func (n *Node) ReloadAuthority() error { return n.transport.ReloadCA() }

func (n *Node) startRaft() error {
	t := n.cfg.Timing
	logger := newRaftLogger(n.calmLog)
	notify := make(chan bool, 64)
	cfg := raft.DefaultConfig()
	cfg.ProtocolVersion = 3
	cfg.LocalID = raft.ServerID(n.cfg.NodeID)
	cfg.HeartbeatTimeout = t.Heartbeat
	cfg.ElectionTimeout = t.Heartbeat
	cfg.LeaderLeaseTimeout = t.LeaderLease
	cfg.CommitTimeout = t.Commit
	cfg.MaxAppendEntries = 64 // the largest batch of ApplyBatch, too
	cfg.BatchApplyCh = true
	cfg.TrailingLogs = t.TrailingLogs
	cfg.SnapshotInterval = t.SnapshotInterval
	cfg.SnapshotThreshold = t.SnapshotThreshold
	cfg.ShutdownOnRemove = true
	cfg.NoSnapshotRestoreOnStart = true // heal has done that, and better
	cfg.NoLegacyTelemetry = true
	cfg.Logger = logger
	cfg.NotifyCh = notify

	n.raftNet = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:  n.transport.Raft(),
		MaxPool: raftnet.KeptStreams,
		Timeout: 10 * time.Second,
		// No pipelining: a follower that answers "no" to a pipelined request can
		// wedge its replication for good while heartbeats look healthy.
		MaxRPCsInFlight:         1,
		MsgpackUseNewTimeFormat: true,
		Logger:                  logger,
	})
	logs, err := raft.NewLogCache(512, n.raftLog)
	if err != nil {
		return err
	}
	var running atomic.Pointer[raft.Raft]
	peers := raftnet.New(n.raftNet, raftnet.Config{
		Electable: n.gate.Load().Electable, Snapshots: n.raftLog.Snapshots.List,
		Applied: func() (protocol.LogPosition, uint64) { return n.lastApplied(logs), n.raft.CurrentTerm() },
		Member:  n.members.Has,
		Judge:   n.horizon.judge,
		Voters:  func() ([]raft.ServerID, uint64) { return votersOf(running.Load()) },
		Leading: func(term uint64) bool {
			r := running.Load()
			return r != nil && r.State() == raft.Leader && r.CurrentTerm() == term
		},
	})
	n.raft, err = raft.NewRaft(cfg, n.machine, logs, n.raftLog, n.raftLog.Snapshots, peers)
	if err != nil {
		return fmt.Errorf("starting Raft: %w", err)
	}
	if err := n.outgrown(); err != nil { // a heartbeat timeout before Raft would campaign
		return err
	}
	running.Store(n.raft)
	n.leaderWatch = newLeaderWatch(n.ctx, n.raft.LeaderWithID, n.leases.leaderChanged)
	n.observeRaft()
	n.spawn(func() { n.lead(n.ctx, notify) })
	n.spawn(func() { n.leases.run(n.ctx) })
	n.spawn(func() { n.leases.sendAcks(n.ctx) })
	n.running.Store(true)
	n.keep(peers.Run)
	n.keep(n.watchOutgrown)
	return nil
}

// lastApplied is the last entry that the state has, or that Raft has passed on to it.
func (n *Node) lastApplied(logs raft.LogStore) protocol.LogPosition {
	index, term := n.store.Applied()
	var entry raft.Log
	if passed := n.raft.AppliedIndex(); passed > index && logs.GetLog(passed, &entry) == nil { // else a snapshot has it
		index = entry.Index
		term = entry.Term
	}
	return protocol.LogPosition{Term: term, Index: index}
}

// votersOf returns those of Raft's latest configuration, and its commit index; nothing while it starts.
func votersOf(r *raft.Raft) (ids []raft.ServerID, committed uint64) {
	if r == nil {
		return nil, 0
	}
	for _, s := range r.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter {
			ids = append(ids, s.ID)
		}
	}
	return ids, r.CommitIndex()
}
