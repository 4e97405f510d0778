package node

import (
	"context"
	"errors"

	"meridian/cluster/node/internal/datadir"
	"meridian/cluster/node/internal/raftnode"
)

// Shutdown stops the node gracefully. It stops accepting work, transfers leadership, gives up its lease, takes a
// snapshot if the state is small and has changed, stops Raft and closes the files. ctx limits only the waits before
// Raft stops; the files are always closed. After a fatal error, Shutdown is the same as Abort.
func (n *Node) Shutdown(ctx context.Context) error {
	n.life.Stopping.Store(true)
	if n.life.Running.Load() && !n.life.Failed() {
		n.raft.TransferOnShutdown(ctx)
		n.leases.leave(ctx)
		// The log of a quiet region never reaches the snapshot threshold, so it is compacted here.
		if err := n.snapshots.TakeIfSmall(ctx); err != nil {
			n.log.Warn("failed to take a snapshot at shutdown", "error", err)
		}
	}
	clean := !n.life.Failed()
	err := n.close()
	if err == nil && clean {
		err = n.disk.RemoveMarker(datadir.RunningMarker)
	}
	return err
}

// Abort stops the node immediately, like a crash: connections break, leadership is not transferred, and the next start
// counts as one after an unclean stop.
func (n *Node) Abort() error {
	n.life.Stopping.Store(true)
	return n.close()
}

// close stops everything that was started, in reverse order. Calls after the first do nothing.
func (n *Node) close() (err error) {
	n.closeOnce.Do(func() {
		n.life.Running.Store(false)
		n.life.Cancel()
		// The connections close first, because Raft's shutdown waits for requests in flight.
		if n.raft.Net != nil {
			_ = n.raft.Net.Close()
		}
		if n.transport != nil {
			err = errors.Join(err, n.transport.Close())
		}
		n.raft.InFlight.Close(raftnode.DrainTimeout)
		if n.raft.Raft != nil {
			err = errors.Join(err, n.raft.Shutdown().Error())
		}
		n.life.Wait()
		if n.metrics != nil && n.cfg.Metrics != nil {
			n.cfg.Metrics.Unregister(n.metrics.registry.Registry)
		}
		n.keys.Close()
		if n.store != nil {
			err = errors.Join(err, n.store.Close())
		}
		if n.raftLog != nil {
			err = errors.Join(err, n.raftLog.Close())
		}
	})
	return err
}
