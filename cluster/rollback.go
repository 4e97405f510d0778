package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"time"

	"meridian/cluster/backup"
	"meridian/cluster/internal/nodeerr"
	"meridian/cluster/keys"
	"meridian/cluster/wait"
	"meridian/store"
)

// Other voters notice a node whose disk was put back from a copy. A region of one voter has only the list of destroyed
// keys in backups.to: if that list is of a later state than the node's own, the node refuses to serve until
// `meridian recover` has applied the list.

const (
	// rolledBackMarker records a rollback that was found while the node ran. Its writes may have hidden it since.
	rolledBackMarker = "rolled-back"
	// listTimeout bounds the wait for backups.to at the start. The scheduler checks again before it writes there.
	listTimeout = 5 * time.Second
)

func (c *dirConfig) listPath() string { return backup.Folder(c.BackupDir).Lists(c.Region) }

func (c *dirConfig) errRolledBack() error {
	return fmt.Errorf("%w: %s is of a later state, or of a later restore of this region, so keys that were disabled or destroyed "+
		"since would work again. Put the current data back if it exists. Otherwise `meridian recover` applies that list. "+
		"If the list only comes from a trial, `meridian recover --destroyed none` goes on without it", nodeerr.ErrRolledBack, c.listPath())
}

// checkRollback runs before Raft starts.
func (o *opening) checkRollback(ctx context.Context, logEnd uint64) error {
	isOnlyMember := len(o.Members.Others(o.cfg.NodeID)) == 0
	if present(o.cfg.DataDir, rolledBackMarker) || isOnlyMember && o.cfg.listIsAhead(ctx, o.Store, logEnd) {
		return o.cfg.errRolledBack()
	}
	return nil
}

// listIsAhead compares the list in backups.to with a state whose log ends at an index. A list that cannot be read now
// must not keep a region from serving.
func (c *dirConfig) listIsAhead(ctx context.Context, state *store.Store, logEnd uint64) bool {
	if c.BackupDir == "" || c.Seal == nil {
		return false
	}
	ahead, err := c.compareWithList(ctx, state, logEnd)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.Logger.Warn("the list of destroyed keys cannot be compared with the data yet", "error", err)
	}
	return ahead
}

func (c *dirConfig) compareWithList(ctx context.Context, state *store.Store, logEnd uint64) (ahead bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	region, formed, err := state.Region()
	if err != nil || !formed {
		return false, err
	}
	origin, err := store.FromView(state, func(v *store.View) (backup.Origin, error) { return backup.OriginOf(v, time.Time{}), nil })
	if err != nil {
		return false, err
	}
	origin.Index = max(origin.Index, logEnd)
	read := make(chan *backup.Lists, 1)
	err = wait.InTime(ctx, func() error {
		lists, err := backup.ReadLists(c.listPath())
		read <- lists
		return err
	})
	if err != nil {
		return false, err
	}
	ring, _, err := keys.OpenKeyring(ctx, c.Seal, region)
	if err != nil {
		return false, err
	}
	defer ring.Close()
	return (<-read).AheadOf(origin, ring), nil
}

// findRollback is checkRollback for a node that is stopped.
func (s *Survivor) findRollback() {
	s.rolledBack = present(s.cfg.DataDir, rolledBackMarker)
	if s.rolledBack || len(s.members) > 1 {
		return
	}
	_ = s.withState(func(state *store.Store) error { // Recover deals with a state that is damaged
		s.rolledBack = s.cfg.listIsAhead(context.Background(), state, s.end.Index)
		return nil
	})
}

func (b *backupService) startIndex(dir string) (index uint64, alone bool) {
	return b.cfg.StartIndex(), b.aloneSinceStart() && dir == b.cfg.Schedule.To
}

func (b *backupService) committed(ctx context.Context) (uint64, error) {
	_, err := b.catchUp(ctx)
	return b.cfg.Applied(), err
}

func (b *backupService) aloneSinceStart() bool {
	isOnlyMember := len(b.cfg.Members().Others(b.cfg.NodeID)) == 0
	return isOnlyMember && b.cfg.StartIndex() > 0 && b.cfg.Members().Index() <= b.cfg.StartIndex()
}

// rolledBack handles a rollback that the scheduler has found, and reports whether the node goes on.
func (b *backupService) rolledBack(listIndex uint64) bool {
	if b.aloneSinceStart() {
		b.cfg.FailRolledBack()
		return false
	}
	b.cfg.Events.recordEvent(Event{ActionRollback, map[string]string{"ListIndex": strconv.FormatUint(listIndex, 10)}})
	return true
}

// MarkRolledBack leaves a marker that blocks the next start, and returns the error with which the node must stop.
func (o *opening) MarkRolledBack() error {
	return errors.Join(o.cfg.errRolledBack(), o.env.Disk.MarkInTime(rolledBackMarker))
}
