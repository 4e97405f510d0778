package featurelevel

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cluster/internal/nodeerr"
	"meridian/store"
	"meridian/store/storepb"
)

type Checker struct {
	cfg Config
}

// Config holds the settings and dependencies of a Checker.
type Config struct {
	Members  func(context.Context) ([]protocol.MemberStatus, error) // asks every member for its status
	BuildAge func() time.Duration                                   // how long this node has run builds that support its feature level
	Propose  func(context.Context, *storepb.Command) (*storepb.Result, error)
	Store    *store.Store
	Logger   *slog.Logger
}

func NewChecker(cfg Config) *Checker {
	return &Checker{cfg: cfg}
}

// settleTime is how long each member runs a build before the region uses what
// came with it by itself. Until then an operator can go back to the build before.
const settleTime = 24 * time.Hour

// Levels is what the members of a region say about feature levels
// (store.FeatureLevel).
type Levels struct {
	Region  uint32 // that the region has
	Common  uint32 // the highest that every member knows which answered
	Highest uint32 // that any of them knows
	Silent  []string

	supported   map[string]uint32 // by member
	quorum      bool              // a majority of the voters answered
	minBuildAge time.Duration     // the least for which one has run a build that knows its level
}

// Levels asks every member which levels its build knows. ErrUnavailable: no
// majority answered.
func (c *Checker) Levels(ctx context.Context) (Levels, error) {
	region, ok, err := c.cfg.Store.Region()
	if err != nil {
		return Levels{}, err
	}
	if !ok {
		return Levels{}, fmt.Errorf("%w: the region has not been made yet", nodeerr.ErrUnavailable)
	}
	members, err := c.cfg.Members(ctx)
	if err != nil {
		return Levels{}, err
	}
	l := summarize(region.FeatureLevel, members)
	if !l.quorum {
		return l, fmt.Errorf("%w: no majority of the voters answered, %s did not", nodeerr.ErrUnavailable, strings.Join(l.Silent, ", "))
	}
	return l, nil
}

func summarize(region uint32, members []protocol.MemberStatus) Levels {
	l := Levels{Region: region, Common: math.MaxUint32, supported: make(map[string]uint32), minBuildAge: math.MaxInt64}
	voters := 0
	responded := 0
	for _, m := range members {
		if m.Voter {
			voters++
		}
		if m.Status == nil {
			l.Silent = append(l.Silent, m.ID)
			continue
		}
		if m.Voter {
			responded++
		}
		level := max(m.Status.BuildLevel, store.FirstFeatureLevel) // the first release does not tell
		l.supported[m.ID] = level
		l.Common = min(l.Common, level)
		l.Highest = max(l.Highest, level)
		l.minBuildAge = min(l.minBuildAge, m.Status.BuildAge)
	}
	l.quorum = responded > voters/2
	return l
}

// Below returns the members whose builds do not know a level.
func (l *Levels) Below(level uint32) (ids []string) {
	for id, known := range l.supported {
		if known < level {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// isSettled says that every member has run a build for long enough that knows a
// higher level than the region has.
func (l *Levels) isSettled() bool {
	return l.Common > l.Region && len(l.Silent) == 0 && l.minBuildAge >= settleTime
}

// RaiseIfSettled raises the region's level once every member has run a build
// that knows it for long enough.
func (c *Checker) RaiseIfSettled(ctx context.Context) error {
	region, ok, err := c.cfg.Store.Region()
	if err != nil || !ok || region.FeatureLevel >= store.FeatureLevel || c.cfg.BuildAge() < settleTime {
		return err
	}
	l, err := c.Levels(ctx)
	if err != nil && !errors.Is(err, nodeerr.ErrUnavailable) {
		return err
	}
	if err != nil || !l.isSettled() {
		return nil // another time
	}
	result, err := c.cfg.Propose(ctx, &storepb.Command{Body: RaiseTo(l.Common)})
	switch {
	case err != nil:
		return fmt.Errorf("raising the feature level: %w", err)
	case result.Code != storepb.Code_OK:
		return fmt.Errorf("raising the feature level: %s %s", result.Code, result.What)
	}
	c.cfg.Logger.Info("the region has a new feature level: older builds can't take part any more", "level", l.Common, "before", l.Region)
	return nil
}

// RaiseTo is the body of the command that gives the region a feature level.
func RaiseTo(level uint32) *storepb.Command_RaiseFeatureLevel {
	return &storepb.Command_RaiseFeatureLevel{RaiseFeatureLevel: &storepb.RaiseFeatureLevel{Level: level}}
}

// LevelError refuses a command for which the region has no sufficient feature
// level yet. Certainly not started.
type LevelError struct {
	Needed uint32
	Levels Levels
}

func (e *LevelError) Error() string {
	text := fmt.Sprintf("cluster: this needs feature level %d, the region has %d", e.Needed, e.Levels.Region)
	if older := e.Levels.Below(e.Needed); len(older) > 0 {
		text += "; nodes with older builds: " + strings.Join(older, ", ")
	}
	if len(e.Levels.Silent) > 0 {
		text += "; without an answer: " + strings.Join(e.Levels.Silent, ", ")
	}
	return text
}

// Require returns a *LevelError unless the region has a feature level. What
// this node's state has is in the log before any command that it proposes.
func (c *Checker) Require(ctx context.Context, needed uint32) error {
	if needed <= store.FirstFeatureLevel {
		return nil
	}
	region, _, err := c.cfg.Store.Region()
	if err != nil || region.FeatureLevel >= needed {
		return err
	}
	l, err := c.Levels(ctx)
	if err != nil && !errors.Is(err, nodeerr.ErrUnavailable) {
		return err
	}
	l.Region = region.FeatureLevel
	return &LevelError{Needed: needed, Levels: l}
}
