package pairing

import (
	"context"
	"fmt"
	"slices"
	"time"

	"meridian/cluster/protocol"
)

// This file helps the operator to choose the survivor of a rejoin. The regions' states never prove that one has all the
// changes of the other: even an active region may have been down while its partner was changed and then restored. So
// the command names no winner, and shows the losses of each choice.

// Choice describes a rejoin with one of the regions as the survivor.
type Choice struct {
	Survivor string `json:"survivor"`
	History  string `json:"history"` // the survivor's state, takeover and restore, for people
	// Restored is set if the survivor may have objects that were deleted after its backup. No review can tell those from
	// new ones.
	Restored bool `json:"restored"`
	// Losses are the changes that overwrite the state of the other region.
	Losses []protocol.PairFinding `json:"losses"`
}

// Users returns the names of the users with a loss.
func (c Choice) Users() (names []string) {
	for _, f := range c.Losses {
		if f.Kind == protocol.PairUser {
			names = append(names, f.Name)
		}
	}
	return slices.Compact(names)
}

// CheckSurvivor returns an error if There has the better claim to be the survivor.
func (rs Regions) CheckSurvivor() error {
	here := rs.Here.status
	there := rs.There.status
	switch {
	case rs.Here.IsSurvivor(), !rs.There.canSurvive():
		return nil
	case rs.There.IsSurvivor():
	case there.TookOver() && !here.TookOver() && there.Generation >= here.Generation:
	case rs.There.isActive() && !rs.Here.isActive() && (!here.TookOver() || here.Generation < there.Generation):
	default:
		return nil
	}
	return fmt.Errorf("%s may have newer data than %s, so nothing was changed. Compare the losses of both choices, then "+
		"run meridian region rejoin in %[1]s, or pass --overwrite here", rs.There.ID, rs.Here.ID)
}

// CompareChoices returns the losses of a rejoin in each region. review is the result of ReviewRejoin. It returns nil if
// the choice is clear, which saves a second pass over all objects.
func (rs Regions) CompareChoices(ctx context.Context, review Review) ([]Choice, error) {
	here := rs.Here.choice(review)
	// An operator has chosen this region if only it took over.
	isChosen := rs.Here.IsSurvivor() && !rs.There.status.TookOver()
	// Nobody needs to compare if the choice is made or loses nothing, unless the other region may have newer data.
	// After a restore, the review does not show every loss.
	isClear := !here.Restored && (isChosen || len(here.Losses) == 0) && rs.CheckSurvivor() == nil
	if isClear || !rs.There.canSurvive() {
		return nil, nil
	}
	reverse, err := rs.Here.review(ctx, protocol.PurposeRejoin)
	if err != nil {
		return nil, err
	}
	return []Choice{here, rs.There.choice(reverse)}, nil
}

// choice returns the rejoin in which the region survives. review is that of the other region's contents.
func (r *Region) choice(review Review) Choice {
	const layout = time.DateTime + " UTC"
	c := Choice{
		Survivor: r.ID,
		History:  "is in the state " + string(r.status.State),
		Restored: r.status.WasRestored(),
		Losses:   slices.DeleteFunc(slices.Clone(review.Findings), func(f protocol.PairFinding) bool { return f.Kept }),
	}
	if r.status.TookOver() {
		c.History += "; it took over at " + r.status.Takeover.UTC().Format(layout)
	}
	if c.Restored && !r.status.RestoredFrom.IsZero() {
		c.History += "; it went back to its data of " + r.status.RestoredFrom.UTC().Format(layout)
	}
	return c
}
