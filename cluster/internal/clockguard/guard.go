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

// stampLead is how far a stamp may be ahead of a clock that confirms it.
const stampLead = 3 * ClockTolerance

// horizon keeps the region's time from running ahead of a majority's clocks, from store.GuardLevel on. Anybody with a node's
// certificate can speak as a leader, so followers judge the stamps of entries before Raft sees them; and a leader gives none that
// they would refuse. Times are Unix milliseconds.
type Horizon struct {
	cfg       HorizonConfig
	promised  highWater
	confirmed highWater
}

// Config holds the settings and dependencies of a Guard.
type HorizonConfig struct {
	NodeID        string
	Heartbeat     time.Duration // timeout for asking the voters
	Now           func() time.Time
	Life          *lifecycle.State
	Store         *store.Store
	Members       *members.Book
	Peers         *peers.PeerClients
	LimitedLogger *slog.Logger // for messages that may repeat
}

func NewHorizon(cfg HorizonConfig) *Horizon {
	return &Horizon{cfg: cfg}
}

type highWater struct{ atomic.Int64 }

func (w *highWater) raise(to int64) int64 {
	for {
		if old := w.Load(); old >= to || w.CompareAndSwap(old, to) {
			return max(old, to)
		}
	}
}

// Guarded reports whether the region has store.GuardLevel.
func Guarded(s *store.Store) (bool, error) {
	region, _, err := s.Region()
	return region.FeatureLevel >= store.GuardLevel, err
}

func (h *Horizon) byClock() int64 {
	return h.promised.raise(h.cfg.Now().Add(stampLead).UnixMilli())
}

// Own returns the latest stamp that this node confirms. One that its state has reached moves nothing.
func (h *Horizon) Own() (int64, error) {
	last, err := store.FromView(h.cfg.Store, LastStamp)
	return max(h.byClock(), last.UnixMilli()), err
}

var errNoClocks = errors.New("cluster: no majority of the voters has told its time")

// Limit returns a stamp if a majority confirms it, else the latest that one does. It asks only where it has to.
func (h *Horizon) Limit(ctx context.Context, stamp int64) (int64, error) {
	if stamp <= h.confirmed.Load() {
		return stamp, nil
	}
	if on, err := Guarded(h.cfg.Store); !on {
		return stamp, err
	}
	ctx, cancel := context.WithTimeout(ctx, h.cfg.Heartbeat)
	defer cancel()
	voters := slices.DeleteFunc(h.cfg.Members.All(), func(m protocol.Peer) bool { return !m.Voter })
	answers := make(chan int64, len(voters))
	told := make([]int64, len(voters))
	reached := int64(0)
	for _, v := range voters {
		h.cfg.Life.Go(func() { answers <- h.of(ctx, v.ID) })
	}
	for left := len(voters); left > 0 && reached < stamp; left-- {
		select {
		case told[0] = <-answers: // in place of one of the zeros
		case <-ctx.Done():
		}
		slices.Sort(told)
		reached = told[(len(told)-1)/2]
	}
	if reached == 0 {
		return 0, errNoClocks
	}
	return min(stamp, h.confirmed.raise(reached)), nil
}

// of returns the latest stamp that a voter confirms, 0 if it does not say.
func (h *Horizon) of(ctx context.Context, id string) int64 {
	if id != h.cfg.NodeID {
		if answer, err := h.cfg.Peers.Client(id).Confirm(ctx, new(clusterpb.ConfirmRequest)); err == nil {
			return max(answer.HorizonUnixMs, 0)
		}
	} else if own, err := h.Own(); err == nil {
		return own
	}
	return 0
}

// Judge refuses entries with a stamp that neither this node confirms nor a majority: one clock that is slow stops nothing.
func (h *Horizon) Judge(ctx context.Context, entries []*raft.Log) error {
	var latest int64
	for _, e := range entries {
		if e.Type == raft.LogCommand {
			latest = max(latest, stampOf(e.Data))
		}
	}
	if latest <= h.byClock() {
		return nil
	}
	limit, err := h.Limit(ctx, latest)
	if err == nil && limit < latest {
		err = fmt.Errorf("cluster: no majority of the voters' clocks confirms the stamp %s", time.UnixMilli(latest).UTC().Format(time.RFC3339))
		h.cfg.LimitedLogger.Error("entries from the future are refused: clocks are wrong, or a node's certificate is stolen", "error", err)
	}
	return err
}

func LastStamp(v *store.View) (time.Time, error) { return v.LastStamp(), nil }
