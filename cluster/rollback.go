package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"time"

	"meridian/cluster/backup"
	"meridian/cluster/keys"
	"meridian/cluster/wait"
	"meridian/store"
)

// Other voters notice a node whose disk was put back from a copy. A region of one voter has only the list of destroyed
// keys in backups.to: if that list is of a later state than the node's own, the node refuses to serve until
// `meridian recover` has applied the list.

// ErrRolledBack says that the data directory of a region's only voter is older than the list of destroyed keys.
var ErrRolledBack = errors.New("cluster: the data directory has gone back in time")

const (
	// rolledBackMarker keeps the refusal in force if the list is out of reach at the next start.
	rolledBackMarker = "rolled-back"
	// listTimeout bounds the wait for backups.to at the start. The scheduler checks again before it writes there.
	listTimeout = 5 * time.Second
)

func (n *Node) errRolledBack() error {
	return fmt.Errorf("%w: %s has been further than this data, so keys that were disabled or destroyed since would work again. "+
		"Put the current data back if it exists. Otherwise `meridian recover` applies the list of destroyed keys in backups.to, "+
		"and `meridian recover --destroyed none` goes on without it", ErrRolledBack, n.cfg.Region)
}

func (n *Node) isOnlyMember() bool { return len(n.members.Others(n.cfg.NodeID)) == 0 }

// checkRollback runs before Raft starts.
func (n *Node) checkRollback(ctx context.Context) error {
	marked, err := n.disk.Marked(rolledBackMarker)
	switch {
	case err != nil:
		return err
	case marked:
		return n.errRolledBack()
	case !n.isOnlyMember() || n.cfg.Backups.To == "" || n.cfg.Seal == nil:
		return nil
	}
	ahead, err := n.listIsAhead(ctx)
	if err != nil {
		n.log.Warn("the list of destroyed keys cannot be compared with the data yet", "error", err)
	}
	if !ahead {
		return nil
	}
	return errors.Join(n.errRolledBack(), n.disk.Mark(rolledBackMarker))
}

func (n *Node) listIsAhead(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	region, formed, err := n.store.Region()
	if err != nil || !formed {
		return false, err
	}
	state, err := store.FromView(n.store, func(v *store.View) (backup.Origin, error) { return backup.OriginOf(v, time.Time{}), nil })
	if err != nil {
		return false, err
	}
	state.Index = max(state.Index, n.endAtStart.Index)
	read := make(chan *backup.Lists, 1)
	err = wait.InTime(ctx, func() error {
		lists, err := backup.ReadLists(backup.Folder(n.cfg.Backups.To).Lists(n.cfg.Region))
		read <- lists
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	ring, _, err := keys.OpenKeyring(ctx, n.cfg.Seal, region)
	if err != nil {
		return false, err
	}
	defer ring.Close()
	return (<-read).AheadOf(state, ring), nil
}

// reached returns an index that no list of this data epoch exceeds unless the data has gone back.
func (b *Backups) reached(ctx context.Context, folder string) (uint64, error) {
	n := b.node
	if b.aloneSinceStart() && folder == n.cfg.Backups.To { // the writes since the start would hide the rollback
		return n.endAtStart.Index, nil
	}
	_, err := b.catchUp(ctx)
	return n.Applied(), err
}

func (b *Backups) aloneSinceStart() bool {
	n := b.node
	return n.isOnlyMember() && n.endAtStart.Index > 0 && n.members.Index() <= n.endAtStart.Index
}

// rolledBack handles a rollback that the scheduler has found, and reports whether the node goes on.
func (b *Backups) rolledBack(listIndex uint64) bool {
	n := b.node
	if b.aloneSinceStart() {
		n.fail(errors.Join(n.errRolledBack(), n.disk.MarkInTime(rolledBackMarker)))
		return false
	}
	n.recordEvent(Event{ActionRollback, map[string]string{"ListIndex": strconv.FormatUint(listIndex, 10)}})
	return true
}
