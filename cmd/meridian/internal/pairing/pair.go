package pairing

import (
	"context"
	"fmt"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
)

// ArePaired reports whether both regions are active in the same pair.
func (rs Regions) ArePaired() bool {
	return rs.Here.isActive() && rs.There.isActive() && rs.haveSameGeneration()
}

func (r *Region) isActive() bool { return r.status.State == protocol.PairActive }

// CheckPair returns an error if the state of either region rules out Pair.
func (rs Regions) CheckPair() error {
	for _, r := range rs.both() {
		switch {
		case HasPartner(r.status) && !r.isActive():
			return fmt.Errorf("%s is already paired with %s, and is in the state %s: run meridian region rejoin, "+
				"first with --dry-run", r.ID, r.other.ID, r.status.State)
		case r.isActive() && r.other.status.State == protocol.PairEnded && rs.haveSameGeneration():
			return fmt.Errorf("%s has ended the pair, but %s has not: first run meridian region unpair in %[2]s",
				r.other.ID, r.ID)
		}
	}
	return nil
}

// Pair starts the pair in both regions, unless they are paired already. link must make them trust each other and link
// them. The caller has called CheckPair, and calls Await next.
func (rs Regions) Pair(ctx context.Context, link func() error) error {
	if rs.ArePaired() {
		return link()
	}
	// A region may be active because an earlier run was interrupted, or because its partner has lost its data. It rejects
	// the call in the second case, so it is called before anything is changed.
	generation := rs.nextGeneration()
	var unpaired []*Region
	for _, r := range rs.both() {
		if !r.isActive() {
			unpaired = append(unpaired, r)
		} else if err := r.Client.PairRegion(ctx, r.request(), generation); err != nil {
			return r.wrap(err)
		}
	}
	if err := link(); err != nil {
		return err
	}
	for _, r := range unpaired {
		if err := r.Client.PairRegion(ctx, r.request(), generation); err != nil {
			return unfinished(r.wrap(err))
		}
	}
	return nil
}

// unfinished marks the error of a step that follows a change.
func unfinished(err error) error {
	return clierr.Wrap(err, "the command is not finished (run it again): ")
}
