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

	"meridian/cluster/api/protocol"
	"meridian/cluster/disk"
	"meridian/cluster/internal/lifecycle"
	"meridian/cluster/internal/logging"
	"meridian/cluster/internal/nodeerr"
	"meridian/cluster/keys"
	"meridian/cluster/members"
	"meridian/cluster/raftlog"
	"meridian/crypto/seal"
	"meridian/store"
)

// opening is the start of a node on its data folder, until Raft can go on from there: it opens the files, sets aside what is
// damaged, and heals the state.
type Opening struct {
	Log      *raftlog.Log
	Identity *Identity
	Members  *members.Book
	Store    *store.Store
	Seeking  atomic.Bool

	cfg *DirConfig
	env DirEnv
	dataAtStart
}

type DirConfig struct {
	NodeID       string
	Region       string
	Account      string
	DataDir      string
	FirstMembers []protocol.Peer // the voters that form a new region; empty for any other node
	Disk         disk.Limits
	BackupDir    string        // holds the list of destroyed keys; may be empty
	Seal         seal.Provider // holds the root key; may be nil
	Logger       *slog.Logger
	Now          func() time.Time
	BootTime     func() time.Duration
}

// Env holds the parts of a starting node that a Dir uses.
type DirEnv struct {
	Disk           *disk.Folder
	Life           *lifecycle.State
	Fail           func(error) // stops the node after a fatal error
	Metrics        *RebuildMetrics
	ObserveStorage func(operation string, took time.Duration) // records the latency of the Raft log
}

func NewOpening(cfg *DirConfig, env DirEnv) *Opening { return &Opening{cfg: cfg, env: env} }

// SnapshotApplied returns the applied index of the state in the newest snapshot, as of the end of Repair.
func (o *Opening) SnapshotApplied() uint64 { return o.snapshotFSM }

// Applied returns the applied index of the state, as of the end of Repair.
func (o *Opening) Applied() uint64 { return o.applied }

// FindConfigurations scans the Raft log for configuration entries that the state has not applied yet.
func (o *Opening) FindConfigurations() error {
	if o.last == 0 {
		return nil
	}
	// The log may have a gap below a snapshot's index: a snapshot from another node can lie beyond the end of the log.
	applied, _ := o.Members.Applied()
	return o.Log.FindConfigurations(max(o.first, o.snapshot+1, applied.Index+1), o.last)
}

// OpenData opens the files, and describes what they hold.
func (o *Opening) OpenData(ctx context.Context) error {
	for _, step := range []func() error{
		o.openLog, func() error { return o.openState(ctx) }, o.findSnapshot, o.describeLog, o.describeState, o.refuse, o.findMembers,
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// findMembers takes them from the state, for a folder of the first release has them nowhere else.
func (o *Opening) findMembers() error {
	switch err := LoadMembers(o.Members, o.Store); {
	case err != nil:
		return err
	case o.Members.Removed(o.cfg.NodeID):
		return members.ErrRemoved
	case len(o.Members.All()) == 0:
		return fmt.Errorf("%w: neither its data folder nor bootstrap.voters names any", nodeerr.ErrNotMember)
	}
	return nil
}

func (o *Opening) describeLog() (err error) {
	o.first, err = o.Log.FirstIndex()
	if err != nil {
		return err
	}
	o.last, err = o.Log.LastIndex()
	if err != nil {
		return err
	}
	o.term, err = o.Identity.Stable.Term()
	return err
}

// openLog opens Raft's log, and reads whose it is.
func (o *Opening) openLog() error {
	folder, err := LockFolder(o.cfg.DataDir)
	if err != nil {
		return err
	}
	defer folder.Close() // from then on the log's own lock keeps others out
	if err := folder.ChangeOver(); err != nil {
		return err
	}
	if !Present(o.cfg.DataDir, raftlog.File) && Present(o.cfg.DataDir, StateFile) {
		return fmt.Errorf("%w: %s holds %s but no %s; %s", raftlog.ErrNoLog, o.cfg.DataDir, StateFile, raftlog.File, raftlog.StaysAway)
	}
	if err := NeedLog(o.cfg.DataDir); err != nil && len(o.cfg.FirstMembers) == 0 {
		return err
	}
	o.Log, err = raftlog.Open(o.cfg.DataDir, FirstIdentity(o.cfg.NodeID, o.cfg.Region), raftlog.Options{
		Limits: o.cfg.Disk, Logger: logging.NewRaftLogger(o.cfg.Logger), Watch: o.env.Disk.Watchdog, Fail: o.env.Fail, Observe: o.env.ObserveStorage,
	})
	if err != nil {
		return err
	}
	o.Identity, err = loadIdentity(o.Log, o.cfg.NodeID, o.cfg.Region)
	if err != nil {
		return err
	}
	o.Members, err = members.OpenBook(o.Identity.Stable, o.cfg.FirstMembers, o.cfg.BootTime)
	return err
}

// readersLost is how many runs in a row may end while they read the state. Where a
// damaged page leads bbolt back to itself, it descends until the process ends, and
// no error ever tells; one run may have been killed just then.
const readersLost = 2

// openState opens the state file. One that is damaged, or that an earlier run
// found so, is set aside, and an empty one made in its place.
func (o *Opening) openState(ctx context.Context) (err error) {
	path := filepath.Join(o.cfg.DataDir, StateFile)
	if err := o.obeyMarkers(path); err != nil {
		return err
	}
	suspect, err := o.env.Disk.Marked(SuspectMarker)
	if err != nil {
		return err
	}
	ended, err := o.env.Disk.CountUp(readingMarker)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, o.env.Disk.Unmark(readingMarker)) }()
	switch {
	case ended >= readersLost:
		o.cfg.Logger.Error("the last runs ended while they read the state file: it is set aside and rebuilt", "runs", ended)
		if err := o.env.Disk.SetAside(path, StateFile, "damaged", o.cfg.Now()); err != nil {
			return err
		}
	case ended > 0:
		suspect = true
	}
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		o.stateLost = true
	}
	cfg := store.Config{Path: path, MaxSize: o.cfg.Disk.MaxStateSize, Logger: o.cfg.Logger}
	o.Store, err = store.Open(cfg)
	if err == nil {
		err = o.examineState(ctx, suspect)
	}
	if errors.Is(err, store.ErrDamaged) {
		o.cfg.Logger.Error("the state file is damaged: it is set aside and rebuilt", "error", err)
		if o.Store != nil {
			_ = o.Store.Close() // what it holds does not count any more
		}
		if err := o.env.Disk.SetAside(path, StateFile, "damaged", o.cfg.Now()); err != nil {
			return err
		}
		o.stateLost = true
		o.Store, err = store.Open(cfg)
	}
	if err != nil {
		return err
	}
	return o.env.Disk.Unmark(SuspectMarker)
}

