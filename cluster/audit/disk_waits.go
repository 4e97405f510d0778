package audit

import (
	"context"

	"meridian/cluster/base/wait"
	"meridian/cluster/node"
)

// maxDiskWaits limits the goroutines that awaitDisk leaves behind while the disk is stalled.
const maxDiskWaits = 64

// awaitDisk runs f, which may wait for a sync, and gives up when ctx is done. f then keeps running.
func awaitDisk[T any](ctx context.Context, r *Recorder, f func() (T, error)) (T, error) {
	var none, result T
	select {
	case r.diskWaits <- struct{}{}:
	case <-ctx.Done():
		return none, ctx.Err()
	}
	err := wait.Await(ctx, func() (err error) {
		defer func() { <-r.diskWaits }()
		result, err = f()
		return err
	})
	if err != nil {
		return none, err
	}
	return result, nil
}

// handlePeerQuery registers a handler that may wait for a sync. Its callers do not wait beyond their deadlines.
func (r *Recorder) handlePeerQuery(topic node.Topic, handle node.PeerQueryHandler) {
	r.node.HandlePeerQuery(topic, func(ctx context.Context, request []byte) ([]byte, error) {
		return awaitDisk(ctx, r, func() ([]byte, error) { return handle(ctx, request) })
	})
}
