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

	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/node/internal/admission"
	"meridian/cluster/node/internal/lifecycle"
	"meridian/cluster/node/internal/peers"
	"meridian/cluster/protocol"
	"meridian/store"
)

// maxLead is how far a timestamp may be ahead of the clock of a node that accepts it.
const maxLead = 3 * Tolerance

// Guard keeps the region's time from running ahead of a majority's clocks. It is active from feature level
// store.GuardLevel on.
//
// An attacker with a node's certificate can act as a leader, so followers check the timestamps of entries before Raft
// sees them. A leader assigns no timestamp that they would reject. Times are in Unix milliseconds.
type Guard struct {
	cfg GuardConfig
	// promised is the highest limit that this node has reported. It stays valid when the clock is set back, because a
	// leader relies on it.
	promised highWater
	// confirmed is the highest timestamp that a majority of the voters is known to accept.
	confirmed highWater
}

// GuardConfig holds the settings and dependencies of a Guard.
type GuardConfig struct {
	NodeID        string
	Heartbeat     time.Duration // timeout for asking the voters
	Now           func() time.Time
	Life          *lifecycle.State
	Store         *store.Store
	Members       *admission.PeerList
	Peers         *peers.Clients
	LimitedLogger *slog.Logger // for messages that may repeat
}

// NewGuard returns the Guard of a node.
func NewGuard(cfg GuardConfig) *Guard {
	return &Guard{cfg: cfg}
}

// highWater is an atomic value that only increases.
type highWater struct{ atomic.Int64 }

// raise sets the value to at least to, and returns the new value.
func (w *highWater) raise(to int64) int64 {
	for {
		if old := w.Load(); old >= to || w.CompareAndSwap(old, to) {
			return max(old, to)
		}
	}
}

// Enabled reports whether the region has reached feature level store.GuardLevel.
func Enabled(s *store.Store) (bool, error) {
	region, _, err := s.Region()
	return region.FeatureLevel >= store.GuardLevel, err
}

// clockLimit returns this node's clock plus maxLead, or an earlier result if that is higher.
func (g *Guard) clockLimit() int64 {
	return g.promised.raise(g.cfg.Now().Add(maxLead).UnixMilli())
}

// LocalLimit returns the highest timestamp that this node accepts: its clock plus the allowed skew, or the last applied
// timestamp if that is later. Accepting the latter does not advance the region's time.
func (g *Guard) LocalLimit() (int64, error) {
	last, err := store.FromView(g.cfg.Store, LastTimestamp)
	return max(g.clockLimit(), last.UnixMilli()), err
}

var errNoClocks = errors.New("cluster: no quorum of voters has reported its time")

// Limit returns timestamp if a majority of the voters accepts it, and otherwise the highest timestamp that a majority
// accepts. It asks the voters only if earlier responses do not settle the question, and fails if no majority responds
// within Heartbeat. Below store.GuardLevel it returns timestamp unchecked.
func (g *Guard) Limit(ctx context.Context, timestamp int64) (int64, error) {
	if timestamp <= g.confirmed.Load() {
		return timestamp, nil
	}
	if on, err := Enabled(g.cfg.Store); !on {
		return timestamp, err
	}
	ctx, cancel := context.WithTimeout(ctx, g.cfg.Heartbeat)
	defer cancel()
	voters := slices.DeleteFunc(g.cfg.Members.All(), func(m protocol.Peer) bool { return !m.Voter })
	responses := make(chan int64, len(voters))
	limits := make([]int64, len(voters))
	reached := int64(0)
	for _, v := range voters {
		g.cfg.Life.Go(func() { responses <- g.voterLimit(ctx, v.ID) })
	}
	// limits stays sorted, with a zero for each voter that has not responded. Its lower median is the highest value
	// that a majority accepts.
	for left := len(voters); left > 0 && reached < timestamp; left-- {
		select {
		case limits[0] = <-responses: // replaces one of the zeros
		case <-ctx.Done():
		}
		slices.Sort(limits)
		reached = limits[(len(limits)-1)/2]
	}
	if reached == 0 {
		return 0, errNoClocks
	}
	return min(timestamp, g.confirmed.raise(reached)), nil
}

// voterLimit returns the highest timestamp that a voter accepts, or 0 if the voter does not respond.
func (g *Guard) voterLimit(ctx context.Context, id string) int64 {
	if id != g.cfg.NodeID {
		if response, err := g.cfg.Peers.Client(id).Confirm(ctx, new(clusterpb.ConfirmRequest)); err == nil {
			return max(response.HorizonUnixMs, 0)
		}
	} else if limit, err := g.LocalLimit(); err == nil {
		return limit
	}
	return 0
}

// CheckEntries returns an error if entries carry a timestamp that is too far ahead. A timestamp up to clockLimit passes
// immediately, and a later one needs a majority of the voters. It may wait for them, so that one slow clock does not
// stop replication. Below store.GuardLevel it accepts any timestamp.
func (g *Guard) CheckEntries(ctx context.Context, entries []*raft.Log) error {
	var latest int64
	for _, e := range entries {
		if e.Type == raft.LogCommand {
			latest = max(latest, readTimestamp(e.Data))
		}
	}
	if latest <= g.clockLimit() {
		return nil
	}
	limit, err := g.Limit(ctx, latest)
	if err == nil && limit < latest {
		err = fmt.Errorf(
			"cluster: no quorum of voters' clocks confirms the timestamp %s",
			time.UnixMilli(latest).UTC().Format(time.RFC3339),
		)
		g.cfg.LimitedLogger.Error(
			"rejecting entries with future timestamps: clocks are wrong, or a node's certificate was stolen", "error", err,
		)
	}
	return err
}

// LastTimestamp returns the timestamp of the last applied command, in the form that store.FromView takes.
func LastTimestamp(v *store.View) (time.Time, error) { return v.LastTimestamp(), nil }
