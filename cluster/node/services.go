package node

import (
	"context"
	"time"

	"meridian/cluster/keys/custody"
)

// Membership returns the operations that inspect and change the region's members.
func (n *Node) Membership() *Membership { return n.membership }

// Process returns the sequence number of this process among all that have run on the data directory.
func (n *Node) Process() uint64 { return n.gate.Load().StartCount() }

// FirstStart reports whether this is the first process that can have served requests from the data directory.
func (n *Node) FirstStart() bool { return !n.identity.StartedBefore }

// Restored returns when the region was last restored or recovered, or the zero time if it never was.
func (n *Node) Restored() time.Time { return n.members.RestoredAt() }

// Custody returns the operations that inspect and change the holders of the keyring, and rotate it.
func (n *Node) Custody() *custody.Custody { return n.custody }

// TryRootKey checks that the host's keys, which may have been replaced, open the region's keyring, and has the node
// key's provider tested in the background. A failure does not affect a node that is already unsealed.
func (n *Node) TryRootKey() error {
	n.custody.Recheck()
	return n.keys.TryRootKey(n.life.Ctx)
}

// LeaderTerm returns a context that is done when this node stops leading its current term, or nil if it does not lead.
func (n *Node) LeaderTerm() context.Context {
	if t := n.leadership.current(); t != nil {
		return t.ctx
	}
	return nil
}

// AwaitLeaderTerm waits until this node leads, and returns the context of LeaderTerm. It fails only when ctx is done.
func (n *Node) AwaitLeaderTerm(ctx context.Context) (context.Context, error) {
	for ctx.Err() == nil {
		last := n.leadership.opened.Load()
		if term := n.LeaderTerm(); term != nil && term.Err() == nil {
			return term, nil
		}
		_ = n.leadership.opened.Wait(ctx, last+1) // the loop condition checks ctx
	}
	return nil, ctx.Err()
}
