package node

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"meridian/cluster/node/nodeerr"
	"meridian/cluster/node/settings"
)

// A node whose database was removed or replaced keeps running, because its open files may be the last copy. It serves
// reads and backups and takes part in elections, but no write may depend on it.

// errDatabaseLost rejects a write on such a node.
var errDatabaseLost = &nodeerr.UnavailableError{Reason: "its database was removed or replaced, so it accepts no writes"}

// checkEntries returns an error if a follower must not append entries. Without its database, it appends a write only
// after the other voters have committed it. It thus stays up to date, but never counts toward that commit.
func (n *Node) checkEntries(ctx context.Context, entries []*raft.Log) error {
	if err := n.clockGuard.CheckEntries(ctx, entries); err != nil {
		return err
	}
	for _, entry := range slices.Backward(entries) {
		// Other entries change nothing, and a new leader needs them to serve reads.
		if entry.Type == raft.LogCommand || entry.Type == raft.LogConfiguration {
			if n.disk.Databases.Check() == nil {
				return nil
			}
			return n.awaitCommitByOthers(ctx, entry.Index)
		}
	}
	return nil
}

// awaitCommitByOthers waits until the leader has committed index. It gives up soon, because votes wait meanwhile.
func (n *Node) awaitCommitByOthers(ctx context.Context, index uint64) error {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.Timing.Heartbeat)
	defer cancel()
	for retry := newRetryBackoff(); ; {
		if committed, err := n.reader.byLeader.joinRound(ctx); err == nil && committed >= index {
			return nil
		}
		if !retry.WaitOr(ctx, nil) {
			return errDatabaseLost
		}
	}
}

// restoreState installs a snapshot in the store, whose new file does not count as a loss of the old one.
func (n *Node) restoreState(snapshot io.Reader) error {
	n.disk.Databases.SetReplacing(true)
	defer n.disk.Databases.SetReplacing(false)
	before, _ := n.store.Applied()
	if err := n.store.Restore(snapshot); err != nil {
		return err
	}
	if after, _ := n.store.Applied(); after == before { // The store has skipped the snapshot.
		return nil
	}
	return n.disk.Databases.Track(filepath.Join(n.cfg.DataDir, settings.StateFile))
}

// listSnapshots finds none if their directory is gone. An error would keep the leader from repairing this node's log.
func (n *Node) listSnapshots() ([]*raft.SnapshotMeta, error) {
	snapshots, err := n.raftLog.Snapshots.List()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return snapshots, err
}
