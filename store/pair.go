package store

import (
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// Pair returns the region's record of its pair, or nil if the region has never been paired. The result is shared between
// readers and must not be modified.
func (v *View) Pair() (*storepb.Pair, error) {
	return readCached(v, v.caches.pair, struct{}{}, func() (*storepb.Pair, error) {
		return loadRegionRecord[storepb.Pair](v, record.Pair)
	})
}
