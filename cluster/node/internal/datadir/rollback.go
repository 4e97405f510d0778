package datadir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"meridian/cluster/backup"
	"meridian/cluster/base/wait"
	"meridian/cluster/keys"
	"meridian/cluster/node/nodeerr"
	"meridian/store"
)

// The other voters detect a node whose disk was restored from an older copy. A region with one voter has only the list
// of destroyed keys in backups.to. If that list stems from a later state than the node's, the node does not start until
// `meridian recover` has applied the list.

const (
	// RolledBackMarker records a rollback that was detected while the node ran. Writes since then may hide the rollback
	// from the comparison with the list.
	RolledBackMarker = "rolled-back"
	// listTimeout limits the wait for backups.to at start. The scheduler checks again before it writes there.
	listTimeout = 5 * time.Second
)

func (c *Config) listPath() string { return backup.Dir(c.BackupDir).ListPath(c.Region) }

func (c *Config) errRolledBack() error {
	return fmt.Errorf(
		"%w: %s comes from a later state or a later restore of this region, so keys that were disabled or destroyed "+
			"since then would work again. Put the current data back if it exists. Otherwise run `meridian "+
			"recover`, which applies that list. If the list only comes from a trial run, `meridian recover "+
			"--destroyed none` continues without it",
		nodeerr.ErrRolledBack, c.listPath(),
	)
}

// CheckRollback returns ErrRolledBack if the directory is marked as rolled back, or if this node is the only member and
// its data is older than the list of destroyed keys. logEnd is the last index of the Raft log. It must run before Raft
// starts.
func (d *Dir) CheckRollback(ctx context.Context, logEnd uint64) error {
	isOnlyMember := len(d.Members.Others(d.cfg.NodeID)) == 0
	if Exists(d.cfg.DataDir, RolledBackMarker) || isOnlyMember && d.cfg.IsBehindList(ctx, d.Store, logEnd) {
		return d.cfg.errRolledBack()
	}
	return nil
}

// IsBehindList reports whether the list of destroyed keys is newer than a state whose log ends at logEnd. It returns
// false without a BackupDir or a key. It also does if the list cannot be read in time, because that must not keep a
// region from serving.
func (c *Config) IsBehindList(ctx context.Context, state *store.Store, logEnd uint64) bool {
	if c.BackupDir == "" || c.HostKeys == (keys.HostKeys{}) {
		return false
	}
	ahead, err := c.compareWithList(ctx, state, logEnd)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.Logger.Warn("the list of destroyed keys cannot be compared with the data yet", "error", err)
	}
	return ahead
}

// compareWithList reads the list of destroyed keys, waiting at most listTimeout, and reports whether it is ahead of the
// state.
func (c *Config) compareWithList(ctx context.Context, state *store.Store, logEnd uint64) (ahead bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	region, formed, err := state.Region()
	if err != nil || !formed {
		return false, err
	}
	origin, err := store.FromView(state, func(v *store.View) (backup.Origin, error) {
		return backup.OriginOf(v, time.Time{}), nil
	})
	if err != nil {
		return false, err
	}
	origin.Index = max(origin.Index, logEnd)
	read := make(chan *backup.RevocationFile, 1)
	err = wait.Await(ctx, func() error {
		lists, err := backup.ReadRevocationFile(c.listPath())
		read <- lists
		return err
	})
	if err != nil {
		return false, err
	}
	ring, err := c.HostKeys.Open(ctx, region)
	if err != nil {
		return false, err
	}
	defer ring.Close()
	return (<-read).IsAheadOf(origin, ring), nil
}

// MarkRolledBack leaves a marker that blocks the next start, and returns the error with which the node must stop.
func (d *Dir) MarkRolledBack() error {
	return errors.Join(d.cfg.errRolledBack(), d.env.Disk.CreateMarkerWithTimeout(RolledBackMarker))
}
