package node

import (
	"context"

	"meridian/crypto"
	"meridian/store"
)

// PurgeConfirmer asks a region's partner about soft-deleted keys, and returns those that may be purged now.
type PurgeConfirmer func(context.Context, []*store.Key) ([]crypto.KeyID, error)

// SetPurgeConfirmer sets the function that this node, as the leader, calls before it purges paired keys. Without one,
// the node holds those keys.
func (n *Node) SetPurgeConfirmer(confirm PurgeConfirmer) { n.purgeConfirmer.Store(&confirm) }

func (n *Node) confirmPurges(ctx context.Context, keys []*store.Key) ([]crypto.KeyID, error) {
	if confirm := n.purgeConfirmer.Load(); confirm != nil {
		return (*confirm)(ctx, keys)
	}
	return nil, nil
}
