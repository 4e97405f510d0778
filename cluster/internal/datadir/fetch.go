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

	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/internal/lifecycle"
	"meridian/cluster/internal/nodeerr"
	"meridian/cluster/internal/peers"
	"meridian/cluster/internal/snapshot"
	"meridian/cluster/keys"
	"meridian/cluster/transport"
	"meridian/cluster/wait"
)

// fetchStall bounds the wait for the next piece of a state, and for the
// first while the sender makes a snapshot.
const fetchStall = 30 * time.Second

// seed gets a snapshot of another node that covers what this node's log does
// not, and keeps it as a snapshot of its own. It asks all of them, for as long
// as ctx allows: until one is there the node takes no part in the region.
func (o *Opening) seed(ctx context.Context, clients *peers.PeerClients) error {
	others := o.Members.Others(o.cfg.NodeID)
	if len(others) == 0 {
		return fmt.Errorf("%w: the log begins at %d, no usable snapshot or state ends there, and no other node has the state; restore a backup: meridian backup restore", nodeerr.ErrLogGap, o.first)
	}
	o.env.Metrics.seeding.Set(1)
	defer o.env.Metrics.seeding.Set(0)
	o.Seeking.Store(true)
	defer o.Seeking.Store(false)
	o.env.Life.SetPhase("rebuilding: asks the other nodes for the state")
	defer o.env.Life.SetPhase("")
	retry := wait.Backoff{Least: 200 * time.Millisecond, Most: 5 * time.Second}
	var reported time.Time
	for {
		reasons := make(map[string]error) // id: why not from there
		for _, i := range mathrand.Perm(len(others)) {
			v := others[i]
			err := o.fetchFrom(ctx, clients.Client(v.ID))
			if err == nil {
				o.cfg.Logger.Info("a state was fetched", "from", v.ID)
				return nil
			}
			reasons[v.ID] = err
		}
		phase := seekingPhase(reasons)
		o.env.Life.SetPhase(phase)
		if time.Since(reported) > reportEvery {
			reported = time.Now()
			o.cfg.Logger.Error("the state is lost and no other node gives one yet", "must_cover", o.needs(), "phase", phase)
		}
		if !retry.Wait(ctx) {
			return fmt.Errorf("waiting for a state from %v: %w", reasons, ctx.Err())
		}
	}
}

// fetchFrom takes the state of one node into this node's snapshots. What it
// holds is checked when it is restored.
func (o *Opening) fetchFrom(ctx context.Context, peer clusterpb.InternodeClient) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(fetchStall, func() { cancel(errors.New("it does not go on sending")) })
	defer stall.Stop()
	stream, err := peer.FetchState(ctx, &clusterpb.FetchStateRequest{MinIndex: o.needs()})
	if err != nil {
		return err
	}
	first, err := stream.Recv()
	if err != nil {
		return errors.Join(err, context.Cause(ctx))
	}
	h := first.GetHeader()
	configuration, err := acceptHeader(h, &o.dataAtStart)
	if err != nil {
		return err
	}
	if err := o.Identity.BindCluster(h.ClusterId, h.DataEpoch); err != nil {
		return err
	}
	sink, err := o.Log.Snapshots.Create(raft.SnapshotVersionMax, h.Index, h.Term, configuration, h.ConfigurationIndex, snapshot.AddressBook)
	if err != nil {
		return err
	}
	if err := receiveState(stream, sink, h.Size, func() { stall.Reset(fetchStall) }); err != nil {
		return errors.Join(err, context.Cause(ctx), sink.Cancel())
	}
	return sink.Close()
}

// acceptHeader judges what another node offers.
func acceptHeader(h *clusterpb.StateHeader, d *dataAtStart) (c raft.Configuration, err error) {
	switch {
	case h == nil:
		return c, errors.New("no header")
	case len(h.ClusterId) == 0 || d.logCluster != nil && !bytes.Equal(d.logCluster, slices.Concat(h.ClusterId, h.DataEpoch)):
		return c, fmt.Errorf("%w: it is of cluster %x, data epoch %x", keys.ErrForeign, h.ClusterId, h.DataEpoch)
	case h.Index < d.needs():
		return c, fmt.Errorf("it is at %d", h.Index)
	case len(h.Configuration) == 0:
		return c, errors.New("no configuration")
	}
	defer func() {
		if r := recover(); r != nil { // Raft's decoder knows no errors
			err = fmt.Errorf("configuration: %v", r)
		}
	}()
	return raft.DecodeConfiguration(h.Configuration), nil
}

// receiveState copies a stream's data, all of it or nothing that counts.
func receiveState(stream grpc.ServerStreamingClient[clusterpb.FetchStateResponse], to io.Writer, size uint64, goesOn func()) error {
	var received uint64
	for {
		m, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF) && received != size:
			return fmt.Errorf("%d bytes of %d", received, size)
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		}
		goesOn()
		received += uint64(len(m.Data))
		if received > size {
			return fmt.Errorf("more than %d bytes", size)
		}
		if _, err := to.Write(m.Data); err != nil {
			return err
		}
	}
}

// seekingPhase says why no other node has given its state yet.
func seekingPhase(refused map[string]error) string {
	reasons := make(map[string]string, len(refused))
	for id, err := range refused {
		reasons[id], _ = transport.Explain(err)
	}
	return "rebuilding: waits for the state from " + lifecycle.ListReasons(reasons)
}

// reportEvery is how often a node that waits for others says so.
const reportEvery = 5 * time.Second
