// Package datadir opens, checks and repairs the data directory of a node.
//
// A node calls [Dir.Open] and then [Dir.Repair] before it starts Raft. The state can always be rebuilt, from the log, a
// local snapshot or another node, so a corrupt state or snapshot is quarantined and replaced. The Raft log and the
// [Identity] cannot be rebuilt, because they hold the node's promises to the other voters. A directory whose log cannot
// be trusted is rejected.
//
// [Lock] lets a restore or a recovery replace the files of a stopped node atomically.
package datadir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"meridian/cluster/base/disk"
	"meridian/cluster/keys"
	"meridian/cluster/node/internal/admission"
	"meridian/cluster/node/internal/lifecycle"
	"meridian/cluster/node/internal/logging"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/node/raftlog"
	"meridian/cluster/node/settings"
	"meridian/cluster/protocol"
	"meridian/store"
)

// Dir is the data directory of a node. Open sets Log, Identity, Members and Store, and the caller must close Log and
// Store.
type Dir struct {
	Log      *raftlog.Log
	Identity *Identity
	Members  *admission.PeerList
	Store    *store.Store
	Fetching atomic.Bool // true while Repair waits for a snapshot from another node

	cfg *Config
	env Env
	contents
	scanned uint64 // index up to which Repair has searched the log for configurations

	damage         atomic.Pointer[error]
	lacksSource    atomic.Bool   // a search has found no source from which to repair the damage, or no space for that
	spaceNeeded    atomic.Uint64 // see SpaceNeeded
	damageReported chan struct{} // wakes the Scrubber
}

// Config holds the settings of a data directory.
type Config struct {
	NodeID       string
	Region       string
	Account      string
	DataDir      string
	FirstMembers []protocol.Peer // the voters that form a new region; empty for any other node
	Disk         disk.Limits
	BackupDir    string // holds the list of destroyed keys; may be empty
	keys.HostKeys
	Logger   *slog.Logger
	Now      func() time.Time
	BootTime func() time.Duration
}

// Env holds the parts of a starting node that a Dir uses.
type Env struct {
	Disk           *disk.Dir
	Life           *lifecycle.State
	Fail           func(error) // stops the node after a fatal error
	Metrics        *Metrics
	ObserveStorage func(operation string, took time.Duration) // records the latency of the Raft log
}

// New returns a Dir without touching the disk.
func New(cfg *Config, env Env) *Dir {
	return &Dir{cfg: cfg, env: env, damageReported: make(chan struct{}, 1)}
}

// SnapshotApplied returns the applied index of the state in the newest snapshot, as of the end of Repair.
func (d *Dir) SnapshotApplied() uint64 { return d.snapshotApplied }

// Applied returns the applied index of the state, as of the end of Repair.
func (d *Dir) Applied() uint64 { return d.applied }

// FindConfigurations scans the Raft log after the newest snapshot, so that Log.NewestConfiguration knows its
// configuration entries. It returns ErrLogCorrupt if an entry is missing there, on which Raft would panic.
func (d *Dir) FindConfigurations() error {
	if d.last == 0 {
		return nil
	}
	// The log may have a gap below a snapshot's index: a snapshot from another node can lie beyond the end of the log.
	return d.Log.FindConfigurations(max(d.first, d.snapshot+1, d.scanned+1), d.last)
}

