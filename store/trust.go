package store

import (
	"crypto/sha256"
	"slices"
	"strings"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

func (a *applier) trustRegion(c *storepb.TrustRegion) (*storepb.Result, error) {
	if r := c.Region; !crypto.ValidRegion(r.GetId()) || len(r.TransportKey) != sha256.Size {
		return nil, invalid("a trusted region without id or transport key")
	}
	regions := append(a.trustedBut(c.Region.Id), c.Region)
	if len(regions) > int(c.Limit) {
		return nil, refuseLimit("trusted regions", uint64(c.Limit))
	}
	slices.SortFunc(regions, func(a, b *storepb.TrustedRegion) int { return strings.Compare(a.Id, b.Id) })
	return a.setTrusted(regions), nil
}

func (a *applier) untrustRegion(c *storepb.UntrustRegion) (*storepb.Result, error) {
	return a.setTrusted(a.trustedBut(c.Id)), nil
}

func (a *applier) trustedBut(id string) []*storepb.TrustedRegion {
	r := new(storepb.TrustRecord)
	a.load(record.Region, record.Trust, r)
	return slices.DeleteFunc(r.Regions, func(r *storepb.TrustedRegion) bool { return r.Id == id })
}

func (a *applier) setTrusted(regions []*storepb.TrustedRegion) *storepb.Result {
	a.memos.trusted.touch(struct{}{}, a.index)
	a.put(record.Region, record.Trust, &storepb.TrustRecord{Regions: regions})
	return &storepb.Result{Code: storepb.Code_OK}
}

// TrustedRegions returns them in the order of their ids. They are shared between readers: never modify them.
func (v *View) TrustedRegions() ([]*storepb.TrustedRegion, error) {
	return recall(v, v.memos.trusted, struct{}{}, func() ([]*storepb.TrustedRegion, error) {
		r := new(storepb.TrustRecord)
		_, err := v.loadGuarded(record.Region, record.Trust, r)
		return r.Regions, err
	})
}
