package datadir

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	"meridian/cluster/base/wait"
	"meridian/cluster/keys"
	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/membership/transport"
	"meridian/cluster/node/internal/lifecycle"
	"meridian/cluster/node/internal/peers"
	"meridian/cluster/node/internal/snapshot"
	"meridian/cluster/node/nodeerr"
)

// reportInterval is how often a node logs that it is still waiting for a snapshot.
const reportInterval = 5 * time.Second

// fetchStallTimeout limits the wait for each chunk of a snapshot, including the first, for which the sender may have to
// take the snapshot.
const fetchStallTimeout = 30 * time.Second

// fetchSnapshot downloads a snapshot that covers the entries missing from this node's log, and stores it as a local
// snapshot. It asks all other members repeatedly until one succeeds or ctx is done. The node does not join Raft
// meanwhile. Without other members it returns ErrLogGap.
func (d *Dir) fetchSnapshot(ctx context.Context, clients *peers.Clients) error {
	others := d.Members.Others(d.cfg.NodeID)
	if len(others) == 0 {
		return fmt.Errorf(
			"%w: the log begins at index %d, no usable snapshot or state reaches that index, and no other node has the "+
				"state; restore a backup: meridian backup restore",
			nodeerr.ErrLogGap, d.first,
		)
	}
	d.env.Metrics.fetching.Set(1)
	defer d.env.Metrics.fetching.Set(0)
	d.Fetching.Store(true)
	defer d.Fetching.Store(false)
	d.env.Life.SetPhase("rebuilding: requesting the state from the other nodes")
	defer d.env.Life.SetPhase("")
	retry := wait.Backoff{Min: 200 * time.Millisecond, Max: 5 * time.Second}
	var reported time.Time
	for {
		reasons := make(map[string]error) // by node id
		for _, i := range mathrand.Perm(len(others)) {
			v := others[i]
			err := d.fetchFrom(ctx, clients.Client(v.ID), &d.contents, raft.SnapshotSink.Close)
			if err == nil {
				d.cfg.Logger.Info("fetched the state from another node", "from", v.ID)
				return nil
			}
			reasons[v.ID] = err
		}
		phase := fetchingPhase(reasons)
		d.env.Life.SetPhase(phase)
		if time.Since(reported) > reportInterval {
			reported = time.Now()
			d.cfg.Logger.Error(
				"the state is lost and no other node has provided it yet", "must_cover", d.minSnapshotIndex(), "phase", phase,
			)
		}
		if !retry.Wait(ctx) {
			return fmt.Errorf("waiting for the state from %v: %w", reasons, ctx.Err())
		}
	}
}

// fetchFrom downloads a snapshot that fits needed from one peer, and permanently binds the Raft log to that peer's
// cluster. finish must close or cancel the complete snapshot.
func (d *Dir) fetchFrom(
	ctx context.Context, peer clusterpb.InternodeClient, needed *contents, finish func(raft.SnapshotSink) error,
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(fetchStallTimeout, func() { cancel(errors.New("the transfer stalled")) })
	defer stall.Stop()
	stream, err := peer.FetchState(ctx, &clusterpb.FetchStateRequest{MinIndex: needed.minSnapshotIndex()})
	if err != nil {
		return err
	}
	first, err := stream.Recv()
	if err != nil {
		return errors.Join(err, context.Cause(ctx))
	}
	h := first.GetHeader()
	configuration, err := checkHeader(h, needed)
	if err != nil {
		return err
	}
	if err := d.Identity.BindCluster(h.ClusterId, h.DataEpoch); err != nil {
		return err
	}
	sink, err := d.Log.Snapshots.Create(
		raft.SnapshotVersionMax, h.Index, h.Term, configuration, h.ConfigurationIndex, snapshot.PeerEncoder,
	)
	if err != nil {
		return err
	}
	if err := receiveState(stream, sink, h.Size, func() { stall.Reset(fetchStallTimeout) }); err != nil {
		return errors.Join(err, context.Cause(ctx), sink.Cancel())
	}
	return finish(sink)
}

// checkHeader checks that an offered snapshot belongs to this cluster and is recent enough, and returns its Raft
// configuration. If the log does not record a cluster id and data epoch yet, a snapshot of any cluster passes.
func checkHeader(h *clusterpb.StateHeader, d *contents) (c raft.Configuration, err error) {
	switch {
	case h == nil:
		return c, errors.New("no header")
	case len(h.ClusterId) == 0 ||
		d.logCluster != nil && !bytes.Equal(d.logCluster, slices.Concat(h.ClusterId, h.DataEpoch)):
		return c, fmt.Errorf("%w: the received state belongs to cluster %x, data epoch %x", keys.ErrForeign, h.ClusterId, h.DataEpoch)
	case h.Index < d.minSnapshotIndex():
		return c, fmt.Errorf("its state is only at index %d", h.Index)
	case len(h.Configuration) == 0:
		return c, errors.New("no Raft configuration")
	}
	defer func() {
		if r := recover(); r != nil { // Raft's decoder panics on malformed input
			err = fmt.Errorf("decoding the Raft configuration: %v", r)
		}
	}()
	return raft.DecodeConfiguration(h.Configuration), nil
}

// receiveState copies the data of a stream to a writer and calls onProgress for each chunk. It fails unless exactly
// size bytes arrive.
func receiveState(
	stream grpc.ServerStreamingClient[clusterpb.FetchStateResponse], to io.Writer, size uint64, onProgress func(),
) error {
	var received uint64
	for {
		m, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF) && received != size:
			return fmt.Errorf("received %d of %d bytes", received, size)
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		}
		onProgress()
		received += uint64(len(m.Data))
		if received > size {
			return fmt.Errorf("received more than the announced %d bytes", size)
		}
		if _, err := to.Write(m.Data); err != nil {
			return err
		}
	}
}

// fetchingPhase returns the start-up phase that lists why each peer has not provided a snapshot.
func fetchingPhase(failures map[string]error) string {
	reasons := make(map[string]string, len(failures))
	for id, err := range failures {
		reasons[id], _ = transport.Explain(err)
	}
	return "rebuilding: waiting for the state from " + lifecycle.ListReasons(reasons)
}
