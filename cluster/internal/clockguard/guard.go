package clockguard

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/api/protocol"
	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/internal/lifecycle"
	"meridian/cluster/internal/peers"
	"meridian/cluster/members"
	"meridian/store"
)

// maxLead is how far a stamp may be ahead of a clock that confirms it.
const maxLead = 3 * Tolerance

// horizon keeps the region's time from running ahead of a majority's clocks, from store.GuardLevel on. Anybody with a node's
// certificate can speak as a leader, so followers judge the stamps of entries before Raft sees them; and a leader gives none that
// they would refuse. Times are Unix milliseconds.
type Guard struct {
	cfg       GuardConfig
	promised  highWater
	confirmed highWater
}

// Config holds the settings and dependencies of a Guard.
type GuardConfig struct {
	NodeID        string
	Heartbeat     time.Duration // timeout for asking the voters
	Now           func() time.Time
	Life          *lifecycle.State
	Store         *store.Store
	Members       *members.Book
	Peers         *peers.Clients
	LimitedLogger *slog.Logger // for messages that may repeat
}

func NewGuard(cfg GuardConfig) *Guard {
	return &Guard{cfg: cfg}
}

type highWater struct{ atomic.Int64 }

func (w *highWater) raise(to int64) int64 {
	for {
		if old := w.Load(); old >= to || w.CompareAndSwap(old, to) {
			return max(old, to)
		}
	}
}

// Enabled reports whether the region has store.GuardLevel.
func Enabled(s *store.Store) (bool, error) {
	region, _, err := s.Region()
	return region.FeatureLevel >= store.GuardLevel, err
}

func (h *Guard) clockLimit() int64 {
	return h.promised.raise(h.cfg.Now().Add(maxLead).UnixMilli())
}

// LocalLimit returns the latest stamp that this node confirms. One that its state has reached moves nothing.
func (h *Guard) LocalLimit() (int64, error) {
	last, err := store.FromView(h.cfg.Store, LastTimestamp)
	return max(h.clockLimit(), last.UnixMilli()), err
}

var errNoClocks = errors.New("cluster: no majority of the voters has told its time")

// Limit returns a stamp if a majority confirms it, else the latest that one does. It asks only where it has to.
func (h *Guard) Limit(ctx context.Context, timestamp int64) (int64, error) {
	if timestamp <= h.confirmed.Load() {
		return timestamp, nil
	}
	if on, err := Enabled(h.cfg.Store); !on {
		return timestamp, err
	}
	ctx, cancel := context.WithTimeout(ctx, h.cfg.Heartbeat)
	defer cancel()
	voters := slices.DeleteFunc(h.cfg.Members.All(), func(m protocol.Peer) bool { return !m.Voter })
	responses := make(chan int64, len(voters))
	limits := make([]int64, len(voters))
	reached := int64(0)
	for _, v := range voters {
		h.cfg.Life.Go(func() { responses <- h.voterLimit(ctx, v.ID) })
	}
	for left := len(voters); left > 0 && reached < timestamp; left-- {
		select {
		case limits[0] = <-responses: // in place of one of the zeros
		case <-ctx.Done():
		}
		slices.Sort(limits)
		reached = limits[(len(limits)-1)/2]
	}
	if reached == 0 {
		return 0, errNoClocks
	}
	return min(timestamp, h.confirmed.raise(reached)), nil
}

// voterLimit returns the latest stamp that a voter confirms, 0 if it does not say.
func (h *Guard) voterLimit(ctx context.Context, id string) int64 {
	if id != h.cfg.NodeID {
		if response, err := h.cfg.Peers.Client(id).Confirm(ctx, new(clusterpb.ConfirmRequest)); err == nil {
			return max(response.HorizonUnixMs, 0)
		}
	} else if limit, err := h.LocalLimit(); err == nil {
		return limit
	}
	return 0
}

// CheckEntries refuses entries with a stamp that neither this node confirms nor a majority: one clock that is slow stops nothing.
func (h *Guard) CheckEntries(ctx context.Context, entries []*raft.Log) error {
	var latest int64
	for _, e := range entries {
		if e.Type == raft.LogCommand {
			latest = max(latest, readTimestamp(e.Data))
		}
	}
	if latest <= h.clockLimit() {
		return nil
	}
	limit, err := h.Limit(ctx, latest)
	if err == nil && limit < latest {
		err = fmt.Errorf("cluster: no majority of the voters' clocks confirms the stamp %s", time.UnixMilli(latest).UTC().Format(time.RFC3339))
		h.cfg.LimitedLogger.Error("entries from the future are refused: clocks are wrong, or a node's certificate is stolen", "error", err)
	}
	return err
}

func LastTimestamp(v *store.View) (time.Time, error) { return v.LastStamp(), nil }
