package store

import (
	"slices"
	"time"

	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// Region is what the region as a whole is. It is shared between readers:
// never modify it.
type Region struct {
	ClusterID    []byte // 16 bytes, random, for ever
	DataEpoch    []byte // 16 bytes, random, new with each Succession
	Region       string
	Account      string
	Keyrings     []WrappedKeyring // the same keyring under each root key
	Canary       []byte           // known text sealed under the KEK
	FeatureLevel uint32
	Created      time.Time
	Restored     time.Time // of the last Succession; zero: there was none
}

// Identity is what the nodes of one region have in common, and its successor has not.
func (r Region) Identity() []byte { return slices.Concat(r.ClusterID, r.DataEpoch) }

// WrappedKeyring is the region's keyring wrapped by a root key.
type WrappedKeyring struct {
	Provider   string `json:"provider"` // name of the seal provider
	KeyID      string `json:"key_id"`   // root key, or its version, that wrapped it
	Ciphertext []byte `json:"ciphertext"`
}

// NodeRecord binds a node id to the data it was registered with.
type NodeRecord struct {
	Incarnation []byte // 16 bytes, random
	Registered  time.Time
}

// initRegion makes the region, once.
func (a *applier) initRegion(c *storepb.InitRegion) (*storepb.Result, error) {
	switch {
	case len(c.ClusterId) != record.IDBytes:
		return nil, invalid("cluster id of %d bytes", len(c.ClusterId))
	case len(c.DataEpoch) != record.IDBytes:
		return nil, invalid("data epoch of %d bytes", len(c.DataEpoch))
	case c.Region == "":
		return nil, invalid("no region")
	case c.FeatureLevel == 0:
		return nil, invalid("no feature level")
	}
	if err := knownLevel(c.FeatureLevel); err != nil {
		return nil, err
	}
	if a.has(record.Region, record.RegionKey) {
		return nil, refuse(storepb.Code_REGION_EXISTS)
	}
	a.memos.region.touch(struct{}{}, a.index)
	a.put(record.Region, record.RegionKey, &storepb.RegionRecord{
		ClusterId:    c.ClusterId,
		DataEpoch:    c.DataEpoch,
		Region:       c.Region,
		Account:      c.Account,
		Keyrings:     c.Keyrings,
		Canary:       c.Canary,
		FeatureLevel: c.FeatureLevel,
		CreatedMs:    a.stamp,
	})
	return &storepb.Result{Code: storepb.Code_OK}, nil
}

// registerNode binds a node id to an incarnation of its data. The same one may
// come again, another one is refused.
func (a *applier) registerNode(c *storepb.RegisterNode) (*storepb.Result, error) {
	if c.Id == "" || len(c.Id) > maxNameBytes || len(c.Incarnation) != record.IDBytes {
		return nil, invalid("node id of %d bytes, incarnation of %d", len(c.Id), len(c.Incarnation))
	}
	old := new(storepb.NodeRecord)
	found := a.load(record.Nodes, []byte(c.Id), old)
	if found && string(old.Incarnation) != string(c.Incarnation) {
		return nil, refuse(storepb.Code_NODE_EXISTS)
	}
	if !found {
		node := &storepb.NodeRecord{Incarnation: c.Incarnation, RegisteredMs: a.stamp}
		a.put(record.Nodes, []byte(c.Id), node)
	}
	return &storepb.Result{Code: storepb.Code_OK}, nil
}

// needRegion refuses a command that comes before the region was made.
func (a *applier) needRegion() error {
	a.hasRegion = a.hasRegion || a.has(record.Region, record.RegionKey)
	if !a.hasRegion {
		return refuse(storepb.Code_REGION_MISSING)
	}
	return nil
}

// regionOf decodes the record.
func regionOf(r *storepb.RegionRecord) *Region {
	region := &Region{
		ClusterID:    r.ClusterId,
		DataEpoch:    r.DataEpoch,
		Region:       r.Region,
		Account:      r.Account,
		Canary:       r.Canary,
		FeatureLevel: r.FeatureLevel,
		Created:      timeOf(r.CreatedMs),
		Restored:     timeOf(r.RestoredMs),
	}
	for _, k := range r.Keyrings {
		region.Keyrings = append(region.Keyrings, WrappedKeyring{k.Provider, k.KeyId, k.Ciphertext})
	}
	return region
}
