package cluster

import (
	"context"
	"io"
	"time"

	"meridian/cluster/backup"
	"meridian/cluster/custody"
	"meridian/cluster/internal/nodebackup"
)

// Backups makes the backups of a node, on request and on a schedule.
type Backups struct{ service *nodebackup.Service }

// Backups returns the node's backup service.
func (n *Node) Backups() *Backups { return n.backups }

// Schedule replaces the schedule of automatic backups.
func (b *Backups) Schedule(s backup.Schedule) { b.service.Scheduler.SetSchedule(s) }

// run returns the task that makes the scheduled backups. It begins once the region has been formed, because a backup of
// an unfinished region would keep its hosts from starting over.
func (b *Backups) run(m *Membership) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := m.WaitUntilFormed(ctx, func(string) {}); err != nil && ctx.Err() == nil {
			return err
		}
		b.service.Scheduler.Run(ctx)
		return nil
	}
}

// Open streams a backup that contains every write that any node had shown or acknowledged before the call. Without a
// leader it fails, unless mayBeStale allows a backup of the local state. It returns the errors of Read, and ErrSealed.
// Cancelling ctx does not end the stream, so the caller must close it.
func (b *Backups) Open(ctx context.Context, mayBeStale bool) (io.ReadCloser, error) {
	stream, err := b.service.Open(ctx, mayBeStale)
	if err != nil {
		return nil, err
	}
	return stream, nil
}

// Membership returns the operations that inspect and change the region's members.
func (n *Node) Membership() *Membership { return n.membership }

// Levels asks every member which feature levels its build supports. It returns ErrUnavailable if no majority of the
// voters responds or the region does not exist yet.
func (n *Node) Levels(ctx context.Context) (Levels, error) { return n.levels.Levels(ctx) }

// HandlePeerQuery registers this node's handler for peer queries on a topic, replacing any earlier one.
func (n *Node) HandlePeerQuery(topic Topic, handler PeerQueryHandler) {
	n.queries.Handle(topic, handler)
}

// MemberIDs returns the ids of the region's members, including this node.
func (n *Node) MemberIDs() []string { return n.queries.MemberIDs() }

// QueryPeers sends a peer query to all members concurrently, including this node, with a deadline of two seconds. The
// result has one entry per member, with Err set for those that failed.
func (n *Node) QueryPeers(ctx context.Context, topic Topic, query []byte) []PeerResponse {
	return n.queries.QueryAll(ctx, topic, query)
}

// QueryPeer sends a peer query to one member, which may be this node. Only ctx limits the wait. Query and response must
// be smaller than transport.MaxMessage.
func (n *Node) QueryPeer(ctx context.Context, id string, topic Topic, query []byte) ([]byte, error) {
	return n.queries.Query(ctx, id, topic, query)
}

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
