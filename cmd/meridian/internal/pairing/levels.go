package pairing

import (
	"context"
	"fmt"

	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
)

// checkLevels returns an error if either region would send a key that needs a higher feature level than the other has.
// The reviews are not enough, because a rejoin reviews only one direction.
func (rs Regions) checkLevels(ctx context.Context, purpose string) error {
	for _, r := range rs.both() {
		if r.level <= r.other.level {
			continue
		}
		for page, err := range r.Client.ListPairContents(ctx, r.request(), purpose) {
			if err != nil {
				return r.wrap(err)
			}
			contents, err := replicate.DecodeContents(page.Contents)
			if err != nil {
				return r.wrap(fmt.Errorf("this build cannot read its list of objects: %w", err))
			}
			if err := replicate.CheckLevel(r.other.ID, r.other.level, contents.Keys...); err != nil {
				alternative := ""
				if purpose == protocol.PurposePair {
					alternative = "; or pass --leave-out-key for each such key"
				}
				return fmt.Errorf("%w%s. Nothing was changed", err, alternative)
			}
		}
	}
	return nil
}
