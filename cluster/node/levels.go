package node

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
)

// levelSettleTime is how long every member must have run a build before the region raises its feature level
// automatically. Until then an operator can roll back to the previous build; afterwards older builds cannot rejoin.
const levelSettleTime = 24 * time.Hour

// Levels summarizes the feature levels that the region uses and that its members' builds support. The region's
// level says which commands may appear in its log (see store.FeatureLevel).
type Levels struct {
	Region  uint32   // the region's current level
	Common  uint32   // the highest level that all responding members support
	Highest uint32   // the highest level that any of them supports
	Silent  []string // the members that did not respond

	supported   map[string]uint32 // the highest level of each responding member
	quorum      bool              // a majority of the voters responded
	minBuildAge time.Duration     // the shortest BuildAge among the responding members
}

// Levels asks every member which feature levels its build supports. It returns ErrUnavailable if the region does not
// exist yet or no majority of the voters responds. In the second case the result still describes the responses.
func (n *Node) Levels(ctx context.Context) (Levels, error) {
	region, ok, err := n.store.Region()
	if err != nil {
		return Levels{}, err
	}
	if !ok {
		return Levels{}, fmt.Errorf("%w: the region has not been created yet", ErrUnavailable)
	}
	members, err := n.Members(ctx)
	if err != nil {
		return Levels{}, err
	}
	l := summarizeLevels(region.FeatureLevel, members)
	if !l.quorum {
		return l, fmt.Errorf(
			"%w: no quorum of voters responded; no response from %s", ErrUnavailable, strings.Join(l.Silent, ", "),
		)
	}
	return l, nil
}

// summarizeLevels computes Levels from the region's feature level and the members' statuses.
func summarizeLevels(region uint32, members []protocol.MemberStatus) Levels {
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
		level := m.Status.BuildLevel
		l.supported[m.ID] = level
		l.Common = min(l.Common, level)
		l.Highest = max(l.Highest, level)
		l.minBuildAge = min(l.minBuildAge, m.Status.BuildAge)
	}
	l.quorum = responded > voters/2
	return l
}

// Below returns the sorted ids of the responding members whose builds do not support a level.
func (l *Levels) Below(level uint32) (ids []string) {
	for id, known := range l.supported {
		if known < level {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// isSettled reports whether every member has supported a higher level than the region's for levelSettleTime.
func (l *Levels) isSettled() bool {
	return l.Common > l.Region && len(l.Silent) == 0 && l.minBuildAge >= levelSettleTime
}

// raiseLevelIfSettled raises the region's level to the highest that all members support, once they have all supported
// it for levelSettleTime. It does nothing while any member does not respond. The leader calls it periodically.
// A region below store.FloorLevel does not wait: see raiseToFloor.
func (n *Node) raiseLevelIfSettled(ctx context.Context) error {
	region, ok, err := n.store.Region()
	if err != nil || !ok {
		return err
	}
	isRaisable := region.FeatureLevel >= store.FloorLevel && region.FeatureLevel < store.FeatureLevel
	if !isRaisable || n.identity.BuildAge(n.cfg.Now()) < levelSettleTime {
		return nil
	}
	l, err := n.Levels(ctx)
	if err != nil && !errors.Is(err, ErrUnavailable) {
		return err
	}
	if err != nil || !l.isSettled() {
		return nil // the next call tries again
	}
	return n.raiseLevel(ctx, l.Region, l.Common)
}

// raiseLevel proposes to raise the region's level from one to another, and logs a success.
func (n *Node) raiseLevel(ctx context.Context, from, to uint32) error {
	result, err := n.Propose(ctx, &storepb.Command{Body: RaiseTo(to)})
	switch {
	case err != nil:
		return fmt.Errorf("raising the feature level: %w", err)
	case result.Code != storepb.Code_OK:
		return fmt.Errorf("raising the feature level: %s %s", result.Code, result.What)
	}
	n.log.Info(
		"raised the region's feature level: older builds can no longer participate",
		"feature_level", to, "before", from,
	)
	return nil
}

// RaiseTo returns the body of the command that raises the region's feature level.
func RaiseTo(level uint32) *storepb.Command_RaiseFeatureLevel {
	return &storepb.Command_RaiseFeatureLevel{RaiseFeatureLevel: &storepb.RaiseFeatureLevel{Level: level}}
}

// LevelError rejects a command that needs a higher feature level than the region has. The write was not started.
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
		text += "; no response from: " + strings.Join(e.Levels.Silent, ", ")
	}
	return text
}

// requireLevel returns nil if the region has at least the needed level. Below store.FloorLevel it returns the error of
// requireFloor, and otherwise a *LevelError. Checking the local state is enough, because the entry that raised the
// level precedes any command that this node proposes afterwards. To fill in the error, requireLevel asks all members
// for their builds.
func (n *Node) requireLevel(ctx context.Context, needed uint32) error {
	if needed < store.FloorLevel {
		return nil
	}
	if err := n.requireFloor(ctx); err != nil || needed == store.FloorLevel {
		return err
	}
	region, _, err := n.store.Region()
	if err != nil || region.FeatureLevel >= needed {
		return err
	}
	l, err := n.Levels(ctx)
	if err != nil && !errors.Is(err, ErrUnavailable) {
		return err
	}
	l.Region = region.FeatureLevel
	return &LevelError{Needed: needed, Levels: l}
}
