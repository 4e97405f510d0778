package cluster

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
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/internal/nodeerr"
	"meridian/cluster/keys"
	"meridian/cluster/wait"
)

// fetchStall bounds the wait for the next piece of a state, and for the
// first while the sender makes a snapshot.
const fetchStall = 30 * time.Second

// fetchChunk is the size of a piece, in bytes.
const fetchChunk = 256 << 10

// seed gets a snapshot of another node that covers what this node's log does
// not, and keeps it as a snapshot of its own. It asks all of them, for as long
// as ctx allows: until one is there the node takes no part in the region.
func (o *opening) seed(ctx context.Context, clients *peerClients) error {
	others := o.Members.Others(o.cfg.NodeID)
	if len(others) == 0 {
		return fmt.Errorf("%w: the log begins at %d, no usable snapshot or state ends there, and no other node has the state; restore a backup: meridian backup restore", nodeerr.ErrLogGap, o.first)
	}
	o.env.Metrics.seeding.Set(1)
	defer o.env.Metrics.seeding.Set(0)
	o.seeking.Store(true)
	defer o.seeking.Store(false)
	o.env.Life.SetPhase("rebuilding: asks the other nodes for the state")
	defer o.env.Life.SetPhase("")
	retry := wait.Backoff{Least: 200 * time.Millisecond, Most: 5 * time.Second}
	var reported time.Time
	for {
		reasons := make(map[string]error) // id: why not from there
		for _, i := range mathrand.Perm(len(others)) {
			v := others[i]
			err := o.fetchFrom(ctx, clients.client(v.ID))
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
func (o *opening) fetchFrom(ctx context.Context, peer clusterpb.InternodeClient) error {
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
	if err := o.Identity.bindCluster(h.ClusterId, h.DataEpoch); err != nil {
		return err
	}
	sink, err := o.Log.Snapshots.Create(raft.SnapshotVersionMax, h.Index, h.Term, configuration, h.ConfigurationIndex, addressBook)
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

// FetchState gives this node's state to one that lost its own. The snapshot is
// on disk before the first byte leaves: a slow receiver keeps no transaction
// open.
func (s *snapshotter) FetchState(r *clusterpb.FetchStateRequest, stream grpc.ServerStreamingServer[clusterpb.FetchStateResponse]) error {
	if !s.cfg.Life.Running.Load() || s.cfg.Life.Err() != nil {
		return nodeerr.ErrNotRunning
	}
	if !s.giving.CompareAndSwap(false, true) {
		return status.Error(codes.ResourceExhausted, "the node gives its state to another one")
	}
	defer s.giving.Store(false)
	err := s.giveState(stream, r.MinIndex)
	if err != nil {
		s.cfg.Logger.Warn("a state was not given", "error", err)
		return status.Error(codes.Unavailable, err.Error())
	}
	return nil
}

func (s *snapshotter) giveState(stream grpc.ServerStreamingServer[clusterpb.FetchStateResponse], covering uint64) error {
	meta, err := s.snapshotCovering(stream.Context(), covering)
	if err != nil {
		return err
	}
	region, ok, err := s.cfg.Store.Region()
	if err != nil || !ok {
		return errors.Join(err, nodeerr.ErrNotRunning)
	}
	meta, content, err := s.cfg.Log.Snapshots.Open(meta.ID)
	if err != nil {
		return err
	}
	defer content.Close()
	err = stream.Send(&clusterpb.FetchStateResponse{Header: &clusterpb.StateHeader{
		Index: meta.Index, Term: meta.Term, Size: uint64(meta.Size),
		Configuration: raft.EncodeConfiguration(meta.Configuration), ConfigurationIndex: meta.ConfigurationIndex,
		ClusterId: region.ClusterID, DataEpoch: region.DataEpoch,
	}})
	buffer := make([]byte, fetchChunk)
	for err == nil {
		var size int
		size, err = io.ReadFull(content, buffer)
		if size > 0 {
			if err := stream.Send(&clusterpb.FetchStateResponse{Data: buffer[:size]}); err != nil {
				return err
			}
		}
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil
	}
	return err
}

// snapshotCovering returns a snapshot of the state as it is now, or at least one
// whose label is not below an index.
func (s *snapshotter) snapshotCovering(ctx context.Context, index uint64) (*raft.SnapshotMeta, error) {
	meta, inside, err := s.cfg.Log.Snapshots.Newest()
	if err != nil || meta == nil || meta.Index < index || inside < s.cfg.Applied() {
		if err := s.cfg.TakeSnapshot(ctx); err != nil {
			s.cfg.Logger.Info("raft made no snapshot", "error", err)
		}
		meta, _, err = s.cfg.Log.Snapshots.Newest()
	}
	if err != nil || meta == nil || meta.Index < index {
		// Raft makes none while it replays its log, and has no leader for that
		// if the node that asks is needed for one.
		made := snapshotState(s.cfg.Life.Ctx, s.cfg.Store, s.cfg.Log.Snapshots, s.cfg.Life.IsIdle)
		meta, _, err = s.cfg.Log.Snapshots.Newest()
		if err != nil || meta == nil {
			return nil, errors.Join(errors.New("this node has no snapshot to give"), made, err)
		}
		if meta.Index < index {
			return nil, errors.Join(fmt.Errorf("this node's state is at %d, not at %d", meta.Index, index), made)
		}
	}
	return meta, nil
}