// obeyMarkers sets aside what an earlier run found wrong with the state.
func (o *Opening) obeyMarkers(path string) error {
	differs, err := o.env.Disk.Marked(DiffersMarker)
	if err != nil {
		return err
	}
	if differs {
		o.cfg.Logger.Error("the state differed from the other nodes': it is set aside and fetched from them")
		o.distrusted = true
		o.stateLost = true
		if err := o.env.Disk.SetAside(path, StateFile, "differing", o.cfg.Now()); err != nil {
			return err
		}
		return o.setSnapshotsAside()
	}
	bad, err := o.env.Disk.Marked(DamagedMarker)
	if err != nil || !bad {
		return err
	}
	o.cfg.Logger.Error("the state file was found damaged: it is set aside and rebuilt")
	o.stateLost = true
	return errors.Join(o.env.Disk.SetAside(path, StateFile, "damaged", o.cfg.Now()), o.env.Disk.Unmark(DamagedMarker))
}

// examineState reads what the start needs, and all of it after a run that ended
// while it applied an entry: on a damaged page bbolt panics, again at each start.
func (o *Opening) examineState(ctx context.Context, suspect bool) error {
	if suspect {
		o.cfg.Logger.Warn("the last run ended while it applied an entry or read the state: the whole state is checked")
		if err := o.checkState(ctx); err != nil {
			return err
		}
	}
	v, err := o.Store.View()
	if err != nil {
		return err
	}
	defer v.Close()
	if _, _, err := v.Node(o.cfg.NodeID); err != nil {
		return err
	}
	_, _, err = v.Configuration()
	return err
}

// findSnapshot finds the newest snapshot that can be read, as far as its ends
// tell, and sets others aside.
func (o *Opening) findSnapshot() error {
	var err error
	o.floor, err = o.Identity.Stable.Number(IdentityFloor)
	if err != nil {
		return err
	}
	for {
		newest, inside, err := o.Log.Snapshots.Newest()
		if newest == nil {
			o.snapshot = 0
			o.snapshotFSM = 0
			return err
		}
		o.floor = max(o.floor, newest.Index)
		o.floorTerm = max(o.floorTerm, newest.Term)
		if err == nil {
			o.snapshot = newest.Index
			o.snapshotFSM = inside
			return nil
		}
		if !errors.Is(err, store.ErrSnapshot) && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := o.setSnapshotAside(newest.ID, newest.Index, "damaged", err); err != nil {
			return err
		}
	}
}

// setSnapshotAside takes a snapshot away from Raft, but not what it stood for.
func (o *Opening) setSnapshotAside(id string, label uint64, why string, cause error) error {
	o.cfg.Logger.Error("a snapshot is set aside", "snapshot", id, "error", cause)
	if err := o.Identity.raiseSnapshotFloor(label); err != nil {
		return err
	}
	// Out of Raft's folder, where it would still be found.
	return o.env.Disk.SetAside(o.Log.Snapshots.Path(id), "snapshot", why, o.cfg.Now())
}

// setSnapshotsAside takes all snapshots away.
func (o *Opening) setSnapshotsAside() error {
	for {
		newest, _, err := o.Log.Snapshots.Newest()
		if newest == nil {
			return err
		}
		o.floorTerm = max(o.floorTerm, newest.Term)
		if err := o.setSnapshotAside(newest.ID, newest.Index, "differing", nodeerr.ErrDiffers); err != nil {
			return err
		}
	}
}

// describeState reads whose state it is and how far, and refuses another
// region's or node's.
func (o *Opening) describeState() (err error) {
	o.logCluster, err = o.Identity.Stable.Bytes(IdentityCluster)
	if err != nil {
		return err
	}
	o.applied, o.appliedTerm = o.Store.Applied()
	v, err := o.Store.View()
	if err != nil {
		return err
	}
	defer v.Close()
	region, ok := v.Region()
	if !ok {
		return nil
	}
	o.stateCluster = region.Identity()
	if region.Region != o.cfg.Region || region.Account != o.cfg.Account {
		return fmt.Errorf("%w: the state is of region %q, account %q; configured are %q and %q",
			keys.ErrForeign, region.Region, region.Account, o.cfg.Region, o.cfg.Account)
	}
	node, ok, err := v.Node(o.cfg.NodeID)
	if err != nil {
		return err
	}
	if ok && string(node.Incarnation) != string(o.Identity.Incarnation) {
		return fmt.Errorf("%w: the state beside %s is of another data folder of node %q", nodeerr.ErrReplaced, raftlog.File, o.cfg.NodeID)
	}
	return nil
}
