package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"meridian/cluster/members"
	"meridian/cluster/raftlog"
	"meridian/store"
)

// opening is the start of a node on its data folder, until Raft can go on from there: it opens the files, sets aside what is
// damaged, and heals the state.
type opening struct {
	node *Node
	dataAtStart
}

// openData opens the files, and describes what they hold.
func (o *opening) openData(ctx context.Context) error {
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
func (o *opening) findMembers() error {
	n := o.node
	switch err := loadMembers(n.members, n.store); {
	case err != nil:
		return err
	case n.members.Removed(n.cfg.NodeID):
		return ErrRemoved
	case len(n.members.All()) == 0:
		return fmt.Errorf("%w: neither its data folder nor bootstrap.voters names any", ErrNotMember)
	}
	return nil
}

func (o *opening) describeLog() (err error) {
	n := o.node
	o.first, err = n.raftLog.FirstIndex()
	if err != nil {
		return err
	}
	o.last, err = n.raftLog.LastIndex()
	if err != nil {
		return err
	}
	o.term, err = n.identity.stable.Term()
	return err
}

// openLog opens Raft's log, and reads whose it is.
func (o *opening) openLog() error {
	n := o.node
	folder, err := lockFolder(n.cfg.DataDir)
	if err != nil {
		return err
	}
	defer folder.Close() // from then on the log's own lock keeps others out
	if err := folder.changeOver(); err != nil {
		return err
	}
	if !present(n.cfg.DataDir, raftlog.File) && present(n.cfg.DataDir, stateFile) {
		return fmt.Errorf("%w: %s holds %s but no %s; %s", ErrNoLog, n.cfg.DataDir, stateFile, raftlog.File, raftlog.StaysAway)
	}
	if err := NeedLog(n.cfg.DataDir); err != nil && len(n.cfg.Voters) == 0 {
		return err
	}
	n.raftLog, err = raftlog.Open(n.cfg.DataDir, firstIdentity(n.cfg.NodeID, n.cfg.Region), raftlog.Options{
		Limits: n.cfg.Disk, Logger: newRaftLogger(n.log), Watch: n.disk.Watchdog, Fail: n.fail, Observe: n.metrics.storage,
	})
	if err != nil {
		return err
	}
	n.identity, err = loadIdentity(n.raftLog, n.cfg.NodeID, n.cfg.Region)
	if err != nil {
		return err
	}
	n.members, err = members.OpenBook(n.identity.stable, n.cfg.firstMembers(), n.cfg.BootTime)
	return err
}

// readersLost is how many runs in a row may end while they read the state. Where a
// damaged page leads bbolt back to itself, it descends until the process ends, and
// no error ever tells; one run may have been killed just then.
const readersLost = 2

// openState opens the state file. One that is damaged, or that an earlier run
// found so, is set aside, and an empty one made in its place.
func (o *opening) openState(ctx context.Context) (err error) {
	n := o.node
	path := filepath.Join(n.cfg.DataDir, stateFile)
	if err := o.obeyMarkers(path); err != nil {
		return err
	}
	suspect, err := n.disk.Marked(suspectMarker)
	if err != nil {
		return err
	}
	ended, err := n.disk.CountUp(readingMarker)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.disk.Unmark(readingMarker)) }()
	switch {
	case ended >= readersLost:
		n.log.Error("the last runs ended while they read the state file: it is set aside and rebuilt", "runs", ended)
		if err := n.disk.SetAside(path, stateFile, "damaged", n.cfg.Now()); err != nil {
			return err
		}
	case ended > 0:
		suspect = true
	}
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		o.stateLost = true
	}
	cfg := store.Config{Path: path, MaxSize: n.cfg.Disk.MaxStateSize, Logger: n.log}
	n.store, err = store.Open(cfg)
	if err == nil {
		err = o.examineState(ctx, suspect)
	}
	if errors.Is(err, store.ErrDamaged) {
		n.log.Error("the state file is damaged: it is set aside and rebuilt", "error", err)
		if n.store != nil {
			_ = n.store.Close() // what it holds does not count any more
		}
		if err := n.disk.SetAside(path, stateFile, "damaged", n.cfg.Now()); err != nil {
			return err
		}
		o.stateLost = true
		n.store, err = store.Open(cfg)
	}
	if err != nil {
		return err
	}
	return n.disk.Unmark(suspectMarker)
}

