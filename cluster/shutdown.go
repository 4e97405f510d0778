package cluster

import (
	"context"
	"errors"

	"meridian/cluster/internal/datadir"
	"meridian/cluster/internal/raftnode"
)

// Shutdown stops the node in order: not ready, leadership handed over, a snapshot
// if the log has grown, Raft stopped, files closed. When ctx ends, what remains
// of the first steps is left out; the files are closed in any case.
func (n *Node) Shutdown(ctx context.Context) error {
	n.life.Stopping.Store(true)
	if n.life.Running.Load() && !n.life.Failed() {
		n.raft.TransferOnShutdown(ctx)
		n.leases.leave(ctx)
		// The log of a quiet region never reaches the threshold: this trims it.
		if err := n.snapshots.TakeIfChanged(ctx); err != nil {
			n.log.Warn("no snapshot at stop", "error", err)
		}
	}
	clean := !n.life.Failed()
	err := n.close()
	if err == nil && clean {
		err = n.disk.Unmark(datadir.RunningMarker)
	}
	return err
}

// Abort stops the node at once, as a crash would: its connections break, nothing
// is handed over, and the next start counts as one after a crash.
func (n *Node) Abort() error {
	n.life.Stopping.Store(true)
	return n.close()
}

// close stops everything that was started, in reverse. It may be called again.
func (n *Node) close() (err error) {
	n.closeOnce.Do(func() {
		n.life.Running.Store(false)
		n.life.Cancel()
		// Connections first: Raft waits for requests that are under way.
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