// Open installs staged files, opens the Raft log and the state, quarantines corrupt files, and rejects a directory that
// the node must not start on. After an error, Log and Store may still be open.
func (d *Dir) Open(ctx context.Context) error {
	for _, step := range []func() error{
		d.openLog,
		func() error { return d.openState(ctx) },
		d.findSnapshot,
		d.inspectLog,
		d.inspectState,
		d.checkLog,
		d.loadAndCheckMembers,
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// loadAndCheckMembers loads the members from the state, the only place where the first release kept them. It fails if
// this node was removed or no members are known.
func (d *Dir) loadAndCheckMembers() error {
	switch err := LoadMembers(d.Members, d.Store); {
	case err != nil:
		return err
	case d.Members.IsRemoved(d.cfg.NodeID):
		return admission.ErrRemoved
	case len(d.Members.All()) == 0:
		return fmt.Errorf("%w: neither its data directory nor bootstrap.voters lists any members", nodeerr.ErrNotMember)
	}
	return nil
}

// inspectLog reads the range of the Raft log and the stored term.
func (d *Dir) inspectLog() (err error) {
	d.first, err = d.Log.FirstIndex()
	if err != nil {
		return err
	}
	d.last, err = d.Log.LastIndex()
	if err != nil {
		return err
	}
	d.term, err = d.Identity.Stable.Term()
	return err
}

// openLog installs staged files, if any, and then opens the Raft log, the identity and the peer list. It creates a
// missing log only if the directory has no state and Config.FirstMembers is set.
func (d *Dir) openLog() error {
	lock, err := Acquire(d.cfg.DataDir)
	if err != nil {
		return err
	}
	defer lock.Close() // afterwards the log's own lock keeps other processes out
	if err := lock.InstallStaged(); err != nil {
		return err
	}
	if !Exists(d.cfg.DataDir, raftlog.File) && Exists(d.cfg.DataDir, settings.StateFile) {
		return fmt.Errorf(
			"%w: %s contains %s but no %s; %s",
			raftlog.ErrNoLog, d.cfg.DataDir, settings.StateFile, raftlog.File, raftlog.RecoveryAdvice,
		)
	}
	if err := RequireLog(d.cfg.DataDir); err != nil && len(d.cfg.FirstMembers) == 0 {
		return err
	}
	d.Log, err = raftlog.Open(d.cfg.DataDir, InitIdentity(d.cfg.NodeID, d.cfg.Region), raftlog.Options{
		Limits:  d.cfg.Disk,
		Logger:  logging.NewRaftLogger(d.cfg.Logger),
		Watch:   d.env.Disk.Watchdog,
		Fail:    d.env.Fail,
		Observe: d.env.ObserveStorage,
	})
	if err != nil {
		return err
	}
	d.Identity, err = loadIdentity(d.Log, d.cfg.NodeID, d.cfg.Region)
	if err != nil {
		return err
	}
	d.Members, err = admission.OpenPeerList(d.Identity.Stable, d.cfg.FirstMembers, d.cfg.BootTime)
	return err
}

// openState opens the state file. If the file is corrupt, or an earlier run marked it so, handleDamage decides what
// becomes of it. If it is swollen, it is compacted.
func (d *Dir) openState(ctx context.Context) (err error) {
	if err := d.quarantineIfDiffering(d.statePath()); err != nil {
		return err
	}
	if _, err := os.Stat(d.statePath()); errors.Is(err, fs.ErrNotExist) {
		d.stateLost = true
	}
	err = d.openStore()
	if err == nil {
		err = d.verifyState(ctx)
	}
	if err == nil {
		err = d.compactIfSwollen(ctx)
	}
	if errors.Is(err, store.ErrCorrupt) {
		err = d.handleDamage(ctx, err)
	}
	if err != nil {
		return err
	}
	if d.stateLost {
		err = d.clearDamage()
	}
	return errors.Join(
		err,
		d.env.Disk.RemoveMarker(CorruptMarker),
		d.env.Disk.RemoveMarker(SuspectMarker),
		d.env.Disk.RemoveMarker(readingMarker),
	)
}

func (d *Dir) statePath() string { return filepath.Join(d.cfg.DataDir, settings.StateFile) }

func (d *Dir) storeConfig() store.Config {
	return store.Config{Path: d.statePath(), MaxSize: d.cfg.Disk.MaxStateSize, Logger: d.cfg.Logger}
}

func (d *Dir) openStore() (err error) {
	d.Store, err = store.Open(d.storeConfig())
	return err
}

// openDamagedStore opens a state that is known to be corrupt, so that its intact records can be served.
func (d *Dir) openDamagedStore() (err error) {
	cfg := d.storeConfig()
	cfg.AllowDamage = true
	d.Store, err = store.Open(cfg)
	return err
}

func (d *Dir) isLone() bool { return len(d.Members.Others(d.cfg.NodeID)) == 0 }

var errMarked = fmt.Errorf("%w, as an earlier run has found", store.ErrCorrupt)

// quarantineIfDiffering quarantines the state and its snapshots if an earlier run found that it differs from the
// majority's.
func (d *Dir) quarantineIfDiffering(path string) error {
	differs, err := d.env.Disk.HasMarker(DiffersMarker)
	if err != nil {
		return err
	}
	if differs {
		d.cfg.Logger.Error("the state differed from the other nodes': quarantining it and fetching theirs")
		d.distrusted = true
		d.stateLost = true
		if err := d.env.Disk.Quarantine(path, settings.StateFile, "differing", d.cfg.Now()); err != nil {
			return err
		}
		return d.quarantineAllSnapshots()
	}
	return nil
}

// verifyState returns ErrCorrupt if the state is known to be corrupt, or the start cannot use it. It checks the whole
// state if the last run died while it used the state, because a corrupt page would make bbolt panic at every start.
func (d *Dir) verifyState(ctx context.Context) error {
	isMarked, err := d.env.Disk.HasMarker(CorruptMarker)
	switch {
	case err != nil || d.stateLost:
	case isMarked || Exists(d.cfg.DataDir, unrepairedMarker):
		d.cfg.Logger.Error("the state file was found to be corrupt: rebuilding it if possible")
		err = errMarked
	case Exists(d.cfg.DataDir, SuspectMarker) || Exists(d.cfg.DataDir, readingMarker):
		d.cfg.Logger.Warn("the last run crashed while applying an entry or reading the state: checking the whole state")
		err = d.Store.Check(ctx)
	}
	if err != nil {
		return err
	}
	return d.checkStartRecords()
}

// checkStartRecords reads the records that the start needs.
func (d *Dir) checkStartRecords() error {
	v, err := d.Store.View()
	if err != nil {
		return err
	}
	defer v.Close()
	if _, _, err := v.Node(d.cfg.NodeID); err != nil {
		return err
	}
	_, _, err = v.Configuration()
	return err
}

// findSnapshot finds the newest snapshot whose beginning and end are readable, and quarantines newer ones that are not.
func (d *Dir) findSnapshot() error {
	var err error
	d.snapshotFloor, err = d.Identity.Stable.Uint64(KeySnapshotFloor)
	if err != nil {
		return err
	}
	for {
		newest, applied, err := d.Log.Snapshots.Newest()
		if newest == nil {
			d.snapshot = 0
			d.snapshotApplied = 0
			return err
		}
		d.snapshotFloor = max(d.snapshotFloor, newest.Index)
		d.floorTerm = max(d.floorTerm, newest.Term)
		if err == nil {
			d.snapshot = newest.Index
			d.snapshotApplied = applied
			return nil
		}
		if !errors.Is(err, store.ErrSnapshot) && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := d.quarantineSnapshot(newest.ID, newest.Index, "damaged", err); err != nil {
			return err
		}
	}
}

// quarantineSnapshot moves a snapshot out of Raft's reach. It first records the snapshot's index, which the node must
// still cover.
func (d *Dir) quarantineSnapshot(id string, snapshotIndex uint64, why string, cause error) error {
	d.cfg.Logger.Error("quarantining a snapshot", "snapshot", id, "error", cause)
	if err := d.Identity.raiseSnapshotFloor(snapshotIndex); err != nil {
		return err
	}
	if d.isLone() && (d.stateLost || d.Damage() != nil) {
		why += "-" + id // so that Quarantine deletes no earlier snapshot, which may have the last copy of a record
	}
	// The snapshot must leave Raft's snapshot directory, where Raft would still find it.
	return d.env.Disk.Quarantine(d.Log.Snapshots.Path(id), "snapshot", why, d.cfg.Now())
}

// quarantineAllSnapshots quarantines every snapshot, because they may stem from a state that differed.
func (d *Dir) quarantineAllSnapshots() error {
	for {
		newest, _, err := d.Log.Snapshots.Newest()
		if newest == nil {
			return err
		}
		d.floorTerm = max(d.floorTerm, newest.Term)
		if err := d.quarantineSnapshot(newest.ID, newest.Index, "differing", nodeerr.ErrStateDiffers); err != nil {
			return err
		}
	}
}

// inspectState reads the applied index and the cluster of the state. It rejects a state that belongs to another region,
// account or incarnation of this node.
func (d *Dir) inspectState() (err error) {
	d.logCluster, err = d.Identity.Stable.Bytes(KeyCluster)
	if err != nil {
		return err
	}
	d.applied, d.appliedTerm = d.Store.Applied()
	v, err := d.Store.View()
	if err != nil {
		return err
	}
	defer v.Close()
	region, ok := v.Region()
	if !ok {
		return nil
	}
	d.stateCluster = region.Identity()
	if region.Region != d.cfg.Region || region.Account != d.cfg.Account {
		return fmt.Errorf("%w: the state belongs to region %q, account %q, but the configuration says %q and %q",
			keys.ErrForeign, region.Region, region.Account, d.cfg.Region, d.cfg.Account)
	}
	node, ok, err := v.Node(d.cfg.NodeID)
	if err != nil {
		return err
	}
	if ok && string(node.Incarnation) != string(d.Identity.Incarnation) {
		return fmt.Errorf(
			"%w: the state file next to %s comes from another data directory of node %q",
			nodeerr.ErrReplaced, raftlog.File, d.cfg.NodeID,
		)
	}
	return nil
}