// obeyMarkers sets aside what an earlier run found wrong with the state.
func (o *opening) obeyMarkers(path string) error {
	n := o.node
	differs, err := n.disk.Marked(differsMarker)
	if err != nil {
		return err
	}
	if differs {
		n.log.Error("the state differed from the other nodes': it is set aside and fetched from them")
		o.distrusted = true
		o.stateLost = true
		if err := n.disk.SetAside(path, stateFile, "differing", n.cfg.Now()); err != nil {
			return err
		}
		return o.setSnapshotsAside()
	}
	bad, err := n.disk.Marked(damagedMarker)
	if err != nil || !bad {
		return err
	}
	n.log.Error("the state file was found damaged: it is set aside and rebuilt")
	o.stateLost = true
	return errors.Join(n.disk.SetAside(path, stateFile, "damaged", n.cfg.Now()), n.disk.Unmark(damagedMarker))
}

// examineState reads what the start needs, and all of it after a run that ended
// while it applied an entry: on a damaged page bbolt panics, again at each start.
func (o *opening) examineState(ctx context.Context, suspect bool) error {
	n := o.node
	if suspect {
		n.log.Warn("the last run ended while it applied an entry or read the state: the whole state is checked")
		if err := n.checkState(ctx); err != nil {
			return err
		}
	}
	v, err := n.store.View()
	if err != nil {
		return err
	}
	defer v.Close()
	if _, _, err := v.Node(n.cfg.NodeID); err != nil {
		return err
	}
	_, _, err = v.Configuration()
	return err
}

// findSnapshot finds the newest snapshot that can be read, as far as its ends
// tell, and sets others aside.
func (o *opening) findSnapshot() error {
	n := o.node
	var err error
	o.floor, err = n.identity.stable.Number(identityFloor)
	if err != nil {
		return err
	}
	for {
		newest, inside, err := n.raftLog.Snapshots.Newest()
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
func (o *opening) setSnapshotAside(id string, label uint64, why string, cause error) error {
	n := o.node
	n.log.Error("a snapshot is set aside", "snapshot", id, "error", cause)
	if err := n.identity.raiseSnapshotFloor(label); err != nil {
		return err
	}
	// Out of Raft's folder, where it would still be found.
	return n.disk.SetAside(n.raftLog.Snapshots.Path(id), "snapshot", why, n.cfg.Now())
}

// setSnapshotsAside takes all snapshots away.
func (o *opening) setSnapshotsAside() error {
	for {
		newest, _, err := o.node.raftLog.Snapshots.Newest()
		if newest == nil {
			return err
		}
		o.floorTerm = max(o.floorTerm, newest.Term)
		if err := o.setSnapshotAside(newest.ID, newest.Index, "differing", ErrDiffers); err != nil {
			return err
		}
	}
}

// describeState reads whose state it is and how far, and refuses another
// region's or node's.
func (o *opening) describeState() (err error) {
	n := o.node
	o.logCluster, err = n.identity.stable.Bytes(identityCluster)
	if err != nil {
		return err
	}
	o.applied, o.appliedTerm = n.store.Applied()
	v, err := n.store.View()
	if err != nil {
		return err
	}
	defer v.Close()
	region, ok := v.Region()
	if !ok {
		return nil
	}
	o.stateCluster = region.Identity()
	if region.Region != n.cfg.Region || region.Account != n.cfg.Account {
		return fmt.Errorf("%w: the state is of region %q, account %q; configured are %q and %q",
			ErrForeignData, region.Region, region.Account, n.cfg.Region, n.cfg.Account)
	}
	node, ok, err := v.Node(n.cfg.NodeID)
	if err != nil {
		return err
	}
	if ok && string(node.Incarnation) != string(n.identity.incarnation) {
		return fmt.Errorf("%w: the state beside %s is of another data folder of node %q", ErrReplaced, raftlog.File, n.cfg.NodeID)
	}
	return nil
}
