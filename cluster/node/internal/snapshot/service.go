package snapshot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/node/internal/lifecycle"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/node/raftlog"
	"meridian/store"
)

// chunkSize is the size of one message of a transfer, in bytes.
const chunkSize = 256 << 10

// refreshTimeout is how long a transfer waits for a newer snapshot than a usable one. The receiver would give up
// before a large state is written and verified.
const refreshTimeout = 10 * time.Second

// maxBytesAtStop is the size of the largest state of which a stopping node takes a snapshot.
const maxBytesAtStop = 32 << 20

// Service takes periodic snapshots on a running node, and sends snapshots to nodes that have lost their state.
type Service struct {
	cfg     Config
	sending atomic.Bool // only one transfer runs at a time
}

// Config holds the settings and dependencies of a Service.
type Config struct {
	MaxAge       time.Duration               // longest time between snapshots of a state that changes
	TakeSnapshot func(context.Context) error // has Raft take a snapshot
	Applied      func() uint64               // returns the applied index of the FSM
	OnDamage     func(error) error           // see Options
	Life         *lifecycle.State
	Log          *raftlog.Log
	Store        *store.Store
	Logger       *slog.Logger
}

// NewService returns the Service of a node.
func NewService(cfg Config) *Service {
	return &Service{cfg: cfg}
}

// Run takes a snapshot every MaxAge if the state has changed, until the node closes. A quiet region never reaches
// Raft's snapshot threshold, so its log would otherwise never be compacted.
func (s *Service) Run() {
	if err := s.preventWrongReplay(s.cfg.Life.Ctx); err != nil && s.cfg.Life.Ctx.Err() == nil {
		s.cfg.Logger.Warn("failed to check whether new nodes need a snapshot, or to take it", "error", err)
	}
	ticker := time.NewTicker(s.cfg.MaxAge)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			if err := s.TakeIfChanged(s.cfg.Life.Ctx); err != nil && s.cfg.Life.Ctx.Err() == nil {
				s.cfg.Logger.Warn("failed to take a periodic snapshot", "error", err)
			}
		case <-s.cfg.Life.Ctx.Done():
			return
		}
	}
}

// preventWrongReplay makes new and rebuilt nodes start from a snapshot if the log would give them a different state.
func (s *Service) preventWrongReplay(ctx context.Context) error {
	canBeReplayed, err := store.FromView(s.cfg.Store, (*store.View).CanBeReplayed)
	if err != nil || canBeReplayed {
		return err
	}
	if _, err := s.snapshotCovering(ctx, s.cfg.Applied()); err != nil {
		return err
	}
	return s.cfg.Log.DeleteRange(1, 1) // Without its first entry, Raft sends the snapshot to an empty node.
}

// TakeIfSmall is TakeIfChanged for a node that stops. It skips a large state, whose copy would prolong the outage.
func (s *Service) TakeIfSmall(ctx context.Context) error {
	space, err := s.cfg.Store.Space()
	if err != nil || space.UsedBytes > maxBytesAtStop {
		return err
	}
	return s.TakeIfChanged(ctx)
}

// TakeIfChanged takes a snapshot unless the newest one already holds the current state.
func (s *Service) TakeIfChanged(ctx context.Context) error {
	newest, applied, err := s.cfg.Log.Snapshots.Newest()
	if err == nil && newest != nil && applied >= s.cfg.Applied() {
		return nil
	}
	if err != nil {
		s.cfg.Logger.Warn("the newest snapshot is unusable: taking another", "error", err)
	}
	err = s.cfg.TakeSnapshot(ctx)
	if errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return nil
	}
	return err
}

// FetchState streams a snapshot to a node that has lost its state. The snapshot is written to disk first, so that a
// slow receiver does not keep a transaction open. While one transfer runs, another fails with ResourceExhausted.
func (s *Service) FetchState(
	r *clusterpb.FetchStateRequest, stream grpc.ServerStreamingServer[clusterpb.FetchStateResponse],
) error {
	if !s.cfg.Life.Running.Load() || s.cfg.Life.Err() != nil {
		return nodeerr.ErrNotRunning
	}
	if !s.sending.CompareAndSwap(false, true) {
		return status.Error(codes.ResourceExhausted, "the node is already sending its state to another node")
	}
	defer s.sending.Store(false)
	err := s.send(stream, r.MinIndex)
	if err != nil {
		s.cfg.Logger.Warn("failed to send the state to another node", "error", err)
		return status.Error(codes.Unavailable, err.Error())
	}
	return nil
}

// send streams a header and then the content of a snapshot whose index is at least minIndex.
func (s *Service) send(stream grpc.ServerStreamingServer[clusterpb.FetchStateResponse], minIndex uint64) error {
	meta, err := s.snapshotCovering(stream.Context(), minIndex)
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
	buffer := make([]byte, chunkSize)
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

// snapshotCovering returns a snapshot of the current state if it can, and otherwise any snapshot whose Raft index is at
// least index. It writes a new snapshot if the newest one is outdated.
func (s *Service) snapshotCovering(ctx context.Context, index uint64) (*raft.SnapshotMeta, error) {
	meta, applied, err := s.cfg.Log.Snapshots.Newest()
	isUsable := err == nil && meta != nil && meta.Index >= index
	if isUsable {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, refreshTimeout)
		defer cancel()
	}
	if !isUsable || applied < s.cfg.Applied() {
		if err := s.cfg.TakeSnapshot(ctx); err != nil {
			s.cfg.Logger.Info("raft did not take a snapshot", "error", err)
		}
		meta, _, err = s.cfg.Log.Snapshots.Newest()
	}
	if err != nil || meta == nil || meta.Index < index {
		// Raft takes no snapshot until it has replayed its log, which needs a leader. There may be no leader until the
		// requesting node is back, so the snapshot is created directly.
		options := Options{Idle: s.cfg.Life.IsIdle, OnDamage: s.cfg.OnDamage}
		errCreate := Create(s.cfg.Life.Ctx, s.cfg.Store, s.cfg.Log.Snapshots, options)
		meta, _, err = s.cfg.Log.Snapshots.Newest()
		if err != nil || meta == nil {
			return nil, errors.Join(errors.New("this node has no snapshot to send"), errCreate, err)
		}
		if meta.Index < index {
			return nil, errors.Join(fmt.Errorf("this node's state is at index %d, but %d is required", meta.Index, index), errCreate)
		}
	}
	return meta, nil
}
