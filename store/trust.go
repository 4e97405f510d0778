package store

import (
	"crypto/sha256"
	"slices"
	"strings"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// trustRegion adds a trusted region, or replaces the entry with the same id.
func (a *applier) trustRegion(c *storepb.TrustRegion) (*storepb.Result, error) {
	if r := c.Region; !crypto.ValidRegion(r.GetId()) || len(r.TransportKey) != sha256.Size {
		return nil, rejectInvalid("a trusted region without id or transport key")
	}
	regions := append(a.trustedRegionsExcept(c.Region.Id), c.Region)
	if len(regions) > int(c.Limit) {
		return nil, rejectLimit("trusted regions", uint64(c.Limit))
	}
	slices.SortFunc(regions, func(a, b *storepb.TrustedRegion) int { return strings.Compare(a.Id, b.Id) })
	return a.putTrustedRegions(regions), nil
}

// untrustRegion removes a trusted region. An unknown id is not an error.
func (a *applier) untrustRegion(c *storepb.UntrustRegion) (*storepb.Result, error) {
	return a.putTrustedRegions(a.trustedRegionsExcept(c.Id)), nil
}

// trustedRegionsExcept returns the trusted regions other than the region with the given id.
func (a *applier) trustedRegionsExcept(id string) []*storepb.TrustedRegion {
	r := new(storepb.TrustRecord)
	a.load(record.Region, record.Trust, r)
	return slices.DeleteFunc(r.Regions, func(r *storepb.TrustedRegion) bool { return r.Id == id })
}

func (a *applier) putTrustedRegions(regions []*storepb.TrustedRegion) *storepb.Result {
	a.caches.trusted.invalidate(struct{}{}, a.index)
	a.put(record.Region, record.Trust, &storepb.TrustRecord{Regions: regions})
	return &storepb.Result{Code: storepb.Code_OK}
}

// TrustedRegions returns the regions to which data keys may be exported, sorted by id. The result is shared between
// readers and must not be modified.
func (v *View) TrustedRegions() ([]*storepb.TrustedRegion, error) {
	return readCached(v, v.caches.trusted, struct{}{}, func() ([]*storepb.TrustedRegion, error) {
		r := new(storepb.TrustRecord)
		_, err := v.loadRecord(record.Region, record.Trust, r)
		return r.Regions, err
	})
}
